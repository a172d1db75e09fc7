// SPDX-License-Identifier: GPL-2.0-or-later
/** What of the core stands in the way of plain libvirt. */
import { OFF } from "../../model/cluster/desired_state.ts";
import { startRuleOf } from "../../model/definition/start_order.ts";
import { HostState } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { LibvirtFiles } from "../../pki/libvirt_files.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { releaseStorage } from "../cluster_mark.ts";
import { closeFirewalld } from "../firewalld.ts";
import { closeCluster, removeFiles } from "../host_removal.ts";
import { removeLeases } from "../lease_setup.ts";
import { readCredentials } from "../own_credentials.ts";
import { holdsLeases } from "../sanlock_daemon.ts";
import { SANLOCK_DROP_IN } from "../sanlock_units.ts";
import { SERF_FILES } from "../serf_settings.ts";
import { isSingleHost } from "../service_unit.ts";
import type { SetupTools } from "../setup_tools.ts";
import { Systemd } from "../systemd.ts";
import { type Dependency, namesOf } from "./dependency.ts";
import type { HostSurvey } from "./host_survey.ts";
import { unfinishedStreams } from "./unfinished_streams.ts";

export const CORE_FOR_LIBVIRT: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "Running operations",
    effect: "Nothing would finish them, or clean up after them.",
    todo: "Wait for them, or cancel them: `virtx operation list`.",
    find: async (host) =>
      (await host.runningOperations()).map(({ op, vmname }) => `${op} ${vmname ?? ""}`.trim()),
  },
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "VMs whose live restore or import has not finished",
    effect: "Their disks still read from the backup or the original, and are lost with it.",
    todo: "Let the copy finish: `virtx operation list`.",
    find: unfinishedStreams,
  },
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "VMs with disks in an LVM pool",
    effect: "Nothing activates the volumes.",
    todo: "Move the disks to a file pool with `virtx vm move-disk`.",
    find: (host) => host.vmsWithDisk(({ path }) => diskRef(path).kind === "lvm"),
  },
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "VMs with passthrough",
    effect: "They cannot start, because their definition has only a placeholder for each device.",
    todo: "Remove the mappings with `virtx vm update --map none`, and add the devices with virsh later.",
    find: (host) => host.vmsWhere(({ def }) => def.mappings?.length),
  },
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "Running guests with leases",
    effect: "sanlock kills them when the host leaves the lockspace.",
    todo: "Stop them with `virtx vm stop`.",
    find: (host) => host.vmsWhere(({ guard, runstate }) => guard === "lease" && !OFF.includes(runstate)),
  },
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "The only copy of the cluster's CA",
    effect: "The secrets are lost with it, such as the passwords of off-site backups.",
    todo: "Save it with `virtx cluster backup FILE`.",
    find: async (host) => await hasOnlyCa(host) ? [host.self.name] : [],
  },
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "A host without systemd",
    effect: "This command cannot stop virtxd there.",
    todo: "Run `virtx backup untrack` on its VMs, and stop virtxd and Serf yourself.",
    find: async (host) => await Systemd.find() ? [] : [host.self.name],
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "Other hosts that stay in the cluster",
    effect: "They still list this host's VMs, and no lease keeps them from starting a second copy.",
    todo: "Do not take these VMs over there. To keep the cluster, migrate them and use `virtxd leave`.",
    find: (host) => {
      const staying = host.vms.length > 0 ? host.others : [];
      return Promise.resolve(namesOf({ items: staying }, ({ cstate }) => cstate === HostState.active));
    },
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "VMs with RBD disks, or iSCSI disks with CHAP",
    effect: "libvirt forgets the key when it restarts.",
    todo: "Define a persistent libvirt secret for each disk. RBD disks can also move to a file pool.",
    find: async (host) => [
      ...await host.vmsWithDisk(({ path }) => diskRef(path).kind === "rbd"),
      ...await host.ifSecured(
        "GET /secrets",
        ({ items }) => host.ownVms(items.flatMap(({ chap, vms }) => chap ? vms : [])),
      ),
    ],
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "VMs with cloud-init",
    effect: "The guest gets no seed disk.",
    todo: "Create `/etc/cloud/cloud-init.disabled` in the guest, so that it keeps its configuration.",
    find: (host) =>
      host.vmsWhere(({ def }) =>
        Object.keys(def.cloud_init ?? {}).length > 0 || def.user_data || def.cloud_init_secret
      ),
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "VMs that start at boot",
    effect: "virtxd starts them, not libvirt. It also shuts the guests down with their host.",
    todo: "Run `virsh autostart` on each afterwards, and enable libvirt-guests.",
    find: (host) => host.vmsWhere(({ def }) => startRuleOf(def.custom).autostart),
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "VMs that a job has left stopped or paused",
    effect: "Nothing gives them back.",
    todo: "Start or resume them.",
    find: (host) => host.vmsWithProblem("guest_interrupted"),
  },
  {
    matters: "libvirt",
    kind: "warning",
    what: "The trash",
    effect: "Nothing empties it.",
    todo: "Restore what you need, and run `virtx trash empty --all`.",
    find: async (host) => namesOf(await host.get("GET /trash"), (entry) => entry.host === host.self.uuid),
  },
  {
    matters: "libvirt",
    kind: "trace",
    what: "Services, settings and keys",
    find: async (host) => [
      "virtxd's units",
      ...await isMember() ? ["Serf", "libvirt's TLS port"] : [],
      ...host.isSecured ? ["certificates and keys"] : [],
      ...await readIfAny(SANLOCK_DROP_IN) === undefined ? [] : ["sanlock"],
    ],
    removeStopped: removeServices,
  },
];

async function hasOnlyCa(host: HostSurvey): Promise<boolean> {
  if (!await host.holdsCa()) return false;
  const { holders, backup } = await host.get("GET /cluster/ca");
  return !backup?.current && holders.every(({ uuid, state }) => uuid === host.self.uuid || state !== "ready");
}

/** Whether virtxd has set Serf up. An administrator's own agent, and port of libvirt, stay. */
async function isMember(): Promise<boolean> {
  return await readIfAny(SERF_FILES.settings) !== undefined;
}

async function removeServices(tools: SetupTools): Promise<void> {
  // A guest may have been started since the check, or since an interruption.
  if (await holdsLeases()) {
    throw new VirtxError("conflict", "A guest holds a lease, and sanlock would kill it. Stop it first");
  }
  const credentials = await readCredentials();
  if (await isMember()) await closeCluster(tools);
  await removeLeases(tools);
  await closeFirewalld(tools);
  // Without the CA, the mark would only refuse the next `virtxd install --web`.
  if (credentials && await isSingleHost()) await releaseStorage(credentials.cluster);
  await removeFiles(tools, await new LibvirtFiles().paths());
}
