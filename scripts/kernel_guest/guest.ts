// SPDX-License-Identifier: GPL-2.0-or-later
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { CommandError, type CommandOutput } from "../command.ts";
import type { Realm } from "../lab/realm.ts";
import { until } from "../lab/until.ts";
import { kernelImage, unpackedPackages } from "./image.ts";

/** An emulated processor is slow, more so on a busy machine. */
const PATIENCE_MS = 20 * 60_000;
/** Kernel parameters that save time on an emulated processor, see guest/disk.ts. */
const PARAMETERS = "console=ttyS0 quiet panic=-1 mitigations=off no_timer_check cryptomgr.notests nokaslr " +
  "clearcpuid=erms,fsrm noreplace-smp nosoftlockup";

/** Read once, so that the clocks of all guests have the same rate. */
let machineMhz: number | undefined;

/**
 * The kernel parameters for a slow clock. The guest counts the cycles of the machine, is told too high a
 * frequency for them, and has no other timer to correct that by.
 */
export async function slowClock(slowdown: number): Promise<readonly string[]> {
  if (slowdown === 1) return [];
  const [, mhz = "2500"] = /^cpu MHz\s*: (\d+)/m.exec(await Deno.readTextFile("/proc/cpuinfo")) ?? [];
  machineMhz ??= Number(mhz);
  return [`tsc_early_khz=${slowdown * machineMhz * 1_000}`, "tsc=reliable", "nohpet", "pmtmr=0"];
}

export interface KernelGuestOptions {
  /** Its host name. */
  readonly name: string;
  /** Debian packages that it has besides those of this machine. See {@link unpackedPackages}. */
  readonly packages?: readonly string[];
  /** It reaches the loopback device of this realm at 10.0.2.2. Without one it reaches nothing. */
  readonly network?: Realm;
  /** Default: 768. */
  readonly memoryMiB?: number;
  /**
   * Its clocks run about this many times slower than the machine's. Its processor then seems faster: periodic
   * work leaves time for the rest, and programs keep their time limits. Default: 1.
   */
  readonly clockSlowdown?: number;
  /** More arguments for QEMU, such as disks. */
  readonly qemu?: readonly string[];
}

/**
 * A virtual machine with Debian's kernel, for what the kernel of this machine may lack: NFS, SCSI and
 * device-mapper. It sees this machine's root file system at the same paths, and keeps its changes in memory.
 * So it needs no installation, and runs Deno and the project's files as they are. It caches the files that it
 * has read. No service runs in it, not even udev, and the processor is emulated (TCG).
 */
export class KernelGuest implements AsyncDisposable {
  /** A directory of this machine that the guest has at /share, without a cache. console.log is in it. */
  readonly share: string;
  readonly #qemu: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  /** The exit codes of the jobs that have ended, by their ids. */
  readonly #codes = new Map<string, number>();
  readonly #ended: Promise<void>;
  #isOff = false;
  #lastJob = 0;

  private constructor(share: string, qemu: Deno.ChildProcess) {
    this.share = share;
    this.#qemu = qemu;
    this.#input = qemu.stdin.getWriter();
    this.#ended = this.#listen();
  }

  /** Boots a guest, and waits until it takes commands. It ends with this process at the latest. */
  static async boot(options: KernelGuestOptions): Promise<KernelGuest> {
    const { name, packages = [], network, memoryMiB = 768, clockSlowdown = 1, qemu = [] } = options;
    const parameters = [PARAMETERS, ...await slowClock(clockSlowdown), `guest_name=${name}`].join(" ");
    const image = await kernelImage();
    const layers = { machine: "/", kernel: image.tree, packages: await unpackedPackages(packages) };
    const share = await Deno.makeTempDir({ prefix: `virtxd-${name}-` });
    await Deno.mkdir(`${share}/jobs`);
    const exported = (tag: string, path: string) =>
      `local,mount_tag=${tag},path=${path.replaceAll(",", ",,")},security_model=none,multidevs=remap`;
    const argv = [
      ...["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64"],
      ...["-no-user-config", "-nodefaults", "-no-reboot", "-display", "none", "-name", name],
      ...["-serial", `file:${share}/console.log`, "-serial", "stdio"],
      ...["-machine", "q35,accel=tcg", "-cpu", "Nehalem", "-m", String(memoryMiB)],
      ...["-kernel", image.kernel, "-initrd", image.initramfs, "-append", parameters],
      ...Object.entries(layers).flatMap(([tag, path]) => ["-virtfs", `${exported(tag, path)},readonly=on`]),
      ...["-virtfs", exported("share", share)],
      ...["-netdev", `user,id=lan,restrict=${network ? "off" : "on"}`],
      ...["-device", "virtio-net-pci,netdev=lan,romfile=", "-device", "virtio-rng-pci"],
      ...qemu,
    ];
    const [program = "", ...args] = network?.enter(["net"], argv) ?? argv;
    const guest = new KernelGuest(
      share,
      new Deno.Command(program, { args, stdin: "piped", stdout: "piped" }).spawn(),
    );
    try {
      await guest.#exitCode("ready", `${name} to boot`, PATIENCE_MS);
    } catch (error) {
      await guest[Symbol.asyncDispose]();
      throw error;
    }
    return guest;
  }

  /** Runs a script with sh as root, whatever its exit code. Several may run at a time. */
  async run(script: string, { stdin = "", timeoutMs = PATIENCE_MS } = {}): Promise<CommandOutput> {
    const id = String(++this.#lastJob);
    const job = `${this.share}/jobs/${id}`;
    await Deno.writeTextFile(job, script);
    await Deno.writeTextFile(`${job}.in`, stdin);
    await this.#input.write(new TextEncoder().encode(`${id}\n`));
    const code = await this.#exitCode(id, `"${script}" to end`, timeoutMs);
    return {
      code,
      stdout: await Deno.readTextFile(`${job}.out`),
      stderr: await Deno.readTextFile(`${job}.err`),
    };
  }

  /** Runs a script in which each command must succeed, and returns its standard output. */
  async must(script: string, options?: { stdin?: string; timeoutMs?: number }): Promise<string> {
    const output = await this.run(`set -e\n${script}`, options);
    if (output.code !== 0) throw new CommandError([script], output, `exit code ${output.code}`);
    return output.stdout;
  }

  /** Ends the guest at once. It closes no file, and tells no server. */
  async cutPower(): Promise<void> {
    if (!this.#isOff) this.#qemu.kill("SIGKILL");
    await this.#ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cutPower();
    await Deno.remove(this.share, { recursive: true });
  }

  async #listen(): Promise<void> {
    for await (const line of createInterface({ input: Readable.from(this.#qemu.stdout) })) {
      const [id = "", code] = line.split(" ");
      this.#codes.set(id, Number(code));
    }
    this.#isOff = true;
    await this.#qemu.status;
    await this.#input.close().catch(() => {}); // nobody reads it any more
  }

  async #exitCode(id: string, what: string, timeoutMs: number): Promise<number> {
    return await until(what, async () => {
      if (this.#codes.has(id) || !this.#isOff) return this.#codes.get(id);
      const said = await Deno.readTextFile(`${this.share}/console.log`).catch(() => "");
      throw new Error(`The guest has ended while waiting for ${what}\n${said.slice(-2_000)}`);
    }, timeoutMs);
  }
}
