// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../client/routes.ts";
import { PREVIOUS_VERSION } from "../../model/cluster/previous_release.ts";
import { diskRef, formatAt } from "../../model/storage/disk_ref.ts";
import { allDisks } from "../../model/vm.ts";
import { type Dependency, namesOf } from "../../setup/uninstall/dependency.ts";
import { CONCURRENCY, type HostSurvey } from "../../setup/uninstall/host_survey.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";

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
    kind: "warning",
    what: "VMs with TPM state in backups on /vms",
    effect: "Only virtxd can decrypt that state.",
    todo: "Keep what `virtx backup download` gives you.",
    find: vmsWithSealedBackups,
  },
  {
    matters: PREVIOUS_VERSION,
    capabilities: ["sealed_backups"],
    kind: "warning",
    what: "VMs with TPM state in backups on /vms",
    effect: "That version cannot decrypt it, and restores or uploads these backups without it.",
    todo: "Back these VMs up again after the downgrade.",
    find: vmsWithSealedBackups,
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
];

function vaults(host: HostSurvey): Promise<readonly string[]> {
  return host.ifSecured("GET /vaults", namesOf);
}

function vmsWithSealedBackups(host: HostSurvey): Promise<readonly string[]> {
  return host.ifSecured("GET /backups", ({ items }) =>
    items
      .filter(({ tpm_encrypted }) => tpm_encrypted)
      .map(({ vmdef }) => vmdef.name));
}

/** The VMs that can have bitmaps or backup snapshots. Those of deleted backups may be left, so all count. */
async function trackableVms(host: HostSurvey): Promise<readonly { uuid: string; name: string }[]> {
  return (await host.definitions())
    .filter(({ def }) =>
      allDisks(def).some(({ path }) => formatAt(path) === "qcow2" || diskRef(path).kind === "rbd")
    )
    .map(({ uuid, def }) => ({ uuid, name: def.name }));
}
