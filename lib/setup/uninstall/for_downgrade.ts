// SPDX-License-Identifier: GPL-2.0-or-later
/** What of the core stands in the way of an earlier release. */
import { DEFAULT_CONFIG_PATH } from "../../daemon/settings.ts";
import type { TokenScope } from "../../model/api.gen.ts";
import { type DefectId, ENGINE_DEFECTS, hasDefect } from "../../model/engine_defects.ts";
import { DiskBus } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { STATE_DIRECTORY } from "../../model/paths.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { allDisks } from "../../model/vm.ts";
import { versionNumber } from "../../model/version_number.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { hasOwnGuestsUnit, removeGuestsUnit } from "../guests_unit.ts";
import { valuesOf } from "../key_value_files.ts";
import { type Dependency, type Finder, namesOf } from "./dependency.ts";
import type { HostSurvey } from "./host_survey.ts";
import { unfinishedStreams } from "./unfinished_streams.ts";

export const CORE_FOR_DOWNGRADE: readonly Dependency[] = [
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Engine defects that can hang or crash a guest",
    effect: "0.6.0 does not avoid them. A distribution may have backported the fix.",
    todo: "Upgrade QEMU first, or stay on this version.",
    find: defects("qemu_ata_trim_deadlock", "qemu_stream_query"),
  },
  {
    matters: "0.6.0",
    kind: "obstacle",
    what: "VMs whose live restore or import has not finished",
    effect: "The guest has no disk statistics, and cannot be backed up until it is restarted.",
    todo: "Let the copy finish: `virtx operation list`.",
    find: unfinishedStreams,
  },
  {
    matters: "0.6.0",
    kind: "obstacle",
    what: "VMs that a job has left stopped or paused",
    effect: "0.6.0 does not give them back.",
    todo: "Resolve each problem `guest_interrupted`.",
    find: (host) => host.vmsWithProblem("guest_interrupted"),
  },
  {
    matters: "0.6.0",
    kind: "obstacle",
    what: "Settings that 0.6.0 does not know",
    effect: "It does not start with them.",
    todo: "Remove them from `virtxd.toml`.",
    find: settings("guest-shutdown-timeout"),
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "VMs that this host cannot start",
    capabilities: ["host_offer"],
    effect: "0.6.0 does not check virtual hardware, so placement and HA may choose a host that lacks it.",
    find: (host) => host.vmsWithProblem("vm_unstartable"),
  },
  {
    matters: "0.6.0",
    kind: "trace",
    what: "The unit that shuts the guests down with their host",
    find: async () => await hasOwnGuestsUnit() ? ["virtxd-guests.service"] : [],
    removeStopped: async (tools) => {
      if (await removeGuestsUnit(tools)) tools.report.step("removed", "virtxd-guests.service");
    },
  },
  {
    matters: "0.5.0",
    kind: "warning",
    what: "Engine defects that lose writes",
    effect: "0.5.0 does not avoid them. `virtxd doctor` tests whether this QEMU has the first one.",
    todo: "Upgrade QEMU and libvirt first, or stay on a later version.",
    find: defects("qemu_mirror_start", "libvirt_shared_bitmaps"),
  },
  {
    matters: "0.5.0",
    kind: "obstacle",
    what: "Pools for backups only",
    effect: "0.5.0 creates VMs there, although such a pool may lack the locks that protect their disks.",
    todo: "Unmount each, and run `virtx storage forget`.",
    find: async (host) =>
      (await host.get("GET /storage")).items.filter((pool) => pool.backups_only).map(({ path }) => path),
  },
  {
    matters: "0.5.0",
    kind: "warning",
    what: "Cordoned hosts",
    effect: "0.5.0 ignores cordons.",
    todo: "Drain them instead.",
    find: async (host) =>
      namesOf(await host.get("GET /placement/status"), ({ state }) => state === "cordoned"),
  },
  {
    matters: "0.5.0",
    kind: "warning",
    what: "VMs with threads per core, or with IDE disks",
    effect: "0.5.0 cannot restore them.",
    todo: "Restore them through an upgraded host.",
    find: (host) =>
      host.vmsWhere(({ def }) =>
        def.cpudef.threads > 1 || allDisks(def).some(({ bus }) => bus === DiskBus.ide)
      ),
  },
  {
    matters: "0.4.0",
    kind: "obstacle",
    what: "VMs with a disk that has `keep`",
    effect: "0.4.0 deletes it with its VM.",
    todo: "Detach these disks.",
    find: (host) => host.vmsWithDisk(({ keep }) => keep),
  },
  {
    matters: "0.4.0",
    kind: "obstacle",
    what: "Tokens and SSO groups with grants",
    effect: "0.4.0 rejects them, and erases them as a CA holder.",
    todo: "Set their scopes again without `--net`, `--firewall` and `--file-restore`.",
    find: (host) => scoped(host, (scope) => scope.networks || scope.firewalls || scope.file_restore),
  },
  {
    matters: "0.3.0",
    kind: "obstacle",
    what: "Private tokens and SSO groups, while this host holds the CA",
    effect: "0.3.0 erases them.",
    todo: "Hand the CA to upgraded hosts with `virtx ca set`, which rotates it, or delete them.",
    find: async (host) => await host.holdsCa() ? await scoped(host, (scope) => scope.private) : [],
  },
  {
    matters: "0.3.0",
    kind: "warning",
    what: "VMs with deletion protection",
    effect: "0.3.0 ignores it.",
    todo: "Move them to an upgraded host.",
    find: (host) => host.vmsWhere(({ def }) => def.deletion_protection),
  },
  {
    matters: "0.2.0",
    kind: "obstacle",
    what: "Several CA holders",
    effect: "0.2.0 knows only one.",
    todo: "Choose one with `virtx ca set`, and let the rotation finish.",
    find: (host) =>
      host.ifSecured(
        "GET /cluster/ca",
        ({ holders }) => holders.length > 1 ? namesOf({ items: holders }) : [],
      ),
  },
  {
    matters: "0.2.0",
    kind: "warning",
    what: "VMs with RBD disks",
    effect: "libvirt still has the key, and could start a VM without evicting its earlier guests.",
    todo: "Reboot after the downgrade.",
    find: (host) => host.vmsWithDisk(({ path }) => diskRef(path).kind === "rbd"),
  },
  {
    matters: "0.2.0",
    kind: "warning",
    what: "Overlays with subclusters, and the tag of CA holders",
    effect: "0.2.0 does not notice such overlays when they are abandoned, and does not clear that tag.",
    todo: "Set `subclusters = false` on the other hosts. After the downgrade, run `serf tags -delete ca`.",
  },
  {
    matters: "0.1.0",
    kind: "obstacle",
    what: "VMs with leases",
    effect: "0.1.0 does not join the lockspace.",
    todo: "Run virtxd with `--leases off`, and restart each VM. Remove `migrate_tls_force` from `qemu.conf`.",
    find: (host) => host.vmsWhere(({ guard }) => guard === "lease"),
  },
  {
    matters: "0.1.0",
    kind: "warning",
    what: "The systemd unit",
    effect: "With a unit of 0.2.0 or later, systemd restarts 0.1.0 in a loop.",
    todo: "Add `Type=simple` and `WatchdogSec=0` under `[Service]` with `systemctl edit virtxd`.",
  },
  {
    matters: "0.1.0",
    kind: "warning",
    what: "State that 0.1.0 does not maintain",
    effect: "A later upgrade would quarantine the changes that 0.1.0 leaves unfinished, and its first " +
      "builds can answer `GET /operations` with 500.",
    todo: `While virtxd is stopped, delete \`${STATE_DIRECTORY}/seen-journal.json\` and ` +
      "`/run/virtxd/*.operations`.",
  },
];

/** Finds which of these defects upstream's releases of this host's engines have. */
function defects(...ids: readonly DefectId[]): Finder {
  return async ({ cluster, self }) => {
    const { qemu, libvirt } = await cluster.call("GET /hosts/{uuid}/facts", { uuid: self.uuid });
    if (!qemu || !libvirt) throw new VirtxError("unavailable", "libvirt does not name its versions");
    return ids.filter((id) =>
      hasDefect(id, versionNumber(ENGINE_DEFECTS[id].engine === "QEMU" ? qemu : libvirt))
    );
  };
}

/** Finds which of these keys the configuration file has. */
function settings(...keys: readonly string[]): Finder {
  return async () => {
    const text = await readIfAny(DEFAULT_CONFIG_PATH) ?? "";
    return keys.filter((key) => valuesOf(text, `["']?${key}["']?`).length > 0);
  };
}

/** The names of the tokens and SSO groups whose scope matches. */
async function scoped(host: HostSurvey, matches: (scope: TokenScope) => unknown): Promise<readonly string[]> {
  const hasSuchScope = ({ scope }: { readonly scope?: TokenScope | undefined }) => scope && matches(scope);
  const tokens = await host.ifSecured("GET /tokens", (list) => namesOf(list, hasSuchScope));
  const groups = await host.ifSecured(
    "GET /oidc",
    ({ groups = [] }) => namesOf({ items: groups }, hasSuchScope),
  )
    .catch((error) => {
      if (error instanceof VirtxError && error.kind === "not_found") return []; // SSO is not set up
      throw error;
    });
  return [...tokens, ...groups];
}
