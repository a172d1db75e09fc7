// SPDX-License-Identifier: GPL-2.0-or-later
/** `--quick`: the long tests in a form that is short enough to run one shard of them for each change. */
import { type Duration, durationOf, type Durations } from "./durations.ts";

/** The share of its steps that a walk takes. */
export const QUICK_SHARE = 0.1;

/** Through this, a test learns the length of its walk, and which of its cases are to run. */
export const WALK_LENGTH = "tests/support/walk_length.ts";

/** A walk needs its lab however few steps it takes. */
const SETUP_SECONDS = 60;

/** A file that costs more needs a quick form. */
export const HEAVY_CPU_SECONDS = 250;

/**
 * The files whose cases take turns, each with the share of its full time that its longest turn takes. The
 * shares are estimates, and include the set-up, which is most of the work on an emulated kernel.
 */
export const QUICK_SHARES: ReadonlyMap<string, number> = new Map(
  Object.entries({
    "abuse": 0.3,
    "all_cases": 0.35,
    "ceph_versions": 0.8,
    "clients": 0.4,
    "cloud_guest": 0.8,
    "demo": 0.3,
    "drain": 0.6,
    "features/backups/restic_versions": 0.35,
    "features/ha/ceph_fence": 0.25,
    "features/ha/ha": 0.35,
    "features/imports/debian": 0.7,
    "features/networks/firewall_packets": 0.85,
    "features/networks/network_packets": 0.85,
    "features/networks/networks": 0.45,
    "features/networks/open_connections": 0.9,
    "fuzz": 0.5,
    "host": 0.55,
    "iscsi": 0.6,
    "kernel_hosts": 0.55,
    "lvm_matrix": 0.25,
    "matrix": 0.25,
    "maximums": 0.35,
    "nfs": 0.85,
    "features/nas/real_nfs": 0.7,
    "nfs_hosts": 0.75,
    "packages": 0.35,
    "page": 0.9,
    "real_systemd": 0.85,
    "release": 0.8,
    "repositories": 0.7,
    "snapshot_faults": 0.3,
    "storage_kill": 0.45,
    "sudo": 0.6,
    "trixie": 0.8,
    "upgrade": 0.55,
  }).map(([name, share]) => [`tests/long/${name}_test.ts`, share]),
);

/** Heavy files with a single case that proves nothing if it is cut short. `--quick` runs them whole. */
export const INDIVISIBLE: readonly string[] = [
  "tests/platforms/console_test.ts", // fills every buffer between a guest and its user
  "tests/platforms/features/launch/first_vm_test.ts", // follows the README from the installation to a login
  "tests/platforms/large_migration_test.ts", // sends data until GnuTLS renews its keys
];

/** @param hasQuickForm whether a file uses {@link WALK_LENGTH}. Without a share, it counts as a walk */
export function quickDurations(
  files: readonly string[],
  recorded: Durations,
  hasQuickForm: (file: string) => boolean,
): Durations {
  const quickDuration = (file: string): Duration => {
    const share = QUICK_SHARES.get(file);
    const shortened = (seconds: number): number =>
      share === undefined ? Math.min(seconds, SETUP_SECONDS + seconds * QUICK_SHARE) : seconds * share;
    const { wall, cpu } = durationOf(file, recorded);
    return { wall: shortened(wall), cpu: shortened(cpu), estimated: true };
  };
  return new Map([
    ...recorded,
    ...files.filter(hasQuickForm).map((file) => [file, quickDuration(file)] as const),
  ]);
}
