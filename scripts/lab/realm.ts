// SPDX-License-Identifier: GPL-2.0-or-later
import { must, run } from "../command.ts";
import { startTime } from "./process_identity.ts";
import { until } from "./until.ts";

/**
 * A realm is a set of Linux namespaces (always including a PID namespace) that its first process, the holder,
 * keeps open. It is only recorded in the process table: the holder has the realm's key in its environment. So
 * any process can find and end a realm, even if its creator was killed during the start. Killing the holder
 * ends all processes in the realm (pid_namespaces(7)). Mounts and network devices disappear with the last
 * process.
 */

const KEY = "VIRTXD_LAB";

/**
 * Keeps the PID namespace open. As its first process it inherits orphans. Because it ignores SIGCHLD, the
 * kernel reaps them at once (sigaction(2)), which libvirt needs to notice that a QEMU has ended.
 */
const HOLDER = ["env", "--ignore-signal=CHLD", "sleep", "infinity"];

/**
 * The namespaces that a realm can have in addition to its PID namespace: options of unshare(1) and
 * nsenter(1).
 */
export type Namespace = "mount" | "uts" | "ipc" | "net";

/** A process of a realm, as seen from the machine. */
interface Marked {
  readonly pid: number;
  readonly key: string;
  /** Whether it is the first process of its PID namespace. */
  readonly holder: boolean;
}

/** A running realm. */
export class Realm {
  /**
   * The pids of the holders that were found last, by key. Each command on a host looks for its realm, and to
   * look at one process takes a hundredth of the time that all of them take.
   */
  static readonly #holders = new Map<string, number>();

  private constructor(readonly key: string, readonly pid: number) {}

  /** The realm with this key, if it runs. */
  static async find(key: string): Promise<Realm | undefined> {
    const isHolder = (process: Marked | undefined) => process?.holder === true && process.key === key;
    const last = Realm.#holders.get(key);
    if (last !== undefined && isHolder(await inspect(last))) return new Realm(key, last);
    const holder = (await markedProcesses(isFirst)).find(isHolder);
    if (!holder) return undefined;
    Realm.#holders.set(key, holder.pid);
    return new Realm(key, holder.pid);
  }

  /** Starts a realm in a separate session, so that it outlives the caller. */
  static async start(key: string, namespaces: readonly Namespace[]): Promise<Realm> {
    const unshare = ["unshare", "--pid", ...namespaces.map((name) => `--${name}`), "--fork", "--kill-child"];
    await must([...unshare, "true"]); // gives a clear error if namespaces cannot be created
    await must(["setsid", "--fork", ...unshare, ...HOLDER], { cwd: "/", env: { [KEY]: key }, discard: true });
    return await until(`realm ${key} to start`, () => Realm.find(key), 30_000);
  }

  /**
   * Returns an identifier that differs from earlier and later realms with the same key: the holder's pid and
   * start time.
   */
  async identity(): Promise<string> {
    return `${this.pid} ${await startTime(this.pid)}`;
  }

  /** Converts a pid inside the realm to the one on the machine. Undefined if there is no such process. */
  async machinePid(inner: number): Promise<number | undefined> {
    const namespace = await Deno.readLink(`/proc/${this.pid}/ns/pid`);
    for await (const entry of Deno.readDir("/proc")) {
      if (!/^\d+$/.test(entry.name)) continue;
      const pids = await namespacePids(Number(entry.name), namespace);
      if (pids.at(-1) === String(inner)) return Number(entry.name);
    }
    return undefined;
  }

  /** Returns the command that runs argv in these namespaces of the realm. */
  enter(namespaces: readonly (Namespace | "pid" | "root")[], argv: readonly string[]): string[] {
    const options = namespaces.map((name) => `--${name}`);
    return [
      "nsenter",
      `--target=${this.pid}`,
      ...options,
      ...(namespaces.includes("root") ? ["--wd"] : []),
      "--",
      ...argv,
    ];
  }

  /** Returns the command that runs argv outside the realm, until {@link end}. */
  beside(argv: readonly string[]): string[] {
    return ["env", `${KEY}=${this.key}`, ...argv];
  }

  /** Runs ip-batch(8) commands in the realm's network namespace. With `force` it continues after errors. */
  async ip(commands: readonly string[], options: { force?: boolean } = {}): Promise<void> {
    const argv = ["ip", ...(options.force ? ["-force"] : []), "-batch", "-"];
    const command = this.enter(["net"], argv);
    const stdin = commands.join("\n") + "\n";
    await (options.force ? run(command, { stdin }) : must(command, { stdin }));
  }

  /** Kills all processes of the realm at once, like a power failure, and waits until they are gone. */
  async end(): Promise<void> {
    await endRealms((key) => key === this.key);
  }
}

/**
 * Ends all realms whose key the filter accepts, including half-started ones, and waits until they are gone.
 */
export async function endRealms(accepts: (key: string) => boolean): Promise<void> {
  const theirs = async () => (await markedProcesses(hasMemory)).filter((process) => accepts(process.key));
  for (const process of await theirs()) kill(process.pid);
  await until("the lab's processes to end", async () => {
    const left = await theirs();
    for (const process of left) kill(process.pid);
    return left.length === 0 ? true : undefined;
  }, 20_000);
}

function kill(pid: number): void {
  try {
    Deno.kill(pid, "SIGKILL");
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

/**
 * Returns the processes of the machine that have a realm's key.
 * @param isCandidate chooses by their proc(5) status those whose environment is read. That read is costly:
 * it must be asynchronous, because it blocks while a process hangs in a page fault
 */
async function markedProcesses(isCandidate: (status: string) => boolean): Promise<Marked[]> {
  const pids = [...Deno.readDirSync("/proc")].map(({ name }) => Number(name)).filter(Number.isInteger);
  const found = await Promise.all(pids.filter((pid) => isCandidate(statusOf(pid))).map(inspect));
  return found.filter((process) => process !== undefined);
}

/** The proc(5) status of a process. Empty if it has ended. */
function statusOf(pid: number): string {
  try {
    return Deno.readTextFileSync(`/proc/${pid}/status`);
  } catch {
    return "";
  }
}

/** Whether a status is that of the first process of a PID namespace below the machine's. */
function isFirst(status: string): boolean {
  const pids = pidsOf(status);
  return pids.length > 1 && pids.at(-1) === "1";
}

/** Kernel threads and zombies have no memory, and so no environment. */
function hasMemory(status: string): boolean {
  return status.includes("\nVmSize:");
}

async function inspect(pid: number): Promise<Marked | undefined> {
  try {
    const environment = (await Deno.readTextFile(`/proc/${pid}/environ`)).split("\0");
    const key = environment.find((entry) => entry.startsWith(`${KEY}=`))?.slice(KEY.length + 1);
    if (key === undefined) return undefined;
    return { pid, key, holder: isFirst(statusOf(pid)) };
  } catch {
    return undefined; // it has just ended, or is a kernel thread
  }
}

/**
 * Returns the pids of a process in this PID namespace, the innermost last. Empty if it belongs to another
 * namespace or has ended.
 */
async function namespacePids(pid: number, namespace: string): Promise<readonly string[]> {
  try {
    if (await Deno.readLink(`/proc/${pid}/ns/pid`) !== namespace) return [];
    return pidsOf(await Deno.readTextFile(`/proc/${pid}/status`));
  } catch {
    return []; // it has just ended
  }
}

/** Reads the pids of a process in each of its PID namespaces from its proc(5) status. */
function pidsOf(status: string): readonly string[] {
  return /^NSpid:\s*(.*)$/m.exec(status)?.[1]?.split(/\s+/) ?? [];
}
