// SPDX-License-Identifier: GPL-2.0-or-later
import { run } from "../command.ts";
import { EXECUTABLE } from "../executable.ts";
import { exists } from "../files.ts";
import type { Progress } from "../progress.ts";
import { isReady, LabHost, markReady } from "./host.ts";
import { buildSwitch, chooseSubnet, hostAddress, uplinkName } from "./network.ts";
import { RealHost } from "./real_host.ts";
import { realMachine } from "./real_machine.ts";
import { endRealms, Realm } from "./realm.ts";
import { secureCluster } from "./bare_host.ts";
import { isRunning } from "./process_identity.ts";
import { aliveMembers } from "./services.ts";
import {
  BASE,
  checkName,
  clusterOf,
  type HostRecord,
  labDirectory,
  labNames,
  type LabRecord,
  lockLab,
  lockLabs,
  readLab,
  siteOf,
  storageOf,
  writeLab,
} from "./state.ts";
import { until } from "./until.ts";

/** The maximum number of hosts. More are probably a typing mistake, and addresses end at 244. */
const MOST_HOSTS = 100;

export interface LabOptions {
  readonly name: string;
  /** The minimum number of hosts. A lab that has more keeps them. */
  readonly hosts: number;
  /** See {@link LabRecord.sites}. Only for a new lab. It has at least one host for each. */
  readonly sites?: number | undefined;
  /** The UUIDs of the first hosts, instead of random ones. */
  readonly uuids?: readonly string[];
  readonly progress: Progress;
  /**
   * Whether virtxd makes the hosts a secure cluster, by `virtxd init` and `virtxd join`. A lab that exists
   * must be of the kind that is said here.
   */
  readonly secure?: boolean;
  /** See {@link LabRecord.bare}. Implied by `secure`. */
  readonly bare?: boolean;
  /** See {@link LabRecord.real}. An existing lab must be of the same kind. */
  readonly real?: boolean;
  /** See {@link LabRecord.platform}. Only for a new lab with real hosts. */
  readonly platform?: LabRecord["platform"];
  /** See {@link LabRecord.sanlock}. Only for a new lab. Implied by `watchdog`. */
  readonly sanlock?: boolean;
  /** See {@link LabRecord.packages}. Only for a new lab. */
  readonly packages?: readonly string[];
  /** See {@link LabRecord.watchdog}. Only for a new lab. */
  readonly watchdog?: boolean;
  /** See {@link LabRecord.timeScale}. It applies to the daemons that start from now on. */
  readonly timeScale?: number | undefined;
  /** See {@link LabRecord.owner}. */
  readonly owner?: LabRecord["owner"];
  /** Called for each new host after its files were made, and before its services start. */
  readonly prepare?: (host: LabHost) => Promise<void>;
}

/** A lab: hosts on a network, with shared storage. Needs root. */
export class Lab {
  private constructor(readonly record: LabRecord) {}

  /** A lab that was started before. */
  static async find(name: string): Promise<Lab | undefined> {
    const record = await readLab(checkName(name));
    return record && new Lab(record);
  }

  /** Starts a lab, adds hosts to it, or repairs it. */
  static async up(options: LabOptions): Promise<Lab> {
    const { name, hosts, progress } = options;
    if (!(hosts >= 1 && hosts <= MOST_HOSTS)) {
      throw new Error(`A lab has 1 to ${MOST_HOSTS} hosts, not ${hosts}`);
    }
    if ((options.secure || options.bare) && !await exists(EXECUTABLE)) {
      throw new Error(`There is no ${EXECUTABLE}: deno task build makes it`);
    }
    using _lock = await lockLab(name);
    const lab = new Lab(await plan(options));
    if (options.real) {
      await Promise.all(lab.hosts.map((_, at) => realMachine(lab.record, at, progress)));
    }
    const lan = await progress.step(
      `Lab ${lab.record.name}: network ${lab.record.subnet}.0/24`,
      () => lab.#network(),
    );
    await Promise.all(
      lab.hosts.map((host) =>
        progress.step(
          `Host ${host.name} at ${host.address}: ${lab.#services}`,
          () => host.up(lan, options.prepare),
        )
      ),
    );
    const leases = lab.record.sanlock ? [lab.record.watchdog ? "--leases" : "--no-watchdog"] : [];
    const sites = Map.groupBy(lab.hosts, (host) => siteOf(lab.record, host));
    for (const members of options.secure ? sites.values() : []) {
      await secureCluster(members, progress, leases);
    }
    if (lab.hosts.length > 1 && !lab.record.bare && !lab.record.real) {
      await progress.step(`Serf: ${lab.hosts.length} members know each other`, () => lab.#joined());
    }
    return lab;
  }

  /** Ends everything that belongs to a lab, whatever state it is in, and removes its files. */
  static async down(name: string): Promise<void> {
    const directory = labDirectory(name);
    using _lock = await lockLab(name);
    const record = await readLab(name);
    if (record) {
      await endRealms((key) => key.startsWith(`${record.id}/`));
      await uplinkGone(record.uplink);
    }
    await using _labs = await lockLabs();
    await removeTree(directory);
  }

  /** Ends the labs whose owner, for example a test run, has ended. */
  static async downOrphans(): Promise<void> {
    for (const name of await labNames()) {
      const owner = (await readLab(name))?.owner;
      if (owner && !await isRunning(owner)) await Lab.down(name);
    }
  }

  get name(): string {
    return this.record.name;
  }

  get hosts(): LabHost[] {
    const Host = this.record.real ? RealHost : LabHost;
    return this.record.hosts.map((record) => new Host(this.record, record));
  }

  /** What runs on a host once it is up. */
  get #services(): string {
    if (this.record.real) return "Debian";
    return this.record.bare ? "libvirtd" : "libvirtd, Serf";
  }

  host(name: string): LabHost {
    const host = this.hosts.find((candidate) => candidate.name === name);
    if (host) return host;
    throw new Error(
      `Lab ${this.name} has no host "${name}", but ${this.hosts.map((each) => each.name).join(", ")}`,
    );
  }

  /** Starts a host after {@link LabHost.crash}, or its missing services. */
  async boot(host: LabHost): Promise<void> {
    using _lock = await lockLab(this.name);
    await host.up(await this.#network());
  }

  /** Waits until every host's agent knows that all hosts are alive. */
  async #joined(): Promise<void> {
    await until("the Serf agents to know each other", async () => {
      const seen = await Promise.all(this.hosts.map(aliveMembers));
      return this.hosts.every(({ record }, at) =>
        clusterOf(this.record, record).every(({ name }) => seen[at]?.includes(name))
      ) || undefined;
    }, 120_000);
  }

  /** Returns the realm of the switch, and starts it if necessary. */
  async #network(): Promise<Realm> {
    const directory = `${labDirectory(this.name)}/switch`;
    const key = `${this.record.id}/switch`;
    const found = await Realm.find(key);
    if (found && await isReady(directory, found)) return found;
    await found?.end();
    await Deno.mkdir(directory, { recursive: true });
    const realm = await Realm.start(key, ["net"]);
    await buildSwitch(this.record, realm);
    await markReady(directory, realm);
    return realm;
  }
}

/** Records the wanted state of the lab: what it has already, and what is missing. */
async function plan(options: LabOptions): Promise<LabRecord> {
  const { name } = options;
  await using _labs = await lockLabs(); // the subnet is taken once it is on record
  const others = (await Promise.all((await labNames()).map(readLab))).filter((lab) => lab !== undefined);
  const old = others.find((lab) => lab.name === name);
  if (old && options.secure !== undefined && options.secure !== (old.bare ?? false)) {
    const [kind, flag] = old.bare ? ["secure", "leave out"] : ["insecure", "add"];
    throw new Error(`Lab ${name} is ${kind}: ${flag} --insecure, or end it first`);
  }
  const real = options.real ?? false;
  if (old && real !== (old.real ?? false)) {
    throw new Error(
      `Lab ${name} has ${old.real ? "" : "no "}real hosts: ${
        old.real ? "add" : "leave out"
      } --real, or end it first`,
    );
  }
  for (const part of ["sanlock", "watchdog"] as const) {
    if (old && options[part] && !old[part]) throw new Error(`Lab ${name} has no ${part}: end it first`);
  }
  const { platform } = old ?? options;
  if ((options.platform ?? platform) !== platform) {
    throw new Error(`Lab ${name} has another platform: end it first`);
  }
  if (platform === "arm64" && (options.secure || options.hosts > 1)) {
    throw new Error("An arm64 lab has one host, which cannot run this machine's virtxd: add --insecure");
  }
  if (platform && (options.sanlock || options.watchdog)) {
    throw new Error(`sanlock cannot be chosen for the platform ${platform}`);
  }
  const sites = (old ?? options).sites ?? 1;
  if ((options.sites ?? sites) !== sites) throw new Error(`Lab ${name} has ${sites} site(s): end it first`);
  if (!(sites >= 1 && sites <= MOST_HOSTS)) {
    throw new Error(`A lab has 1 to ${MOST_HOSTS} sites, not ${sites}`);
  }
  if (sites > 1 && real) {
    throw new Error("Real hosts share one NFS server, so they cannot form several sites");
  }
  const watchdog = (old ?? options).watchdog ?? false;
  const { packages } = old ?? options;
  const sanlock = watchdog || ((old ?? options).sanlock ?? false);
  const subnet = old?.subnet ?? await chooseSubnet(name, others);
  const hosts: HostRecord[] = [...(old?.hosts ?? [])];
  for (let n = hosts.length + 1; n <= Math.max(options.hosts, sites); n++) {
    hosts.push({
      name: `virt${n}`,
      uuid: options.uuids?.[n - 1] ?? crypto.randomUUID(),
      machineId: crypto.randomUUID().replaceAll("-", ""),
      address: hostAddress(subnet, n),
    });
  }
  const id = old?.id ?? crypto.randomUUID();
  const owner = options.owner ?? old?.owner;
  const timeScale = options.timeScale ?? old?.timeScale;
  const bare = old?.bare ?? options.bare ?? options.secure ?? false;
  const record: LabRecord = {
    name,
    id,
    subnet,
    uplink: uplinkName(id),
    hosts,
    bare,
    ...(sites > 1 && { sites }),
    ...(real && { real }),
    ...(platform && { platform }),
    ...(sanlock && { sanlock }),
    ...(packages && { packages }),
    ...(watchdog && { watchdog }),
    ...(timeScale !== undefined && { timeScale }),
    ...(owner && { owner }),
  };
  await writeLab(record);
  for (const host of hosts) await Deno.mkdir(`${storageOf(record, host)}/ds`, { recursive: true });
  return record;
}

/**
 * Waits until the uplink is gone. The kernel removes it some time after the switch's namespace; if that takes
 * too long, it is removed here.
 */
async function uplinkGone(uplink: string): Promise<void> {
  await run(["ip", "link", "delete", uplink]);
  await until(`network device ${uplink} to go`, async () => {
    const { code } = await run(["ip", "link", "show", uplink]);
    return code === 0 ? undefined : true;
  }, 60_000);
}

/** Removes a lab's directory, unless something is mounted below it. */
async function removeTree(directory: string): Promise<void> {
  const mounts = (await Deno.readTextFile("/proc/self/mountinfo")).split("\n").map((line) =>
    line.split(" ")[4] ?? ""
  );
  const below = mounts.find((path) => path.startsWith(`${directory}/`));
  if (below !== undefined) throw new Error(`Cannot remove ${directory}: something is mounted on ${below}`);
  if (!directory.startsWith(`${BASE}/`)) {
    throw new Error(`Cannot remove ${directory}: it is not below ${BASE}`);
  }
  await Deno.remove(directory, { recursive: true }).catch((error: unknown) => {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  });
}
