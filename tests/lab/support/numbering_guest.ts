// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DROP_STALE_CODE } from "../../../scripts/guest/boot_code.ts";
import { QEMU } from "../../../scripts/lab/packaging.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { CliHost } from "./cli_host.ts";

/**
 * A boot sector that writes the number n to the sector at n × 64 KiB, 36 times a second. Each write goes to a
 * new cluster and is never repeated, so nothing hides its loss. The number of the last acknowledged write is
 * in the guest's memory, at 9000h. After a boot it continues behind the numbers that its disk has.
 */
const CODE = DROP_STALE_CODE +
  "31c08ed88ed0bc0070" + // xor ax, ax; mov ds, ax; mov ss, ax; mov sp, 7000h
  "b034e643b000e640b080e640" + // double the rate of the timer
  "6631ed" + // xor ebp, ebp
  "6645b442e81e00" + // find: inc ebp; mov ah, READ; call sector
  "66392e008074f2664d" + // cmp [8000h], ebp; je find; dec ebp
  "66892e0090" + // again: mov [9000h], ebp
  "664566892e0080" + // inc ebp; mov [8000h], ebp
  "b443e80400fbf4ebeb" + // mov ah, WRITE; call sector; sti; hlt; jmp again
  "666066c1e507" + // sector: pushad; shl ebp, 7
  "666a006655666800800000666810000100" + // push the address packet: one sector, number ebp, at 8000h
  "89e6b000b280cd13" + // mov si, sp; mov al, 0; mov dl, 80h; int 13h
  "8d6410666172dac3"; // lea sp, [si + 16]; popad; jc sector: again after an error; ret
/** The instructions that set the upper byte of the timer's divisor. */
const TIMER_DIVISOR = "b080e640";
const FAST_TIMER_DIVISOR = "b040e640";
const STRIDE_BYTES = 64 * 1024;
/** How many writes after its instant an image is searched for. */
const BEYOND = 1_000;

/** A QEMU that virtxd cannot test, and so has to treat like one that loses writes. */
const WRAPPER = "/usr/local/bin/qemu-wrapper";

export interface NumberingOptions {
  /** The path of its qcow2 disk, which is created. */
  readonly disk: string;
  /** The guest needs 2.3 MiB for each second of its life, in the first half. */
  readonly sizeMiB: number;
  /** Appended to the `--disk` flag. */
  readonly settings?: string;
  /** Whether its QEMU counts as untested, whichever version it is. */
  readonly isUntested?: boolean;
  /** Whether it writes twice as often, and so needs twice the room. */
  readonly isFast?: boolean;
}

/** A VM whose guest keeps writing numbered sectors, so that each acknowledged write can be checked. */
export class NumberingGuest {
  /** @param targets the disks that get each number, by libvirt's names */
  constructor(
    /** On the VM's host. Change it after a migration. */
    public desk: CliHost,
    readonly name: string,
    readonly uuid: string,
    private readonly sizeMiB: number,
    readonly targets: readonly string[] = ["vda"],
  ) {}

  /** Creates the VM, which is off. Its disk has small clusters, and so many tables for its size. */
  static async create(desk: CliHost, name: string, options: NumberingOptions): Promise<NumberingGuest> {
    const { disk, sizeMiB, settings = "", isUntested, isFast } = options;
    const code = isFast ? CODE.replace(TIMER_DIVISOR, FAST_TIMER_DIVISOR) : CODE;
    const sector = (code.padEnd(2 * 510, "0") + "55aa").replaceAll(/../g, "\\x$&");
    const clusters = sizeMiB > 4_096 ? "64k" : "4k";
    const created = await desk.must(`set -e
      printf '${sector}' > boot.bin
      qemu-img create -q -f qcow2 -o cluster_size=${clusters} ${disk} ${sizeMiB}M
      qemu-io -c 'write -q -s boot.bin 0 512' ${disk}
      virtx vm create -q --name ${name} --host ${desk.host.name} --memory 64MiB --cpu-model maximum \
        --disk path=${disk},man=managed${settings}`);
    const guest = new NumberingGuest(desk, name, created.trim(), sizeMiB);
    if (isUntested) await guest.#useWrapper();
    return guest;
  }

  /** Another VM with such a disk, such as a restored one. */
  async sibling(name: string): Promise<NumberingGuest> {
    const uuid = await this.desk.must(`virtx vm get ${name} --state -o 'template={uuid}'`);
    return new NumberingGuest(this.desk, name, uuid.trim(), this.sizeMiB, this.targets);
  }

  /**
   * Puts a little data in many places of the top layer, as a file system does. That makes a mirror's first
   * scan long. The VM must be off.
   * @param guestShare the part at the start of the disk that is left to the guest
   */
  async scatter(places = 200, guestShare = 0.5): Promise<void> {
    const startKiB = 1_024 * Math.floor(this.sizeMiB * guestShare);
    const stepKiB = 64 * Math.floor((1_024 * this.sizeMiB - startKiB) / 64 / places);
    const offsets = `${startKiB} ${stepKiB} ${startKiB + (places - 1) * stepKiB}`;
    await this.desk.must(
      `seq -f 'write -q %.0fk 4k' ${offsets} | qemu-io -t unsafe ${this.top} > /dev/null`,
    );
  }

  async start(): Promise<void> {
    await this.desk.must(`virtx vm start ${this.uuid}`);
    await this.writesMore();
  }

  /** The number of writes that the guest has seen completed. */
  async acknowledged(): Promise<number> {
    const answer = await this.desk.must(`virsh qemu-monitor-command ${this.uuid} --hmp 'xp /1wu 0x9000'`);
    return Number(answer.split(":")[1]);
  }

  /** Waits for a few more writes, and returns {@link acknowledged}. */
  async writesMore(): Promise<number> {
    const before = await this.acknowledged();
    return await until(`the guest of ${this.name} to write`, async () => {
      const now = await this.acknowledged();
      return now > before + 2 ? now : undefined;
    }, 120_000);
  }

  /** Requires that the guest still writes, and that its disk has every acknowledged write. */
  async check(): Promise<void> {
    await this.writesMore();
    await this.desk.must(`virsh suspend ${this.uuid}`); // QEMU then flushes its tables
    const count = await this.acknowledged();
    const disks = await this.#numbersOnDisks(count);
    await this.desk.must(`virsh resume ${this.uuid}`);
    for (const [target, present] of disks) this.#requireAll(target, present, count);
  }

  /**
   * Runs a job that copies the disk into another VM. The copy must be the disk of one instant during the job:
   * it has all writes up to some number, and none beyond. The original is checked too.
   */
  async checkCopy(name: string, job: () => Promise<unknown>): Promise<NumberingGuest> {
    const before = await this.acknowledged();
    await job();
    const copy = await this.sibling(name);
    const disks = await copy.#numbersOnDisks(await this.acknowledged() + 1);
    // A number goes to one disk after the other, so the last one may be missing on some.
    const onAllDisks = Math.max(before, ...disks.values().map((present) => Math.max(...present) - 1));
    for (const [target, present] of disks) {
      copy.#requireAll(target, present, Math.max(onAllDisks, ...present));
    }
    await this.check();
    return copy;
  }

  /**
   * Requires that an image is the first disk at an instant between two values of {@link acknowledged}.
   * @param image an argument for qemu-io on the host of `desk`
   */
  async checkImage(desk: CliHost, image: string, earliest: number, latest: number): Promise<void> {
    const present = await numbersIn(desk, image, latest + BEYOND);
    const last = Math.max(0, ...present);
    // One write may have been under way.
    assert.ok(last <= latest + 1, `${image} has write ${last}, from after write ${latest}`);
    this.#requireAll(image, present, Math.max(earliest, last));
  }

  /** A shell expression for the file that the guest writes to. */
  get top(): string {
    return this.#topOf("vda");
  }

  #topOf(target: string): string {
    return `$(virsh -q domblklist ${this.uuid} | awk '$1 == "${target}" { print $2 }')`;
  }

  async #numbersOnDisks(count: number): Promise<ReadonlyMap<string, ReadonlySet<number>>> {
    const disks = new Map<string, ReadonlySet<number>>();
    for (const target of this.targets) {
      const top = this.#topOf(target);
      disks.set(target, await numbersIn(this.desk, `-f $(top=${top}; echo \${top##*.} $top)`, count));
    }
    return disks;
  }

  #requireAll(target: string, present: ReadonlySet<number>, count: number): void {
    const lost = Array.from({ length: count }, (_, at) => at + 1).filter((number) => !present.has(number));
    const some = lost.slice(0, 10).join(", ");
    assert.ok(
      lost.length === 0,
      `${this.name} has lost ${lost.length} of ${count} acknowledged writes on ${target}: ${some}`,
    );
  }

  async #useWrapper(): Promise<void> {
    const { cluster } = this.desk;
    const script = `#!/bin/bash\nexec -a qemu-system-x86_64 ${QEMU} "$@"\n`;
    for (const n of cluster.numbers) {
      await cluster.host(n).exec(["sh", "-c", `[ -e ${WRAPPER} ] || install /dev/stdin ${WRAPPER}`], {
        stdin: script,
      });
    }
    await this.desk.must(
      `virsh dumpxml ${this.uuid} | sed 's#<emulator>.*<#<emulator>${WRAPPER}<#' | virsh -q define /dev/stdin`,
    );
  }
}

/** Those of 1 to `count` that are in their sectors. @param image the arguments that name it for qemu-io */
async function numbersIn(desk: CliHost, image: string, count: number): Promise<ReadonlySet<number>> {
  const dump = await desk.must(
    `seq -f 'read -v %.0f 4' ${STRIDE_BYTES} ${STRIDE_BYTES} ${
      count * STRIDE_BYTES
    } | qemu-io -r -U ${image}`,
  );
  const present = new Set<number>();
  for (const [, offset = "", bytes = ""] of dump.matchAll(/([\da-f]{8,}): +((?:[\da-f]{2} ){4})/g)) {
    const number = Number.parseInt(bytes.split(" ").reverse().join(""), 16);
    if (number * STRIDE_BYTES === Number.parseInt(offset, 16)) present.add(number);
  }
  return present;
}
