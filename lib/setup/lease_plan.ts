// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_CONFIG_PATH } from "../daemon/settings.ts";
import { DEFAULT_FIRE_TIMEOUT_S, HostSetup } from "../lease/host_setup.ts";
import { DEFAULT_IO_TIMEOUT_S, LOCK_DIRECTORY, timeIn, TIMING_FILE } from "../model/lease.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { installCommand } from "../posix/distribution.ts";
import { Libc } from "../posix/libc.ts";
import { mountOf, MOUNTS_FILE } from "../posix/mounts.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { configuredGfs2StallS } from "../storage/gfs2/stall.ts";
import { leaseTimingFlaw, leastIoTimeoutS } from "../storage/mount_flaws.ts";
import { valuesOf } from "./key_value_files.ts";
import type { Problem } from "./problems.ts";
import { hasFixedFireTimeout, SANLOCK } from "./sanlock_daemon.ts";
import { SANLOCK_DROP_IN } from "./sanlock_units.ts";
import type { SetupOptions } from "./setup_arguments.ts";
import { readShared } from "./shared_files.ts";

export const SANLOCK_SETTINGS = "/etc/sanlock/sanlock.conf";

/** libvirt takes the leases that a VM's definition names and no others, and starts VMs that have none. */
export const LIBVIRT_SETTINGS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "/etc/libvirt/qemu-sanlock.conf": { auto_disk_leases: "0", require_lease_for_disks: "0" },
  "/etc/libvirt/qemu.conf": { lock_manager: '"sanlock"' },
};

/** Where Debian and others have libvirt's plugin. */
const PLUGINS = [`/usr/lib/${Deno.build.arch}-linux-gnu`, "/usr/lib64", "/usr/lib"]
  .map((directory) => `${directory}/libvirt/lock-driver/sanlock.so`);

/** How sanlock is to be set up on this host. */
export interface LeasePlan {
  readonly hasWatchdog: boolean;
  /** The cluster's watchdog_fire_timeout in seconds. Undefined if this is the first host with leases. */
  readonly fireTimeoutS: number | undefined;
}

/**
 * Decides whether this host is set up for leases: if that is asked for, if it was before, or if the cluster
 * uses them and no administrator has configured libvirt for them. Changes nothing.
 */
export async function planLeases(asked: SetupOptions["leases"]): Promise<LeasePlan | undefined> {
  const mode = await leaseMode();
  const fireTimeoutS = await clusterFireTimeoutS();
  if (asked !== undefined) return { hasWatchdog: asked === "watchdog", fireTimeoutS };
  if (mode === "off") return undefined;
  const earlier = await readIfAny(SANLOCK_DROP_IN);
  if (earlier !== undefined) return { hasWatchdog: !/ -w 0$/m.test(earlier), fireTimeoutS };
  const isNeeded = mode === "required" || fireTimeoutS !== undefined;
  return isNeeded && !await new HostSetup().libvirtUsesSanlock()
    ? { hasWatchdog: true, fireTimeoutS }
    : undefined;
}

/** The setting `leases` in virtxd's configuration file. */
export async function leaseMode(): Promise<string> {
  const [value = "auto"] = valuesOf(await readIfAny(DEFAULT_CONFIG_PATH) ?? "", "leases");
  return value.replaceAll('"', "");
}

/** The time of the cluster's watchdogs in seconds. Undefined if no virtxd has used leases on this storage. */
export async function clusterFireTimeoutS(): Promise<number | undefined> {
  const timing = await readShared(`${SHARED_ROOT}/${LOCK_DIRECTORY}/${TIMING_FILE}`);
  return timeIn(timing ?? "", "fireTimeoutS");
}

/** What an administrator has to change before this host can use leases. Needs a storage that answers. */
export async function leaseObstacles(fireTimeoutS: number | undefined): Promise<readonly Problem[]> {
  const problems: Problem[] = [];
  const isInstalled = (((await unlessMissing(Deno.stat(SANLOCK)))?.mode ?? 0) & 0o111) !== 0;
  if (!isInstalled || !await hasAny(PLUGINS)) {
    problems.push({
      what: `Leases need ${isInstalled ? "libvirt's plugin for sanlock" : "sanlock"}, which is not installed`,
      todo: installCommand(["sanlock", "libvirt-sanlock"]),
    });
  }
  if (await leaseMode() === "off") {
    problems.push({ what: `${DEFAULT_CONFIG_PATH} has leases = "off"`, todo: "remove that line" });
  }
  const wanted = { ...LIBVIRT_SETTINGS, [SANLOCK_SETTINGS]: sanlockSettings(fireTimeoutS) };
  for (const [path, settings] of Object.entries(wanted)) {
    const text = await readIfAny(path) ?? "";
    for (const [key, value] of Object.entries(settings)) {
      const other = valuesOf(text, key).find((found) => found !== value);
      if (other === undefined) continue;
      problems.push({
        what: `${path} has ${key} = ${other}, but leases need ${value}`,
        todo: "correct that line",
      });
    }
  }
  if ((fireTimeoutS ?? DEFAULT_FIRE_TIMEOUT_S) !== DEFAULT_FIRE_TIMEOUT_S && isInstalled) {
    if (await hasFixedFireTimeout()) {
      problems.push({
        what:
          `The watchdogs of the cluster take ${fireTimeoutS} s, but with this sanlock it always takes 60 s`,
        todo: "install sanlock 3.9 or later, as Debian 13 has it",
      });
    }
  }
  problems.push(...await timingObstacles());
  if (await squashesRoot()) {
    problems.push({
      what: `The storage at ${SHARED_ROOT} treats root as another user, so virtxd cannot create leases there`,
      todo: "export it with no_root_squash",
    });
  }
  return problems;
}

/** Judges the cluster's I/O timeout, or else the one that this host would give it. */
async function timingObstacles(): Promise<readonly Problem[]> {
  using libc = Libc.open();
  const fixed = timeIn(
    await readShared(`${SHARED_ROOT}/${LOCK_DIRECTORY}/${TIMING_FILE}`) ?? "",
    "ioTimeoutS",
  );
  const [own = DEFAULT_IO_TIMEOUT_S] = valuesOf(
    await readIfAny(DEFAULT_CONFIG_PATH) ?? "",
    "lease-io-timeout",
  );
  const mount = mountOf(SHARED_ROOT, libc.readKernelFile(MOUNTS_FILE));
  const stallS = mount?.type === "gfs2" ? await configuredGfs2StallS() : undefined;
  const what = leaseTimingFlaw(mount, fixed ?? Number(own), stallS);
  if (mount === undefined || what === undefined) return [];
  const least = leastIoTimeoutS(mount, stallS);
  const todo = fixed === undefined
    ? `write lease-io-timeout = ${least} into ${DEFAULT_CONFIG_PATH}`
    : `set ioTimeoutS to ${least} in ${SHARED_ROOT}/${LOCK_DIRECTORY}/${TIMING_FILE}, then drain and reboot each host`;
  return [{ what, todo }];
}

/** What sanlock.conf needs in a cluster with this time. sanlock before 3.9 ignores it. */
export function sanlockSettings(fireTimeoutS: number | undefined): Readonly<Record<string, string>> {
  return fireTimeoutS === undefined ? {} : { watchdog_fire_timeout: String(fireTimeoutS) };
}

/** Whether one of these files exists. */
export async function hasAny(paths: readonly string[]): Promise<boolean> {
  return (await Promise.all(paths.map((path) => unlessMissing(Deno.stat(path))))).some(Boolean);
}

async function squashesRoot(): Promise<boolean> {
  const probe = `${IMAGES_ROOT}/.virtxd-${crypto.randomUUID()}`;
  // Another check tells if the storage cannot be written at all.
  using file = await Deno.open(probe, { write: true, createNew: true }).catch(() => undefined);
  if (file === undefined) return false;
  try {
    return (await file.stat()).uid !== 0;
  } finally {
    await Deno.remove(probe);
  }
}
