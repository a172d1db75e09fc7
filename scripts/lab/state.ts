// SPDX-License-Identifier: GPL-2.0-or-later
import type { ProcessIdentity } from "./process_identity.ts";

/**
 * The records of labs, in /var/lib/virtxd-lab/<lab>. lab.json describes the wanted state and is written
 * before anything is created. The actual state is only in the process table and the kernel.
 */

/**
 * The directory of the labs' files. /tmp and /run are often in memory, where QEMU cannot open a disk with
 * O_DIRECT.
 */
export const BASE = "/var/lib/virtxd-lab";

export interface HostRecord {
  /** virt1, virt2, … */
  readonly name: string;
  /** libvirt's host UUID. */
  readonly uuid: string;
  /** systemd's machine-id(5): 32 hex digits. */
  readonly machineId: string;
  /** IPv4, on br0. */
  readonly address: string;
}

export const PLATFORMS = ["kvm", "selinux", "arm64", "san", "zfs"] as const;
export type Platform = typeof PLATFORMS[number];

export interface LabRecord {
  readonly name: string;
  /** Distinguishes its processes from those of all other labs, whatever their names and directories. */
  readonly id: string;
  /** The lab's /24: the first three parts of its addresses. */
  readonly subnet: string;
  /** The network device on the machine that leads to the lab. */
  readonly uplink: string;
  readonly hosts: readonly HostRecord[];
  /**
   * Whether hosts begin as new Debian machines: virtxd lies there, and nothing is configured for clusters.
   */
  readonly bare?: boolean;
  /** The number of separate clusters, each with its own /vms. The hosts take turns; see {@link siteOf}. */
  readonly sites?: number;
  /** Whether hosts are virtual machines, see real_host.ts. */
  readonly real?: boolean;
  /** For real hosts other than stock Debian without KVM, see real_machine.ts. */
  readonly platform?: Platform;
  /** Whether hosts have sanlock and libvirt's plugin for it. On bare hosts it is installed, and no more. */
  readonly sanlock?: boolean;
  /** Debian packages that real hosts without a platform have beside those of the manual. */
  readonly packages?: readonly string[];
  /** Whether hosts have a watchdog device, see watchdog.ts. */
  readonly watchdog?: boolean;
  /** The factor for virtxd's polling and retry periods, see lib/std/time_scale.ts. */
  readonly timeScale?: number;
  /** For labs of a test run: the process without which the lab has no purpose. */
  readonly owner?: ProcessIdentity;
}

/** Validates a lab's name. It becomes part of paths and, as a hash, of a device's name. */
export function checkName(name: string): string {
  if (!/^[a-z0-9][a-z0-9-]{0,31}$/.test(name)) {
    throw new Error(`Lab name "${name}" is not made of 1 to 32 of a-z, 0-9 and -`);
  }
  return name;
}

/** The directory of a lab. */
export function labDirectory(name: string): string {
  return `${BASE}/${checkName(name)}`;
}

/** The site of a host, counted from 1: with two sites, virt1 and virt3 are in the first. */
export function siteOf({ hosts, sites = 1 }: LabRecord, { name }: Pick<HostRecord, "name">): number {
  return hosts.findIndex((host) => host.name === name) % sites + 1;
}

/** The hosts of a host's cluster, with itself. */
export function clusterOf(lab: LabRecord, host: HostRecord): readonly HostRecord[] {
  return lab.hosts.filter((other) => siteOf(lab, other) === siteOf(lab, host));
}

/** The directory that is /vms on a host. */
export function storageOf(lab: LabRecord, host: HostRecord): string {
  const site = siteOf(lab, host);
  return `${labDirectory(lab.name)}/vms${site === 1 ? "" : site}`;
}

/** Returns the names of all labs that have files, sorted. */
export async function labNames(): Promise<string[]> {
  try {
    const names: string[] = [];
    for await (const entry of Deno.readDir(BASE)) if (entry.isDirectory) names.push(entry.name);
    return names.sort();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}

/**
 * Reads a lab's record. Undefined if there is none, for example because `up` was interrupted before it wrote
 * one.
 */
export async function readLab(name: string): Promise<LabRecord | undefined> {
  try {
    return JSON.parse(await Deno.readTextFile(`${labDirectory(name)}/lab.json`)) as LabRecord;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

/** Writes a lab's record atomically. */
export async function writeLab(record: LabRecord): Promise<void> {
  const directory = labDirectory(record.name);
  await Deno.mkdir(directory, { recursive: true });
  await Deno.writeTextFile(`${directory}/lab.json.new`, JSON.stringify(record, undefined, 2) + "\n");
  await Deno.rename(`${directory}/lab.json.new`, `${directory}/lab.json`);
}

/**
 * Ensures that only one script at a time changes a lab, whether it exists already or not. Its directory
 * exists from then on. Whoever also needs {@link lockLabs} takes this lock first.
 */
export async function lockLab(name: string): Promise<Disposable> {
  return await lockDirectory(labDirectory(name));
}

/**
 * Ensures that only one script at a time chooses a subnet or removes a lab's files on this machine. On
 * release, the directory of all labs is removed if there is no lab left.
 */
export async function lockLabs(): Promise<AsyncDisposable> {
  const file = await lockDirectory(BASE);
  return { [Symbol.asyncDispose]: () => release(file) };
}

/**
 * Locks a directory with flock(2), and creates it if necessary. The kernel releases the lock however the
 * script ends.
 */
async function lockDirectory(path: string): Promise<Deno.FsFile> {
  for (;;) {
    const file = await openDirectory(path);
    if (file === undefined) continue;
    await file.lock(true);
    if (await isStillThere(file, path)) return file;
    file.close();
  }
}

/** Opens a directory, and creates it if necessary. Undefined if another script has just removed it. */
async function openDirectory(path: string): Promise<Deno.FsFile | undefined> {
  try {
    await Deno.mkdir(path, { recursive: true, mode: 0o700 });
    return await Deno.open(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

/** Whether the locked directory is still the current one, and was not removed during the wait. */
async function isStillThere(file: Deno.FsFile, path: string): Promise<boolean> {
  try {
    return (await Deno.stat(path)).ino === (await file.stat()).ino;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

async function release(file: Deno.FsFile): Promise<void> {
  if ((await labNames()).length === 0) await Deno.remove(BASE).catch(() => {}); // it may not be empty
  file.close();
}
