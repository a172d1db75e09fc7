// SPDX-License-Identifier: GPL-2.0-or-later

/** The directory of this process's cgroup (v2). Undefined if none is mounted, as in a chroot. */
export function ownCgroup(): string | undefined {
  const mount = /^\S+ (\S+) cgroup2 /m.exec(readOrEmpty("/proc/mounts"))?.[1];
  const path = /^0::(.*)$/m.exec(readOrEmpty("/proc/self/cgroup"))?.[1];
  return mount === undefined || path === undefined ? undefined : mount + path;
}

/**
 * The total time in which a cgroup had work, but none of it got a CPU. Zero without a cgroup, or if the
 * kernel has no pressure stall information (PSI).
 */
export function stalledMs(cgroup: string | undefined): number {
  if (cgroup === undefined) return 0;
  return Number(/^full .* total=(\d+)/m.exec(readOrEmpty(`${cgroup}/cpu.pressure`))?.[1] ?? 0) / 1_000;
}

function readOrEmpty(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return "";
  }
}
