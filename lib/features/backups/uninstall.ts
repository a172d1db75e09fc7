// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../client/routes.ts";
import { diskRef, formatAt } from "../../model/storage/disk_ref.ts";
import { allDisks } from "../../model/vm.ts";
import { type Dependency, namesOf } from "../../setup/uninstall/dependency.ts";
import { CONCURRENCY, type HostSurvey } from "../../setup/uninstall/host_survey.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { listBackups } from "./client/backup_lists.ts";

const UNTRACK = "DELETE /vms/{uuid}/backups/tracking";

export const BACKUPS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "VMs with scheduled backups",
    effect: "The backups would stop without notice, and a last one could add a dirty bitmap again.",
    todo: "Set up other backups. Then disable the jobs or exclude these VMs, and set `--backup-every none`.",
    async find(host) {
      const uncovered = new Set((await host.get("GET /backup-jobs")).uncovered.map(({ uuid }) => uuid));
      return namesOf({ items: host.vms }, ({ uuid }) => !uncovered.has(uuid));
    },
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "Vaults",
    effect: "Nothing is pulled to or from this host.",
    find: vaults,
  },
  {
    matters: "libvirt",
    kind: "trace",
    what: "Dirty bitmaps and RBD snapshots of backups",
    async find(host) {
      const vms = await trackableVms(host);
      await forEachConcurrently(
        CONCURRENCY,
        vms,
        async ({ uuid }) => void await host.cluster.dryRun(requestFor(UNTRACK, { uuid })),
      );
      return namesOf({ items: vms });
    },
    async remove(host) {
      await forEachConcurrently(
        CONCURRENCY,
        await trackableVms(host),
        async ({ uuid }) => void await host.cluster.call(UNTRACK, { uuid }),
      );
    },
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Vaults that choose their VMs",
    capabilities: ["vault_selection"],
    effect: "0.6.0 pulls all VMs.",
    find: (host) =>
      host.ifSecured(
        "GET /vaults",
        (list) =>
          namesOf(
            list,
            ({ source }) => source?.exclude?.length || Object.keys(source?.selector ?? {}).length,
          ),
      ),
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Backup jobs with drills",
    capabilities: ["job_drills"],
    effect: "0.6.0 runs only the drills that a VM has by `--backup-test`.",
    find: async (host) => namesOf(await host.get("GET /backup-jobs"), ({ testdays }) => testdays),
  },
  {
    matters: "0.5.0",
    kind: "obstacle",
    what: "Vaults",
    effect: "0.5.0 has none, so nothing is pulled, and its retention ignores their rules.",
    todo: "Do not downgrade a vault, or the host from which one pulls. Or delete the vault.",
    find: vaults,
  },
  {
    matters: "0.5.0",
    kind: "obstacle",
    what: "Protected backups",
    effect: "The retention of 0.5.0 deletes them.",
    todo: "Download them, and end their protection.",
    find: protectedBackups,
  },
  {
    matters: "0.5.0",
    kind: "warning",
    what: "Backup targets under Object Lock",
    effect: "0.5.0 does not extend the locks.",
    find: (host) =>
      host.ifSecured("GET /backup-targets", (list) => namesOf(list, ({ lockdays }) => lockdays)),
  },
  {
    matters: "0.5.0",
    kind: "warning",
    what: "VMs with `skip-backup` or `--fs-freeze no`",
    effect: "0.5.0 backs up all disks, and freezes the guest.",
    find: (host) =>
      host.vmsWhere(({ def }) => def.fs_freeze === false || allDisks(def).some((disk) => disk.skip_backup)),
  },
  {
    matters: "0.4.0",
    kind: "obstacle",
    what: "Backup jobs that name their VMs",
    effect: "0.4.0 backs up all VMs instead.",
    todo: "Give them a selector.",
    find: async (host) => namesOf(await host.get("GET /backup-jobs"), ({ only }) => only?.length),
  },
];

function vaults(host: HostSurvey): Promise<readonly string[]> {
  return host.ifSecured("GET /vaults", namesOf);
}

/** The VMs that can have bitmaps or backup snapshots. Those of deleted backups may be left, so all count. */
async function trackableVms(host: HostSurvey): Promise<readonly { uuid: string; name: string }[]> {
  return (await host.definitions())
    .filter(({ def }) =>
      allDisks(def).some(({ path }) => formatAt(path) === "qcow2" || diskRef(path).kind === "rbd")
    )
    .map(({ uuid, def }) => ({ uuid, name: def.name }));
}

async function protectedBackups({ cluster }: HostSurvey): Promise<readonly string[]> {
  const backups = await listBackups(cluster);
  return backups.filter((backup) => backup.protected).map(({ vmdef, name }) => `${vmdef.name} ${name}`);
}
