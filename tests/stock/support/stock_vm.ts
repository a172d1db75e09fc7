// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { StockHost } from "./stock_host.ts";

const BLOCK = 65_536;

/** A firmware-only VM. Its QEMU writes numbered blocks to the first disk, as a guest would. */
export class StockVm {
  #blocks = 0;

  /** @param place libvirt's name for it, and where its files are */
  constructor(
    public on: StockHost,
    readonly name: string,
    readonly uuid: string,
    private readonly place = { domain: uuid, directory: `/vms/ds/${name}` },
  ) {}

  static async create(on: StockHost, prefix: string, flags: string = ""): Promise<StockVm> {
    const name = `${prefix}-${on.host.name}`;
    const hardware = `--memory 64MiB --cpu-model qemu64 --disk size=64MiB,bus=virtio-blk ${flags}`.trim();
    await on.virtx(`vm create --name ${name} --host ${on.host.name} ${hardware}`);
    return new StockVm(on, name, await on.virtx(`vm get ${name} -o template={uuid}`));
  }

  /** Runs a command in which `@` stands for the VM's name. */
  virtx(line: string): Promise<string> {
    return this.on.virtx(line.replaceAll("@", this.name));
  }

  /** Writes the next block. */
  async write(): Promise<void> {
    const io = "qemu-io -d /machine/peripheral/$disk/virtio-backend";
    const commands = [`write -P ${this.#blocks + 1} ${this.#blocks * BLOCK} ${BLOCK}`, "flush"]
      .map((command) => `qemu-monitor-command ${this.uuid} --hmp '${io} \\"${command}\\"'`);
    const said = await this.on.must(`
      disk=$(grep -zm1 virtio-blk "/proc/$(</run/libvirt/qemu/${this.place.domain}.pid)/cmdline" |
        grep -aoP '"id":"\\K[^"]+')
      virsh "${commands.join(";")}"`);
    assert.equal(said, "");
    this.#blocks++;
  }

  /** Reverts to a snapshot that was taken one write ago. */
  async revert(snapshot: string): Promise<void> {
    await this.virtx(`snapshot revert @ ${snapshot} --yes`);
    this.#blocks--;
  }

  /** Checks the disk's content, the number of overlays, and that QEMU is confined. */
  async check(overlays: number): Promise<void> {
    const said = await this.on.must(`${this.#readBack}
      find ${this.place.directory} -name '*.layer-*.qcow2' | wc -l
      ps -o user:20=,label:80= -p "$(</run/libvirt/qemu/${this.place.domain}.pid)"`);
    assert.deepEqual(said.split(/\s+/), [`${overlays}`, "libvirt-qemu", `libvirt-${this.uuid}`, "(enforce)"]);
  }

  /** The file that its first disk writes to. */
  topFile(): Promise<string> {
    return this.on.must(this.#printTopFile);
  }

  get #printTopFile(): string {
    return `virsh domblklist ${this.uuid} | awk '$1 == "vda" { print $2 }'`;
  }

  /** Checks only the content, for hosts without AppArmor. */
  async checkContent(): Promise<void> {
    await this.on.must(this.#readBack);
  }

  /** A script that fails unless the disk has the blocks that were written, and zeros behind them. */
  get #readBack(): string {
    const reads = Array.from(
      { length: this.#blocks + 1 },
      (_, at) => `-c 'read -q -P ${at < this.#blocks ? at + 1 : 0} ${at * BLOCK} ${BLOCK}'`,
    );
    return `top=$(${this.#printTopFile})
      qemu-io -r -U -t none ${reads.join(" ")} "$top" >&2`;
  }

  /** Makes a backup, and checks its kind and content. */
  async backUp(kind: "full" | "incremental"): Promise<void> {
    await this.virtx("vm backup @");
    const backups: { disks: { parent: string }[] }[] = JSON.parse(await this.virtx("backup list @ -o json"));
    assert.equal(backups.at(-1)?.disks[0]?.parent ? "incremental" : "full", kind);
    const directory = `${this.on.scratch}/${crypto.randomUUID()}`;
    await this.virtx(`backup download @ ${directory}`);
    const image = await Deno.readFile(`${directory}/disk0.raw`);
    for (let at = 0; at < this.#blocks; at++) assert.equal(image[at * BLOCK], at + 1);
  }

  /** The number of backup bitmaps in all files of its disks. */
  async bitmaps(): Promise<number> {
    const nodes = await this.on.must(`virsh qemu-monitor-command ${this.uuid} query-named-block-nodes`);
    const all: { "dirty-bitmaps"?: unknown[] }[] = JSON.parse(nodes).return;
    return all.flatMap((node) => node["dirty-bitmaps"] ?? []).length;
  }

  /** Checks that the profile which the kernel has loaded lets QEMU only read one of the VM's files. */
  async assertReadOnly(file: string): Promise<void> {
    const path = `/vms/ds/${this.name}/${file}`;
    const script = `true <${path} && echo read; true >>${path} && echo written; true`;
    assert.equal(await this.on.must(`aa-exec -p libvirt-${this.uuid} -- sh -c '${script}'`), "read");
  }

  /** The file rules of its AppArmor profile. */
  profile(): Promise<string> {
    return this.on.must(`cat /etc/apparmor.d/libvirt/libvirt-${this.uuid}.files`);
  }

  /** Even an idle guest costs an emulated host much of its CPU. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.virtx("vm kill @ --yes");
  }
}
