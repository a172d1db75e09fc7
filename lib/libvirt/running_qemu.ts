// SPDX-License-Identifier: GPL-2.0-or-later
/** Which QEMU a guest runs on. After an update, that is no longer the installed one. */
import { libvirtName } from "../domain_xml/libvirt_name.ts";
import { unescapeXml } from "../domain_xml/xml/element.ts";
import { versionNumber } from "../model/version_number.ts";
import type { Libc } from "../posix/libc.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { readQemuLog } from "./qemu_log.ts";

/** A start with its command line takes about 5 KiB. virtlogd keeps 2 MiB in each of a log's files. */
const LOG_BYTES = [32 * 1024, 4 * 2 ** 20];
const START_LINE = /^[\d :.+-]+: starting up libvirt version: .*?qemu version: (\d+\.\d+\.\d+)/gm;

/** What Hypervisor knows about the processes of its guests. */
export interface QemuProcesses {
  qemuStarted(name: string): number | undefined;
  qemuPid(uuid: string, name: string): number | undefined;
}

export interface RunningQemu {
  /** libvirt's name of the domain. */
  readonly name: string;
  /** The path from which it was started. */
  readonly executable: string;
  /** UTC milliseconds. */
  readonly started: number;
}

/**
 * Undefined if the domain has no process. /proc/PID/exe needs CAP_SYS_PTRACE, which the unit lacks, and a
 * monitor command would taint the domain.
 */
export async function runningQemu(
  { uuid, xml }: { readonly uuid: string; readonly xml: string },
  processes: QemuProcesses,
  libc: Pick<Libc, "readSlowAttribute">,
): Promise<RunningQemu | undefined> {
  const name = libvirtName(xml) ?? uuid;
  const started = processes.qemuStarted(name);
  const emulator = /\n {4}<emulator>([^<]+)</.exec(xml)?.[1];
  if (started === undefined || emulator === undefined) return undefined;
  // The definition may name a wrapper script, which an update leaves alone.
  const pid = processes.qemuPid(uuid, name);
  const command = pid === undefined ? undefined : await libc.readSlowAttribute(`/proc/${pid}/cmdline`);
  const [program = ""] = command?.split("\0", 1) ?? [];
  return { name, started, executable: program.startsWith("/") ? program : unescapeXml(emulator, "kept") };
}

/** By its ctime, because packages set the mtime to that of their build. Infinity if it was removed. */
export async function installedAt(path: string): Promise<number> {
  return (await unlessMissing(Deno.stat(path)))?.ctime?.getTime() ?? Infinity;
}

/**
 * The version that libvirt logged at a guest's start, such as "10.0.2", if the log still has it.
 * @param directory of the logs
 */
export async function versionAtStart(
  { name }: Pick<RunningQemu, "name">,
  directory?: string,
): Promise<string | undefined> {
  for (const bytes of LOG_BYTES) {
    const version = [...(await readQemuLog(name, bytes, directory)).matchAll(START_LINE)].at(-1)?.[1];
    if (version !== undefined) return version;
  }
  return undefined;
}

/**
 * {@link versionAtStart} as libvirt encodes versions.
 * @param xml of the running guest
 */
export async function guestQemuVersion(xml: string): Promise<number | undefined> {
  const name = libvirtName(xml);
  const version = name === undefined ? undefined : await versionAtStart({ name });
  return version === undefined ? undefined : versionNumber(version);
}
