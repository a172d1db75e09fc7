// SPDX-License-Identifier: GPL-2.0-or-later
/** The values of libvirt's enumerations that virtxd uses, with the names of the C types. */

/** virErrorNumber */
export const ErrorCode = {
  internalError: 1,
  noSupport: 3,
  operationFailed: 9,
  systemError: 38,
  rpc: 39,
  noDomain: 42,
  operationUnsupported: 84,
  operationInvalid: 55,
  operationTimeout: 68,
  argumentUnsupported: 74,
  operationAborted: 78,
  noDomainMetadata: 80,
  agentUnresponsive: 86,
  cpuIncompatible: 91,
  invalidSchema: 92,
  agentUnsynced: 97,
  /** Since libvirt 11.2. */
  agentCommandTimeout: 112,
  /** Since libvirt 11.2. Before, it was `internalError`. */
  agentCommandFailed: 113,
} as const;

/** virErrorDomain: the part of libvirt that reports an error. */
export const ErrorDomain = { rpc: 7 } as const;

/** virDomainState */
export const DomainState = {
  none: 0,
  running: 1,
  blocked: 2,
  paused: 3,
  shutdown: 4,
  shutoff: 5,
  crashed: 6,
  pmsuspended: 7,
} as const;

/** virDomainPausedReason and virDomainRunningReason, for domains that are still starting or arriving. */
export const PausedReason = { user: 1, migration: 2, save: 3, watchdog: 6, startingUp: 11 } as const;
export const RunningReason = { postcopy: 10, postcopyFailed: 11 } as const;

/** virDomainShutoffReason */
export const ShutoffReason = {
  unknown: 0,
  shutdown: 1,
  destroyed: 2,
  crashed: 3,
  migrated: 4,
  saved: 5,
  failed: 6,
  fromSnapshot: 7,
} as const;

/** virDomainEventStartedDetailType */
export const StartedDetail = { booted: 0 } as const;

/** virDomainEventResumedDetailType */
export const ResumedDetail = { unpaused: 0 } as const;

/** virDomainEventStoppedDetailType */
export const StoppedDetail = { shutdown: 0, destroyed: 1, crashed: 2, saved: 4, failed: 5 } as const;

/**
 * virDomainControlState: while a job waits for QEMU the state is `occupied`, or `job` if that is part of a
 * long job.
 */
export const ControlState = { ok: 0, job: 1, occupied: 2, error: 3 } as const;

/** virDomainEventType: the kinds of lifecycle events */
export const LifecycleEvent = {
  defined: 0,
  undefined: 1,
  started: 2,
  suspended: 3,
  resumed: 4,
  stopped: 5,
  shutdown: 6,
  pmsuspended: 7,
  crashed: 8,
} as const;

/** virDomainEventID: the events that can be subscribed to */
export const EventId = {
  lifecycle: 0,
  reboot: 1,
  watchdog: 3,
  deviceRemoved: 15,
  /** Identifies the disk by its target (vda) instead of its path. */
  blockJob2: 16,
  deviceAdded: 19,
  migrationIteration: 20,
  jobCompleted: 21,
  metadataChange: 23,
} as const;

/** virConnectCloseReason */
export const CloseReason = { error: 0, eof: 1, keepalive: 2, client: 3 } as const;

/** virDomainMetadataType */
export const MetadataType = { description: 0, title: 1, element: 2 } as const;

/** virDomainModificationImpact */
export const Affect = { live: 1 << 0, config: 1 << 1 } as const;

/** virDomainInterfaceAddressesSource */
export const AddressSource = { dhcp: 0, arp: 2 } as const;

/** virDomainAuthorizedSSHKeysSetFlags */
export const SshKeysFlag = { append: 1 << 0, remove: 1 << 1 } as const;

/** VIR_DOMAIN_AGENT_RESPONSE_TIMEOUT_BLOCK, which is libvirt's default. */
export const AGENT_WAITS_FOREVER = -2;

/** virDomainGuestInfoTypes */
export const GuestInfoType = {
  users: 1 << 0,
  os: 1 << 1,
  hostname: 1 << 3,
  filesystem: 1 << 4,
  interfaces: 1 << 6,
} as const;

/** VIR_DOMAIN_BLOCK_RESIZE_BYTES */
export const RESIZE_IN_BYTES = 1 << 0;

/** virDomainXMLFlags */
export const XmlFlag = { secure: 1 << 0, inactive: 1 << 1, migratable: 1 << 3 } as const;

/** virDomainDefineFlags */
export const DefineFlag = { validate: 1 << 0 } as const;

/** virDomainUndefineFlagsValues */
export const UndefineFlag = {
  managedSave: 1 << 0,
  snapshotsMetadata: 1 << 1,
  nvram: 1 << 2,
  keepNvram: 1 << 3,
  checkpointsMetadata: 1 << 4,
  /** Since libvirt 8.9. */
  tpm: 1 << 5,
  keepTpm: 1 << 6,
} as const;

/** virDomainShutdownFlagValues */
export const ShutdownFlag = { acpiPowerButton: 1 << 0, guestAgent: 1 << 1 } as const;

/** virDomainBlockCopyFlags */
export const BlockCopyFlag = {
  shallow: 1 << 0,
  reuse: 1 << 1,
  transientJob: 1 << 2,
} as const;

/** VIR_DOMAIN_BLOCK_JOB_ABORT_PIVOT */
export const PIVOT = 1 << 1;

/** VIR_KEYCODE_SET_LINUX */
export const LINUX_KEYS = 0;

/** virDomainDestroyFlagsValues: with `graceful`, libvirt only sends SIGTERM to QEMU. */
export const DestroyFlag = { graceful: 1 << 0 } as const;

/** virDomainMigrateFlags */
export const MigrateFlag = {
  live: 1 << 0,
  peer2peer: 1 << 1,
  persistDestination: 1 << 3,
  undefineSource: 1 << 4,
  paused: 1 << 5,
  nonSharedDisk: 1 << 6,
  nonSharedIncremental: 1 << 7,
  offline: 1 << 10,
  abortOnError: 1 << 12,
  autoConverge: 1 << 13,
  postCopy: 1 << 15,
  tls: 1 << 16,
  parallel: 1 << 17,
  /** Since libvirt 8.5. */
  postCopyResume: 1 << 19,
} as const;

/** virDomainJobType: the state of a job */
export const JobType = { none: 0, bounded: 1, unbounded: 2, completed: 3, failed: 4, cancelled: 5 } as const;

/** virDomainJobOperation: the purpose of a job */
export const JobOperation = {
  unknown: 0,
  start: 1,
  save: 2,
  restore: 3,
  migrationOut: 5,
  backup: 9,
} as const;

/** virDomainGetJobStatsFlags: request the last completed job, and keep its data for later requests. */
export const JobStatsFlag = { completed: 1 << 0, keepCompleted: 1 << 1 } as const;

/** virCPUCompareResult: the host's processor in comparison with another one */
export const CpuCompareResult = { incompatible: 0, identical: 1, superset: 2 } as const;

/** virConnectCompareCPUFlags: report incompatibility as an error, which contains the reason. */
export const CompareCpuFlag = { failIncompatible: 1 << 0 } as const;

/** virSecretUsageType: what a secret is for */
export const SecretUsage = { volume: 1, ceph: 2, iscsi: 3 } as const;

/** virConnectListAllNetworksFlags */
export const NetworkListFlag = { active: 1 << 1 } as const;

/** virConnectListAllDomainsFlags */
export const ListFlag = {
  active: 1 << 0,
  persistent: 1 << 2,
  transient: 1 << 3,
  managedSave: 1 << 8,
  autostart: 1 << 10,
} as const;

/** virDomainStatsTypes */
export const StatsGroup = {
  state: 1 << 0,
  cpuTotal: 1 << 1,
  balloon: 1 << 2,
  interface: 1 << 4,
  block: 1 << 5,
} as const;

/**
 * virConnectGetAllDomainStatsFlags: only report figures that do not require waiting for a busy or hanging
 * QEMU.
 */
export const STATS_NOWAIT = 1 << 29;
/** virConnectGetAllDomainStatsFlags: only domains that have a QEMU. */
export const STATS_ACTIVE = 1 << 0;
/** virConnectGetAllDomainStatsFlags: also the images below those of the disks, and the targets of copies. */
export const STATS_BACKING = 1 << 30;

/** virTypedParameterType */
export const TypedParameterType = {
  int: 1,
  uint: 2,
  llong: 3,
  ullong: 4,
  double: 5,
  boolean: 6,
  string: 7,
} as const;

/** virStreamFlags */
export const StreamFlag = { nonblock: 1 << 0 } as const;

/** virStreamEventType */
export const StreamEvent = { readable: 1 << 0, error: 1 << 2, hangup: 1 << 3 } as const;

/**
 * virDomainConsoleFlags: `force` takes over the console from its current user, `safe` prevents others from
 * opening it.
 */
export const ConsoleFlag = { force: 1 << 0, safe: 1 << 1 } as const;
