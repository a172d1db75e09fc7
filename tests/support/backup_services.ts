// SPDX-License-Identifier: GPL-2.0-or-later
import { BACKUP_JOBS, BACKUP_TARGETS, VAULTS } from "../../lib/features/backups/server/objects.ts";
import { ClusterObjects } from "../../lib/registry/cluster_objects.ts";
import { WorkSlots } from "../../lib/registry/work_slots.ts";
import type { BackupServices } from "../../lib/features/backups/server/targets.ts";
import type { VaultHost } from "../../lib/features/backups/server/vault/site.ts";
import type { SharedStorage } from "./shared_storage.ts";

/** Jobs and targets for a host without a CA. Its secrets stay in memory. */
export function backupServices({ tree, libc, root }: SharedStorage, host: string): BackupServices {
  const values = new Map<string, string>();
  const identity = { id: crypto.randomUUID(), since: 0, host: "virt1" };
  return {
    backupJobs: new ClusterObjects(BACKUP_JOBS, { tree }),
    backupTargets: new ClusterObjects(BACKUP_TARGETS, { tree }),
    slots: new WorkSlots(tree, host),
    identity: () => Promise.resolve(identity),
    restic: { libc, cache: `${root}/restic-cache`, scratch: `${root}/restic-keys` },
    secrets: {
      service: {
        set: (name, _binding, value, _by, mode) =>
          Promise.resolve(void (mode?.isDryRun || values.set(name, value))),
        delete: (name, _force, mode) => Promise.resolve(void (mode?.isDryRun || values.delete(name))),
      },
      stored: {
        refresh: () => Promise.resolve(),
        reveal(choose) {
          const item = choose([...values.keys()].map((name) => ({ name, changed: 0, by: "", write: "" })));
          return Promise.resolve(item && { item, value: values.get(item.name) ?? "" });
        },
      },
    },
  };
}

export function vaultHost({ tree }: SharedStorage, hostUuid: string): VaultHost {
  const cluster = { member: () => undefined };
  return { hostUuid, cluster, tree, vaults: new ClusterObjects(VAULTS, { tree }) };
}
