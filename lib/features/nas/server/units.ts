// SPDX-License-Identifier: GPL-2.0-or-later
/** Has systemd mount NFS exports. A host without systemd has no sandbox either, and runs mount(8). */
import { VirtxError } from "../../../model/error.ts";
import { runTool, type Tool } from "../../../posix/run_tool.ts";
import { readJournal } from "../../../posix/system_logs.ts";
import {
  LASTING_UNITS,
  readPoolUnit,
  readPoolUnits,
  removePoolUnit,
  RUNTIME_UNITS,
  unitName,
  writePoolUnit,
} from "../../../setup/mount_unit.ts";
import { Systemd } from "../../../setup/systemd.ts";
import { delay } from "../../../std/delay.ts";

export interface NfsMount {
  readonly path: string;
  readonly source: string;
  readonly options: string;
}

/**
 * vers=4 takes the newest minor version of the server. Without retry=0, mount.nfs would try for two minutes.
 * The other options keep the files of a NAS from gaining any power on the host.
 */
const BASIC_OPTIONS = "vers=4,hard,retry=0,nosuid,nodev,noexec,_netdev";
export const OPTIONS = `${BASIC_OPTIONS},nosymfollow`;

const MARK = "# Written by virtxd for an NFS pool, and removed with that pool.";
const TIMEOUT_S = 30;
/** systemd waits twice more for a mount program that it has to kill. */
const TOOL_MS = 3_000 * TIMEOUT_S + 10_000;
const SYSTEMCTL: Tool = { path: "/usr/bin/systemctl", from: "systemd", timeoutMs: TOOL_MS };
const MOUNT: Tool = { path: "/usr/bin/mount", from: "mount", timeoutMs: 1_000 * TIMEOUT_S };
const UMOUNT: Tool = { ...MOUNT, path: "/usr/bin/umount" };
const JOURNAL_READS = 5;
const JOURNAL_PAUSE_MS = 200;

/** It is mounted before guests start, and unmounted after they have ended. A failure stops no boot. */
export function nfsUnit({ path, source, options }: NfsMount, { isLazy = false } = {}): string {
  return `${MARK}
[Unit]
Description=virtxd pool ${path}
Before=libvirtd.service virtqemud.service libvirt-guests.service virtxd.service virtxd-guests.service
After=nfs-server.service
StartLimitIntervalSec=0

[Mount]
What=${source}
Where=${path}
Type=nfs
Options=${options}
TimeoutSec=${TIMEOUT_S}
LazyUnmount=${isLazy ? "yes" : "no"}

[Install]
WantedBy=multi-user.target
`;
}

/** Undefined for a unit of somebody else. */
export function parseNfsUnit(text: string): NfsMount | undefined {
  const [source, path, options] = ["What", "Where", "Options"]
    .map((key) => new RegExp(`^${key}=(.+)$`, "m").exec(text)?.[1]);
  return text.startsWith(MARK) && source && path && options ? { path, source, options } : undefined;
}

export async function ownMounts(): Promise<readonly NfsMount[]> {
  return (await readPoolUnits()).flatMap((text) => parseNfsUnit(text) ?? []);
}

/** The unit for a mount point, also that of an interrupted {@link addMount}. */
export async function unitAt(path: string): Promise<NfsMount | "foreign" | undefined> {
  const text = await readPoolUnit(path) ?? await readPoolUnit(path, RUNTIME_UNITS);
  return text === undefined ? undefined : parseNfsUnit(text) ?? "foreign";
}

/** Mounts an export now and at each boot. If that fails, no unit is left. */
export async function addMount(path: string, source: string): Promise<void> {
  let mount = { path, source, options: OPTIONS };
  try {
    await tryMount(mount);
  } catch (error) {
    // nosymfollow needs util-linux 2.38.
    if (!String(error).includes("incorrect mount option")) throw error;
    mount = { path, source, options: BASIC_OPTIONS };
    await tryMount(mount);
  }
  await keepMount(mount);
}

/** Until the mount has worked, its unit is one that ends with the next boot. */
async function tryMount(mount: NfsMount): Promise<void> {
  const hasSystemd = await Systemd.find() !== undefined;
  const directory = hasSystemd ? RUNTIME_UNITS : LASTING_UNITS;
  writePoolUnit(mount.path, nfsUnit(mount), directory);
  try {
    if (hasSystemd) await run(SYSTEMCTL, "daemon-reload");
    await startMount(mount);
  } catch (error) {
    // A mount program that has timed out may still succeed.
    if (hasSystemd) await runTool(SYSTEMCTL, ["stop", unitName(mount.path)]);
    await dropUnit(mount.path);
    throw error;
  }
}

/** Makes a mount return at each boot. It can be repeated. */
export async function keepMount(mount: NfsMount): Promise<void> {
  writePoolUnit(mount.path, nfsUnit(mount));
  if (!await Systemd.find()) return;
  await removeUnitFile(mount.path, RUNTIME_UNITS);
  await run(SYSTEMCTL, "enable", "--quiet", unitName(mount.path));
}

/** @throws VirtxError conflict, with what mount.nfs has said */
export async function startMount({ path, source, options }: NfsMount): Promise<void> {
  if (await Systemd.find()) await changeUnit("start", path);
  else await run(MOUNT, "-t", "nfs", "-o", options, source, path);
}

/**
 * A pool that is in use stays mounted, also after a reboot.
 * @param state isSilent: its server does not answer, so calls that wait for it keep it busy for ever
 */
export async function removeMount(
  mount: NfsMount,
  { isMounted, isSilent }: { readonly isMounted: boolean; readonly isSilent: boolean },
): Promise<void> {
  const { path } = mount;
  if (await Systemd.find()) {
    if (isSilent) writePoolUnit(path, nfsUnit(mount, { isLazy: true }));
    await run(SYSTEMCTL, "daemon-reload");
    await changeUnit("stop", path);
    await run(SYSTEMCTL, "disable", "--quiet", unitName(path));
  } else if (isMounted) await run(UMOUNT, ...isSilent ? ["--lazy"] : [], "--no-canonicalize", path);
  await dropUnit(path);
}

async function dropUnit(path: string): Promise<void> {
  await removeUnitFile(path, LASTING_UNITS);
  if (!await Systemd.find()) return;
  await removeUnitFile(path, RUNTIME_UNITS);
  await runTool(SYSTEMCTL, ["reset-failed", unitName(path)]); // it fails if the unit has not
  await run(SYSTEMCTL, "daemon-reload");
}

async function removeUnitFile(path: string, directory: string): Promise<void> {
  if (parseNfsUnit(await readPoolUnit(path, directory) ?? "")) removePoolUnit(path, directory);
}

async function changeUnit(verb: "start" | "stop", path: string): Promise<void> {
  const matches = [`--unit=${unitName(path)}`, `--since=@${(Date.now() / 1_000).toFixed(3)}`];
  const { code, stderr } = await runTool(SYSTEMCTL, [verb, unitName(path)]);
  if (code === 0) return;
  // Only the journal has the reason, and it may get it after the job has ended.
  for (let reads = 0; reads < JOURNAL_READS; reads++) {
    const reason = mountMessageIn(await readJournal(matches, { lines: 20 }) ?? "");
    if (reason !== undefined) throw new VirtxError("conflict", reason);
    await delay(JOURNAL_PAUSE_MS);
  }
  throw new VirtxError("conflict", stderr);
}

async function run(tool: Tool, ...args: readonly string[]): Promise<void> {
  const { code, stderr } = await runTool(tool, args);
  if (code !== 0) throw new VirtxError("conflict", mountMessageIn(stderr) ?? stderr);
}

/** The last message of a mount program in a log, or systemd's report of a timeout. */
export function mountMessageIn(log: string): string | undefined {
  const messages = log.matchAll(/(?:^|\]: |; )u?mount(?:\.nfs4?)?: ([^\n;]+)|((?:Unm|M)ounting timed out)/gm);
  const last = [...messages].at(-1);
  return last?.[1] ?? last?.[2];
}
