// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import type { LabHost } from "./host.ts";
import { until } from "./until.ts";

/** A LUN of an {@link IscsiTarget}. */
export interface TargetLun {
  /** From 1: LUN 0 is tgtd's controller. */
  readonly number: number;
  readonly mib: number;
  /** An image on the machine with which the LUN begins, raw or qcow2. Default: zeros. */
  readonly image?: string;
  /** What makes its world-wide name, as hex digits. Default: {@link TargetLun.number}. */
  readonly serial?: string;
}

/** Who may log in. */
export interface TargetAccess {
  /** Default: the target asks for no password. */
  readonly chap?: { readonly user: string; readonly password: string };
  /** The names of the initiators that may log in. Default: all. */
  readonly initiators?: readonly string[];
}

const DAEMON = "tgtd";
const DIRECTORY = "/var/lib/tgt";
const PORT = 3260;

/**
 * An iSCSI target on a host of a lab: tgtd(8), which needs nothing of the kernel. Its LUNs are files of that
 * host. It ends with the host.
 */
export class IscsiTarget {
  readonly name = "iqn.2026-01.test.lab:disks";
  readonly #host: LabHost;
  readonly #luns = new Map<number, TargetLun>();
  readonly #access: TargetAccess;

  private constructor(host: LabHost, access: TargetAccess) {
    this.#host = host;
    this.#access = access;
  }

  /** Starts a target with these LUNs. A host can have one. */
  static async start(
    host: LabHost,
    { luns, ...access }: TargetAccess & { readonly luns: readonly TargetLun[] },
  ): Promise<IscsiTarget> {
    const target = new IscsiTarget(host, access);
    await Deno.mkdir(host.disk + DIRECTORY, { recursive: true });
    for (const lun of luns) await target.#create(lun);
    await target.restart();
    return target;
  }

  /** Its address, with the standard port. */
  get portal(): string {
    return this.#host.address;
  }

  /** The path of a LUN in the definition of a VM. */
  url(lun: number): string {
    return `iscsi://${this.portal}/${this.name}/${lun}`;
  }

  /** The file of the machine that has the blocks of a LUN. */
  file(lun: number): string {
    return this.#host.disk + fileOf(lun);
  }

  /** The world-wide name of a LUN, as virtxd shows it. tgtd derives it from the `scsi_id`. */
  worldWideName(lun: number): string {
    return `6${serialOf(this.#lun(lun)).padStart(31, "0")}`;
  }

  /** The names of the initiators that are logged in, once for each session. */
  async initiators(): Promise<readonly string[]> {
    const shown = await this.#admin(["--mode=conn", "--op=show", "--tid=1"]);
    return Array.from(shown.matchAll(/^\s*Initiator: (\S+)/gm), ([, name = ""]) => name);
  }

  /** Ends tgtd like a crash. Its portal refuses connections until {@link restart}. */
  async kill(): Promise<void> {
    const pidFile = `--pidfile=/run/${DAEMON}.pid`;
    await this.#host.exec(["start-stop-daemon", "--stop", "--oknodo", pidFile, "--retry=KILL/30"]);
  }

  /** Starts tgtd anew. Like a real array, it opens its portal only when it has all LUNs. */
  async restart(): Promise<void> {
    await this.kill();
    await this.#host.startDaemon(DAEMON, ["/usr/sbin/tgtd", "--foreground", "--iscsi", "portal=127.0.0.1:1"]);
    const isUp = async () => (await this.#host.run(["tgtadm", "--mode=system", "--op=show"])).code === 0;
    await until("tgtd to answer", async () => await isUp() || undefined, 120_000);
    await this.#admin(["--mode=target", "--op=new", "--tid=1", `--targetname=${this.name}`]);
    for (const lun of this.#luns.values()) await this.#export(lun);
    const { chap, initiators } = this.#access;
    if (chap !== undefined) {
      await this.#admin(["--mode=account", "--op=new", `--user=${chap.user}`, `--password=${chap.password}`]);
      await this.#admin(["--mode=account", "--op=bind", "--tid=1", `--user=${chap.user}`]);
    }
    for (const who of initiators?.map((name) => `--initiator-name=${name}`) ?? ["--initiator-address=ALL"]) {
      await this.#admin(["--mode=target", "--op=bind", "--tid=1", who]);
    }
    await this.#admin(["--mode=portal", "--op=new", `--param=portal=0.0.0.0:${PORT}`]);
  }

  /** Drops all packets to the portal, until disposed. */
  async blackhole(): Promise<AsyncDisposable> {
    const rule = ["INPUT", "-p", "tcp", "--dport", `${PORT}`, "-j", "DROP"];
    await this.#host.exec(["iptables", "--wait", "--insert", ...rule]);
    return {
      [Symbol.asyncDispose]: async () => {
        if (await this.#host.isUp()) await this.#host.exec(["iptables", "--wait", "--delete", ...rule]);
      },
    };
  }

  /**
   * Gives a LUN another size, or makes it another LUN under the same number by giving it another serial. Its
   * blocks stay, as far as they fit.
   */
  async change(number: number, changes: Partial<Pick<TargetLun, "mib" | "serial">>): Promise<void> {
    const lun = { ...this.#lun(number), ...changes };
    this.#luns.set(number, lun);
    await Deno.truncate(this.file(number), lun.mib * 2 ** 20);
    await this.#admin(["--mode=logicalunit", "--op=delete", "--tid=1", `--lun=${number}`]);
    await this.#export(lun);
  }

  async #create(lun: TargetLun): Promise<void> {
    const file = this.file(lun.number);
    if (lun.image === undefined) await Deno.writeFile(file, new Uint8Array());
    else await must(["qemu-img", "convert", "-O", "raw", lun.image, file]);
    await Deno.truncate(file, lun.mib * 2 ** 20);
    this.#luns.set(lun.number, lun);
  }

  async #export(lun: TargetLun): Promise<void> {
    const unit = ["--mode=logicalunit", "--tid=1", `--lun=${lun.number}`];
    await this.#admin([...unit, "--op=new", `--backing-store=${fileOf(lun.number)}`]);
    await this.#admin([...unit, "--op=update", `--params=scsi_id=${serialOf(lun)}`]);
  }

  #lun(number: number): TargetLun {
    const lun = this.#luns.get(number);
    if (lun === undefined) throw new Error(`The target has no LUN ${number}`);
    return lun;
  }

  async #admin(args: readonly string[]): Promise<string> {
    return await this.#host.exec(["tgtadm", "--lld=iscsi", ...args]);
  }
}

function fileOf(lun: number): string {
  return `${DIRECTORY}/lun${lun}`;
}

function serialOf({ number, serial }: TargetLun): string {
  return serial ?? number.toString(16);
}
