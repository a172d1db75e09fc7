// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The operations that users with a private scope may call, and how each answer is filtered. All others are
 * refused, so a new operation is safe until it is listed here.
 */
import type {
  BatchStatus,
  ClusterProblemList,
  Drain,
  FirewallStatus,
  HaStatus,
  HostFigures,
  Image,
  ImageList,
  OperationList,
  Pool,
  PoolAnswer,
  PoolList,
  PortForward,
  TrackedOperation,
  VmBottlenecks,
} from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { unknownOperation } from "../../model/error_texts.ts";
import type { Disk } from "../../model/vm.ts";
import type { TeamView } from "./team_view.ts";

/** Whatever the rule, messages that name other VMs are replaced. */
export interface PrivacyRule {
  /** The VM in the path must be the user's. Any other does not exist. */
  readonly needsOwnVm?: true;
  /** The handler filters by the principal. Other hosts do not know its scope, so they must not answer. */
  readonly isFilteredByHandler?: true;
  /** Filters a successful answer in JSON. @throws VirtxError not_found */
  readonly json?: (answer: never, view: TeamView) => unknown;
  /** Filters a successful answer in plain text. */
  readonly text?: (answer: string, view: TeamView) => string;
}

/** They are about the VM in their path. */
const OWN_VM = `
  VmGet VmUpdate VmDelete VmModernize VmRunstateGet VmBoot VmShutdown VmRestart VmPause VmResume VmReset
  VmInterrupt VmKeys VmRescan VmMigrate VmMigrateGet VmMigrateAbort VmPlacement VmSamples VmHistory
  VmGuestGet VmGuestPassword VmGuestKeys VmGuestTrim VmGuestTime VmMetrics
  VmConsole VmConsoleLog VmScreen VmScreenshot VmTunnel VmTunnelTarget
  VmSecureBootGet VmSecureBootEnroll VmTag VmUserDataGet
  VmDiskList VmSparsify SnapshotList SnapshotCreate SnapshotDelete SnapshotRevert SnapshotForget
  SnapshotUpdate SnapshotDefinition VmIsolationGet VmIsolate VmReconnect
  VmBackup BackupUntrack VmRestore VmFirewallGet HaVmGet HaEnable HaDisable`;

/** TokenGuard confines them to the user's VMs and data, and they answer with nothing else. */
const CONFINED = `
  VmCreate VmLaunch VmBatch BatchControl VmImportOva OvaGet OperationCancel TrashRestore TrashUndo
  UploadGet UploadPut UploadDelete UploadPrune ImageAdd ImageDelete StackLock StackLockRenew StackUnlock
  BackupVerify BackupExtents BackupTest BackupScreenshot BackupConfig BackupData BackupRestore
  PortForwardCreate PortForwardSet PortForwardDelete BackupDelete BackupFold
  ProblemMute ProblemUnmute`;

/** Their answers have no VMs, except in totals and messages. See also network_routes.ts. */
const WITHOUT_VMS = `
  Ready Whoami QuotaGet SessionBegin SessionLink DefaultsGet LaunchChoicesGet ScheduleRuns StackMemberList
  HostList HostGet HostSamples HostNetworks HostMappingList HostSettingsList HostStatusList HaHostGet PrometheusTargets
  HostHistory StorageHistory ClusterHistory PlacementRank ClusterCpu
  AccountGet AccountPassword AccountSeed AccountAuthenticator AccountRecoveryCodes AccountSessionEnd
  NetworkList NetworkGet FirewallList FirewallGet`;

/** Pages, streams and VMs of no host cannot be filtered afterwards. The document is the same for all. */
const BY_HANDLER = `
  VmList Events BackupList VmBackupList RemoteVmList KeptDiskList KeptDiskPair OpenApi
  ClusterSnapshotList Search TrashList`;

const FILTERS: Readonly<Record<string, NonNullable<PrivacyRule["json"]>>> = {
  HostDomains: itemsBy("uuid"),
  HostAddresses: itemsBy("uuid"),
  ImageDependents: itemsBy("uuid"),
  BackupLatest: itemsBy("vm"),
  NetworkAddresses: itemsBy("vm"),
  NetworkUsers: itemsBy("vm"),
  FirewallUsers: itemsBy("vm"),
  PortForwardList: itemsBy("vm"),
  PortForwardGet(forward: PortForward, view) {
    if (view.hasVm(forward.vm)) return forward;
    throw new VirtxError("not_found", msg`There is no port forward "${forward.name}"`);
  },
  OperationGet(operation: TrackedOperation, view) {
    if (view.hasOperation(operation)) return operation;
    throw unknownOperation(operation.id);
  },
  BatchGet(batch: BatchStatus, view) {
    if (view.hasOperation(batch)) return batch;
    throw unknownOperation(batch.id);
  },
  OperationList: (list: OperationList, view) => ({
    ...list,
    items: list.items.filter((operation) => view.hasOperation(operation)),
  }),
  ProblemList: ({ items }: ClusterProblemList, view) => ({
    items: items.filter(({ subject }) => subject.kind === "vm" && view.hasVm(subject.uuid))
      .map(({ objects: _, muted, ...problem }) => ({
        ...problem,
        // An administrator's note may name other teams.
        ...muted && { muted: view.isUser(muted.by) ? muted : { ...muted, by: "", note: "" } },
      })),
  }),
  HostFigures: (figures: HostFigures, view) => ({
    ...figures,
    items: figures.items.filter(({ uuid }) => view.hasVm(uuid)),
    vms: figures.vms?.filter(({ uuid }) => view.hasVm(uuid)),
  }),
  HostDrainGet: (drain: Drain, view) => ({
    ...drain,
    problem: "",
    guests: [],
    vms: drain.vms.filter(({ vm }) => view.hasVm(vm)),
  }),
  HaStatus: (status: HaStatus, view) => ({
    ...status,
    vms: status.vms.filter(({ uuid }) => view.hasVm(uuid)),
  }),
  FirewallStatusGet: (status: FirewallStatus, view) => ({
    ...status,
    nics: status.nics.filter(({ vm }) => view.hasVm(vm)),
  }),
  ImageList: ({ items }: ImageList, view) => ({ items: items.map((image) => withoutSourceVm(image, view)) }),
  StorageList(list: PoolList, view) {
    const shown = (pools: readonly Pool[] = []): readonly Pool[] =>
      pools.map((pool) => ownPart(pool, view)).filter(isPoolOrOwnLun);
    return {
      ...list,
      items: shown(list.items),
      luns: shown(list.luns),
      lvm: shown(list.lvm),
      network: shown(list.network),
      paused: list.paused.filter(({ vm }) => view.hasVm(vm)),
    };
  },
  StorageGet(answer: PoolAnswer, view) {
    const pool = ownPart(answer, view);
    if (isPoolOrOwnLun(pool)) return pool;
    throw new VirtxError("no_such_pool", msg`Cannot get pool ${pool.uuid}: no host has it`);
  },
};

/** By operation ID. */
export const PRIVACY_RULES: ReadonlyMap<string, PrivacyRule> = new Map<string, PrivacyRule>([
  ...each(OWN_VM, { needsOwnVm: true }),
  ...each(CONFINED, {}),
  ...each(WITHOUT_VMS, {}),
  ...each(BY_HANDLER, { isFilteredByHandler: true }),
  ...Object.entries(FILTERS).map(([id, json]) => [id, { json }] as const),
  ["Metrics", { text: ownSeries }],
  ["VmBottlenecks", { needsOwnVm: true, json: withOwnNeighbours }],
  // The names of a guest's files must not be taken for messages.
  ...each("BackupFileList BackupFileGet", { isFilteredByHandler: true }),
  ...each("SnapshotFileList SnapshotFileGet", { needsOwnVm: true, isFilteredByHandler: true }),
]);

function each(ids: string, rule: PrivacyRule): readonly (readonly [string, PrivacyRule])[] {
  return ids.trim().split(/\s+/).map((id) => [id, rule]);
}

/** Keeps the items of a list that have the UUID of one of the user's VMs in this field. */
function itemsBy<Field extends string>(field: Field) {
  return (list: { readonly items: readonly Record<Field, string>[] }, view: TeamView): unknown => ({
    ...list,
    items: list.items.filter((item) => view.hasVm(item[field])),
  });
}

function withOwnNeighbours(answer: VmBottlenecks, view: TeamView): VmBottlenecks {
  return { ...answer, neighbours: answer.neighbours.filter(({ uuid }) => view.hasVm(uuid)) };
}

function ownPart<P extends Pool>(pool: P, view: TeamView): P {
  return {
    ...pool,
    vms: pool.vms.filter((vm) => view.hasVm(vm)),
    volumes: pool.volumes?.filter(({ vm }) => view.hasVm(vm)),
  };
}

/** A LUN is one VM's disk. */
function isPoolOrOwnLun({ kind, vms }: Pool): boolean {
  return kind !== "lun" || vms.length > 0;
}

/** A template is for everybody, but records the VM that it was made from. */
function withoutSourceVm(image: Image, view: TeamView): Image {
  const { name, vmdef } = image;
  if (vmdef === undefined) return image;
  const renamed = (disk: Disk, at: number): Disk =>
    disk.image
      ? { ...disk, origin: undefined, path: disk.path.replace(/[^/]*?(\.\w+)?$/, `${name}-${at}$1`) }
      : disk;
  return {
    ...image,
    origin: "a VM",
    vmdef: {
      ...vmdef,
      name,
      custom: vmdef.custom.filter((tag) => !view.isOthersTag(tag)),
      osdisk: renamed(vmdef.osdisk, 0),
      disks: vmdef.disks.map((disk, at) => renamed(disk, at + 1)),
      nets: vmdef.nets.map((net) => ({ ...net, mac: "", ip: undefined, extra_ips: undefined })),
    },
  };
}

/** The series of the user's VMs in Prometheus' text format, with the comments of their families. */
function ownSeries(metrics: string, view: TeamView): string {
  const lines = metrics.split("\n").filter((line) =>
    /^# \w+ virtxd_vm_/.test(line) || view.hasVm(/^virtxd_vm_\w+\{uuid="([^"]+)"/.exec(line)?.[1])
  );
  return lines.map((line) => `${line}\n`).join("");
}
