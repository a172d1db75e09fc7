// SPDX-License-Identifier: GPL-2.0-or-later
import { type CommandOptions, type CommandOutput, must, run } from "../command.ts";
import { installEmulator, keepCapabilities } from "./emulator.ts";
import { countGuests } from "./guest_count.ts";
import { connectHost } from "./network.ts";
import { VM_DAEMON } from "./packaging.ts";
import { type Namespace, Realm } from "./realm.ts";
import { buildRoot, enterRoot, HOST_PATH } from "./rootfs.ts";
import { configureSanlock, startSanlock } from "./sanlock.ts";
import {
  configureServices,
  daemonStatus,
  hostsFile,
  type ServiceHost,
  startDaemon,
  startLibvirtd,
  startSerf,
  stopDaemon,
} from "./services.ts";
import { installBare, SYSTEMCTL } from "./bare_install.ts";
import { type HostRecord, labDirectory, type LabRecord, storageOf } from "./state.ts";
import { plugInWatchdog } from "./watchdog.ts";

/** The environment of all programs on a host. */
const ENVIRONMENT = { PATH: HOST_PATH, HOME: "/root", LANG: "C.UTF-8", TERM: "dumb" };

/** Returns the command that runs argv in the environment of a host. Waits until the host exists. */
export function inEnvironment(argv: readonly string[]): readonly string[] {
  return ["env", "-i", ...Object.entries(ENVIRONMENT).map(([name, value]) => `${name}=${value}`), ...argv];
}

/** The information that `status` shows about a host. */
export interface HostStatus {
  readonly name: string;
  readonly address: string;
  readonly uuid: string;
  /** The pid of the host's first process, as seen from the machine. Undefined if the host is down. */
  readonly pid: number | undefined;
  readonly libvirtd: boolean;
  readonly serf: boolean;
  /** The number of guests (QEMU processes). */
  readonly guests: number;
}

/**
 * One host of a lab. This is only a reference: the host may be up or down, and others can end it at any time.
 */
export class LabHost implements ServiceHost {
  /** How long its services may take to start: virtxd is slow at that on a busy machine. */
  readonly patienceMs: number = 240_000;
  /** The directory of the host's files on the machine. */
  protected readonly directory: string;
  protected readonly lab: LabRecord;
  readonly #key: string;

  constructor(lab: LabRecord, readonly record: HostRecord) {
    this.lab = lab;
    this.directory = `${labDirectory(lab.name)}/${record.name}`;
    this.#key = `${lab.id}/${record.name}`;
  }

  get name(): string {
    return this.record.name;
  }

  get address(): string {
    return this.record.address;
  }

  get disk(): string {
    return `${this.directory}/root`;
  }

  /**
   * Creates the missing parts of the host and starts the missing services. Existing ones are left alone.
   * @param prepare called in between, unless the host is up
   */
  async up(lan: Realm, prepare?: (host: LabHost) => Promise<void>): Promise<void> {
    const hasSanlock = this.lab.sanlock ?? false;
    const directories = { host: this.directory, vms: storageOf(this.lab, this.record), hasSanlock };
    const found = await this.ready();
    const realm = found ?? await this.restart(["mount", "uts", "ipc", "net"]);
    let isNew = false;
    if (!found) {
      await buildRoot(directories, this.record);
      isNew = await installEmulator(this.directory);
      await enterRoot(directories, realm, this.record);
      if (this.lab.watchdog) await plugInWatchdog(this, realm);
      await prepare?.(this);
    }
    await connectHost(this.record, realm, lan);
    await Deno.writeTextFile(`${this.disk}/etc/hosts`, hostsFile(this.lab));
    await configureServices(this, this.lab);
    await markReady(this.directory, realm);
    if (!this.lab.bare) {
      if (hasSanlock) {
        await configureSanlock(this, this.lab);
        await startSanlock(this, this.lab);
      }
      await Promise.all([startLibvirtd(this), startSerf(this)]);
    } else {
      await installBare(this);
      await this.exec([SYSTEMCTL, "boot"]);
      await startLibvirtd(this); // waits until it answers
    }
    if (isNew) await keepCapabilities(this);
  }

  /**
   * Ends the host like a power failure: all its processes are killed. Its files remain, and `up` boots it
   * again.
   */
  async crash(): Promise<void> {
    await (await Realm.find(this.#key))?.end();
  }

  /** Whether the host is on. {@link status} shows what runs on it. */
  async isUp(): Promise<boolean> {
    return await Realm.find(this.#key) !== undefined;
  }

  /** Returns the host's realm. Fails if the host is down. */
  async realm(): Promise<Realm> {
    const realm = await Realm.find(this.#key);
    if (!realm) throw new Error(`Host ${this.name} of lab ${this.lab.name} is down`);
    return realm;
  }

  /** Returns the command that runs argv on the host, for callers that start it themselves. */
  async command(argv: readonly string[]): Promise<string[]> {
    const realm = await this.realm();
    const { timeScale } = this.lab;
    const variables = timeScale === undefined ? [] : [`VIRTX_TEST_TIME_SCALE=${timeScale}`];
    return realm.enter(["mount", "uts", "ipc", "net", "pid", "root"], inEnvironment([...variables, ...argv]));
  }

  /** Runs a program on the host to its end, whatever its exit code. */
  async run(argv: readonly string[], options: CommandOptions = {}): Promise<CommandOutput> {
    return await run(await this.command(argv), options);
  }

  /** Runs a program on the host that must succeed, and returns its standard output. */
  async exec(argv: readonly string[], options: CommandOptions = {}): Promise<string> {
    return await must(await this.command(argv), options);
  }

  /**
   * Starts a daemon, unless it is running already. Its output goes to /var/log/<name>.log.
   * @param argv with the full path of the program
   */
  async startDaemon(name: string, argv: readonly string[]): Promise<void> {
    await this.exec(startDaemon(name, argv));
  }

  /** Stops a daemon that {@link startDaemon} has started. Does nothing if it has ended. */
  async stopDaemon(name: string): Promise<void> {
    await this.exec(stopDaemon(name));
  }

  /** Returns a path of the running host as seen from the machine. */
  async path(path: string): Promise<string> {
    return `/proc/${(await this.realm()).pid}/root${path}`;
  }

  /** Copies a file of the machine to the host. It keeps its permission to be executed. */
  async install(file: string, path: string): Promise<void> {
    const target = await this.path(path);
    await Deno.mkdir(target.slice(0, target.lastIndexOf("/")), { recursive: true });
    // A compiled executable cannot be overwritten while it runs, but it can be replaced.
    const copy = `${target}.${crypto.randomUUID()}`;
    await Deno.copyFile(file, copy);
    await Deno.rename(copy, target);
  }

  async status(): Promise<HostStatus> {
    const { name, address, uuid } = this.record;
    const realm = await Realm.find(this.#key);
    if (!realm) return { name, address, uuid, pid: undefined, libvirtd: false, serf: false, guests: 0 };
    const processes = await this.path("/proc");
    const [libvirtd, serf, guests] = await Promise.all([
      this.run(daemonStatus(VM_DAEMON)),
      this.run(daemonStatus("serf")),
      countGuests(processes),
    ]);
    return {
      name,
      address,
      uuid,
      pid: realm.pid,
      libvirtd: libvirtd.code === 0,
      serf: serf.code === 0,
      guests,
    };
  }

  /** Returns the running realm if its setup was completed. */
  protected async ready(): Promise<Realm | undefined> {
    const realm = await Realm.find(this.#key);
    return realm && await isReady(this.directory, realm) ? realm : undefined;
  }

  /** Ends what is left of the host, and starts an empty realm for it. */
  protected async restart(namespaces: readonly Namespace[]): Promise<Realm> {
    await (await Realm.find(this.#key))?.end();
    await Deno.mkdir(this.directory, { recursive: true });
    return await Realm.start(this.#key, namespaces);
  }
}

/**
 * Records in the directory that the setup of this realm is complete. A realm without the record is replaced.
 */
export async function markReady(directory: string, realm: Realm): Promise<void> {
  await Deno.writeTextFile(`${directory}/ready`, await realm.identity());
}

/** Whether {@link markReady} was called for this realm. */
export async function isReady(directory: string, realm: Realm): Promise<boolean> {
  try {
    return await Deno.readTextFile(`${directory}/ready`) === await realm.identity();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
