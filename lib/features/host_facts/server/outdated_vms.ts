// SPDX-License-Identifier: GPL-2.0-or-later
import { libvirtName } from "../../../domain_xml/libvirt_name.ts";
import { unescapeXml } from "../../../domain_xml/xml/element.ts";
import { isActive, type LocalDomain } from "../../../host/local_domains.ts";
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import type { OutdatedVm } from "../../../model/api.gen.ts";
import type { Libc } from "../../../posix/libc.ts";
import { unlessMissing } from "../../../posix/unless_missing.ts";
import { byName } from "../../../std/by_name.ts";
import { readQemuLog } from "./logs.ts";

/** A start with its command line takes about 5 KiB. */
const LOG_BYTES = 32 * 1024;
const START_LINE = /^[\d :.+-]+: starting up libvirt version: .*?qemu version: (\d+\.\d+\.\d+)/gm;

/**
 * The VMs that were started before their emulator was installed. Comparing versions would miss most security
 * updates, which keep the version. /proc/PID/exe needs CAP_SYS_PTRACE, which the unit lacks, and a monitor
 * command would taint the domain.
 */
export async function outdatedVms(
  domains: readonly LocalDomain[],
  hypervisor: Pick<Hypervisor, "qemuStarted" | "qemuPid">,
  libc: Pick<Libc, "readSlowAttribute">,
): Promise<readonly OutdatedVm[]> {
  const installed = new Map<string, Promise<number>>();
  const outdated: OutdatedVm[] = [];
  for (const { uuid, xml = "", summary } of domains.filter(isActive)) {
    const name = libvirtName(xml) ?? uuid;
    const started = hypervisor.qemuStarted(name);
    const emulator = /\n {4}<emulator>([^<]+)</.exec(xml)?.[1];
    if (started === undefined || emulator === undefined) continue;
    // The definition may name a wrapper script, which an update leaves alone.
    const pid = hypervisor.qemuPid(uuid, name);
    const command = pid === undefined ? undefined : await libc.readSlowAttribute(`/proc/${pid}/cmdline`);
    const [program = ""] = command?.split("\0", 1) ?? [];
    const executable = program.startsWith("/") ? program : unescapeXml(emulator, "kept");
    if (await installed.getOrInsertComputed(executable, installedAt) <= started) continue;
    const qemu = [...(await readQemuLog(name, LOG_BYTES)).matchAll(START_LINE)].at(-1)?.[1];
    outdated.push({ uuid, name: summary.name, started, qemu });
  }
  return outdated.sort(byName);
}

/** By its ctime, because packages set the mtime to that of their build. Infinity if it was removed. */
async function installedAt(path: string): Promise<number> {
  return (await unlessMissing(Deno.stat(path)))?.ctime?.getTime() ?? Infinity;
}
