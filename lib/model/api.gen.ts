// SPDX-License-Identifier: GPL-2.0-or-later
// deno-fmt-ignore-file
// @generated from the API's schemas, which document each field. Do not edit or merge by hand:
// UPDATE_GOLDEN=1 deno test --allow-all --no-check tests/unit/api/openapi_test.ts
import type { Vmdef } from "./vm.ts";

export interface AccountSession { readonly id: string; readonly began: number; readonly expires: number; readonly host: string; readonly address: string; readonly client: string; readonly wrong_codes?: number | undefined; readonly current: boolean }
export interface AddressSet { readonly name: string; readonly addresses: readonly string[] }
export interface AddressSetListAnswer { readonly items: readonly AddressSet[] }
export interface AddressSetObjectListAnswer { readonly items: readonly AddressSetObjectListAnswerItem[] }
export interface AddressSetObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface AddressSetOptions { readonly addresses?: readonly string[] | undefined }
export interface AllowedDevices { readonly items: readonly string[] }
export interface AuditCopy { readonly id: string; readonly host: string; readonly name: string; readonly latest: boolean }
export interface AuditCopyList { readonly items: readonly AuditCopy[] }
export interface AuditEntry { readonly n: number; readonly time: number; readonly request: string; readonly who?: string | undefined; readonly from?: string | undefined; readonly origin?: string | undefined; readonly operation?: string | undefined; readonly target?: string | undefined; readonly tracked?: string | undefined; readonly status?: number | undefined; readonly note?: string | undefined; readonly name?: string | undefined; readonly vm?: string | undefined; readonly action?: string | undefined; readonly warning?: string | undefined; readonly parameters?: Readonly<Record<string, unknown>> | undefined; readonly before?: Readonly<Record<string, unknown>> | undefined; readonly after?: Readonly<Record<string, unknown>> | undefined; readonly previous: string }
export interface AuditList { readonly host: string; readonly items: readonly AuditEntry[]; readonly flaw?: string | undefined }
export interface AuthenticatorChange { readonly password: string; readonly passcode: string; readonly seed: string; readonly new_passcode: string }
export interface Backup { readonly vm: string; readonly name: string; readonly pool: string; readonly taken: number; readonly consistency: Consistency; readonly scheduled: boolean; readonly job?: string | undefined; readonly charged?: BackupCharged | undefined; readonly vmdef: Vmdef; readonly disks: readonly BackupDisk[]; readonly partial?: boolean | undefined; readonly omitted_files?: readonly OmittedFile[] | undefined; readonly flaw: string; readonly doubt?: string | undefined; readonly checksums?: boolean | undefined; readonly verified?: number | undefined; readonly includes?: readonly string[] | undefined; readonly tpm_encrypted?: boolean | undefined; readonly test?: BackupTest | undefined; readonly protected?: boolean | undefined; readonly description?: string | undefined; readonly pulled?: BackupPulled | undefined; readonly origin?: string | undefined }
export interface BackupAdoption { readonly adopted: number }
export interface BackupAdoptionOptions { readonly writer?: string | undefined; readonly vm?: string | undefined }
export interface BackupCharged { readonly host: string }
export interface BackupDisk { readonly path: string; readonly id?: string | undefined; readonly bytes: number; readonly physical: number; readonly parent: string; readonly why: string; readonly flaw?: string | undefined }
export interface BackupFetchOptions { readonly target: string; readonly name: string; readonly pool?: string | undefined; readonly snapshot?: string | undefined; readonly asof?: number | undefined }
export interface BackupFiles { readonly items: readonly GuestFile[]; readonly filesystems: readonly BackupFilesystem[] }
export interface BackupFilesystem { readonly device: string; readonly type: string }
export interface BackupJob { readonly selector: BackupJobSelector; readonly exclude: readonly string[]; readonly schedule: string; readonly timezone: string; readonly keep: BackupJobKeep; readonly enabled: boolean; readonly only?: readonly string[] | undefined; readonly pool: string; readonly bandwidth: number; readonly parallel: number; readonly maxhosts: number; readonly target: string; readonly allowstall?: boolean | undefined; readonly compress?: boolean | undefined; readonly fullevery?: number | undefined; readonly testdays?: number | undefined; readonly name: string; readonly since: number; readonly requested: number; readonly vms: number; readonly next: number }
export interface BackupJobKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface BackupJobList { readonly items: readonly BackupJob[]; readonly uncovered: readonly BackupJobListUncoveredItem[]; readonly skipped?: readonly BackupJobListSkippedItem[] | undefined }
export interface BackupJobListSkippedItem { readonly uuid: string; readonly name: string; readonly disks: readonly string[] }
export interface BackupJobListUncoveredItem { readonly uuid: string; readonly name: string }
export interface BackupJobObjectListAnswer { readonly items: readonly BackupJobObjectListAnswerItem[] }
export interface BackupJobObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface BackupJobOptions { readonly selector?: BackupJobOptionsSelector | undefined; readonly exclude?: readonly string[] | undefined; readonly schedule?: string | undefined; readonly timezone?: string | undefined; readonly keep?: BackupJobOptionsKeep | undefined; readonly enabled?: boolean | undefined; readonly only?: readonly string[] | undefined; readonly pool?: string | undefined; readonly bandwidth?: number | undefined; readonly parallel?: number | undefined; readonly maxhosts?: number | undefined; readonly target?: string | undefined; readonly allowstall?: boolean | undefined; readonly compress?: boolean | undefined; readonly fullevery?: number | undefined; readonly testdays?: number | undefined }
export interface BackupJobOptionsKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface BackupJobOptionsSelector { readonly name?: string | undefined; readonly host?: string | undefined; readonly runstate?: Runstate | undefined; readonly lastrunstate?: Runstate | undefined; readonly vlanid?: number | undefined; readonly custom?: BackupJobOptionsSelectorCustom | undefined }
export interface BackupJobOptionsSelectorCustom { readonly name: string; readonly value: string }
export interface BackupJobProgress { readonly requested: number; readonly items: readonly BackupJobVm[] }
export interface BackupJobSelector { readonly name?: string | undefined; readonly host?: string | undefined; readonly runstate?: Runstate | undefined; readonly lastrunstate?: Runstate | undefined; readonly vlanid?: number | undefined; readonly custom?: BackupJobSelectorCustom | undefined }
export interface BackupJobSelectorCustom { readonly name: string; readonly value: string }
export interface BackupJobVm { readonly vm: string; readonly name: string; readonly state: "waiting" | "running" | "completed" | "unchanged" | "skipped" | "failed" | "unknown"; readonly backup: string; readonly reason: string; readonly reason_fields?: MessageFields | undefined }
export interface BackupLabels { readonly protected?: boolean | undefined; readonly description?: string | undefined }
export interface BackupList { readonly items: readonly Backup[]; readonly missing?: readonly string[] | undefined; readonly next?: string | undefined }
export interface BackupOptions { readonly pool?: string | undefined; readonly allowstall?: boolean | undefined; readonly full?: boolean | undefined; readonly incremental?: boolean | undefined; readonly compress?: boolean | undefined; readonly exclude?: readonly string[] | undefined; readonly deadline?: number | undefined }
export interface BackupPulled { readonly source: string; readonly arrived: number }
export interface BackupRestoreOptions { readonly backup: string; readonly disks?: readonly string[] | undefined; readonly exclude?: readonly string[] | undefined; readonly salvage?: boolean | undefined; readonly pool?: string | undefined; readonly live?: boolean | undefined; readonly bandwidth?: number | undefined; readonly isolated?: boolean | undefined; readonly original_off?: boolean | undefined; readonly plan?: string | undefined; readonly name?: string | undefined; readonly host?: string | undefined; readonly nets?: readonly Net[] | undefined; readonly custom?: readonly CustomField[] | undefined; readonly hardware?: RestoredHardware | undefined; readonly start?: boolean | undefined }
export interface BackupTarget { readonly keep: BackupTargetKeep; readonly timezone: string; readonly bandwidth: number; readonly appendonly: boolean; readonly verifydays: number; readonly lockdays?: number | undefined; readonly name: string; readonly url: string; readonly id: string; readonly checked: number; readonly lockeduntil?: number | undefined; readonly problem: string; readonly problem_fields?: MessageFields | undefined }
export interface BackupTargetAdded { readonly created: boolean }
export interface BackupTargetCheckOptions { readonly all?: boolean | undefined; readonly prune?: boolean | undefined }
export interface BackupTargetChecked { readonly removed: number }
export interface BackupTargetKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface BackupTargetList { readonly items: readonly BackupTarget[] }
export interface BackupTargetObjectListAnswer { readonly items: readonly BackupTargetObjectListAnswerItem[] }
export interface BackupTargetObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface BackupTargetOptions { readonly login: BackupTargetOptionsLogin; readonly settings?: BackupTargetSettings | undefined; readonly asof?: number | undefined }
export interface BackupTargetOptionsLogin { readonly url: string; readonly password: string; readonly user?: string | undefined; readonly key?: string | undefined; readonly trust?: string | undefined; readonly region?: string | undefined }
export interface BackupTargetSettings { readonly keep?: BackupTargetSettingsKeep | undefined; readonly timezone?: string | undefined; readonly bandwidth?: number | undefined; readonly appendonly?: boolean | undefined; readonly verifydays?: number | undefined; readonly lockdays?: number | undefined }
export interface BackupTargetSettingsKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface BackupTest { readonly time: number; readonly passed: boolean; readonly seconds: number; readonly reason: string; readonly screenshot: boolean }
export interface BackupTestOptions { readonly host?: string | undefined; readonly deadline?: number | undefined }
export interface BackupTransfer { readonly snapshot: string; readonly bytes: number }
export interface BackupUploadOptions { readonly target: string; readonly name: string }
export interface BackupVerification { readonly verified: readonly string[]; readonly unchecked: readonly string[]; readonly unrestorable?: readonly UnrestorableBackup[] | undefined }
export interface Batch { readonly route: "POST /vms/{uuid}/runstate/boot" | "DELETE /vms/{uuid}/runstate/boot" | "POST /vms/{uuid}/runstate/restart" | "POST /vms/{uuid}/runstate/pause" | "DELETE /vms/{uuid}/runstate/pause" | "POST /vms/{uuid}/runstate/migrate" | "POST /vms/{uuid}/tags" | "POST /vms/{uuid}/snapshots" | "POST /vms/{uuid}/backups" | "POST /vms/{uuid}/isolation" | "POST /vms/{uuid}/runstate/reset" | "DELETE /vms/{uuid}" | "DELETE /vms/{uuid}/isolation" | "POST /vms/{uuid}/snapshots/revert" | "POST /vms/{uuid}/switchover" | "POST /replicas/{uuid}/promote"; readonly items: readonly BatchItem[]; readonly body?: Readonly<Record<string, unknown>> | undefined; readonly parallel?: number | undefined; readonly stoponerror?: boolean | undefined; readonly ordered?: boolean | undefined; readonly untiloff?: boolean | undefined; readonly retries?: number | undefined; readonly paused?: boolean | undefined; readonly resume?: boolean | undefined }
export interface BatchControl { readonly mode: "run" | "pause" | "stop" }
export interface BatchItem { readonly uuid: string; readonly body?: Readonly<Record<string, unknown>> | undefined; readonly route?: "POST /vms/{uuid}/runstate/boot" | "DELETE /vms/{uuid}/runstate/boot" | "POST /vms/{uuid}/runstate/restart" | "POST /vms/{uuid}/runstate/pause" | "DELETE /vms/{uuid}/runstate/pause" | "POST /vms/{uuid}/runstate/migrate" | "POST /vms/{uuid}/tags" | "POST /vms/{uuid}/snapshots" | "POST /vms/{uuid}/backups" | "POST /vms/{uuid}/isolation" | "POST /vms/{uuid}/runstate/reset" | "DELETE /vms/{uuid}" | "DELETE /vms/{uuid}/isolation" | "POST /vms/{uuid}/snapshots/revert" | "POST /vms/{uuid}/switchover" | "POST /replicas/{uuid}/promote" | undefined; readonly place?: "auto" | "best" | undefined; readonly host?: string | undefined; readonly stage?: number | undefined }
export interface BatchOutcome { readonly uuid: string; readonly index?: number | undefined; readonly state?: "waiting" | "running" | "stopping" | "completed" | "failed" | "skipped" | undefined; readonly operation?: string | undefined; readonly progress?: OperationProgress | undefined; readonly result?: unknown | undefined; readonly movedfrom?: string | undefined; readonly off?: boolean | undefined; readonly warning?: string | undefined; readonly warning_fields?: MessageFields | undefined; readonly effects?: readonly Effect[] | undefined; readonly error?: Problem | undefined }
export interface BatchResult { readonly items: readonly BatchOutcome[] }
export interface BatchStatus { readonly id: string; readonly by?: string | undefined; readonly state: "running" | "completed" | "failed" | "cancelled"; readonly error?: Problem | undefined; readonly waitsfor?: string | undefined; readonly cursor: string; readonly items: readonly BatchOutcome[] }
export interface BlockedConnections { readonly items: readonly BlockedConnectionsItem[]; readonly total: number; readonly unattributed: number; readonly missing: readonly BlockedConnectionsMissingItem[] }
export interface BlockedConnectionsItem { readonly protocol: string; readonly source: string; readonly destination: string; readonly port: number; readonly source_port: number; readonly vm: string; readonly reason: string; readonly vm_name: string; readonly host: string }
export interface BlockedConnectionsMissingItem { readonly name: string; readonly reason: string }
export interface Bottleneck { readonly kind: "iops_limit" | "throughput_limit" | "network_limit" | "cpu_limit" | "host_memory" | "cpu_wait" | "slow_disk" | "guest_memory" | "cpu_busy"; readonly message: string; readonly message_fields?: MessageFields | undefined; readonly path?: string | undefined; readonly mac?: string | undefined }
export interface BrokenLease { readonly holder?: LeaseHost | undefined }
export interface BusyNeighbour { readonly uuid: string; readonly name: string; readonly resource: "cpu" | "disk"; readonly value: number }
export interface CaBackup { readonly made: number; readonly current: boolean }
export interface CaCertificate { readonly certificate: string }
export interface CaHolder { readonly uuid: string; readonly name: string; readonly state: "ready" | "pending" | "down" }
export interface CaHolders { readonly auto?: boolean | undefined; readonly hosts?: readonly string[] | undefined }
export interface CaNextExpiry { readonly host: string; readonly expires: number }
export interface CaProblem { readonly code: "ca_unavailable" | "ca_single_holder" | "ca_expiring" | "cluster_backup_missing" | "cluster_backup_outdated"; readonly severity: "critical" | "warning" | "info"; readonly reason: string; readonly remedy: string }
export interface CaStatus { readonly mode: "auto" | "manual" | "unset"; readonly holders: readonly CaHolder[]; readonly expires: number; readonly nextexpiry: CaNextExpiry; readonly backup?: CaBackup | undefined; readonly problems: readonly CaProblem[] }
export interface CapacityPlan { readonly fits: boolean; readonly lost: readonly string[]; readonly vms: number; readonly unplaced: number; readonly homeless: readonly CapacityPlanHomeles[]; readonly load: number; readonly cases: number; readonly failing: number; readonly exhaustive: boolean; readonly unchecked: readonly string[] }
export interface CapacityPlanHomeles { readonly uuid: string; readonly name: string; readonly memory: number; readonly reason: string }
export interface CatalogueOptions { readonly url: string }
export interface CertificateRequest { readonly host: string; readonly names: readonly string[]; readonly addresses: readonly string[]; readonly tlsKey: string; readonly signingKey: string; readonly qemuKey: string; readonly proofs: CertificateRequestProofs }
export interface CertificateRequestProofs { readonly tls: string; readonly signing: string; readonly qemu: string }
export interface ChapBinding { readonly portal: string; readonly target?: string | undefined; readonly user: string }
export interface CloudInitSecret { readonly value: string }
export interface ClusterCpu { readonly model: string; readonly removed: readonly string[]; readonly extra: readonly string[]; readonly machines: readonly string[]; readonly hosts: readonly ClusterCpuHost[]; readonly skipped: readonly string[] }
export interface ClusterCpuHost { readonly name: string; readonly model: string; readonly machines: readonly string[] }
export interface ClusterHistory { readonly range: "hour" | "day" | "week" | "month" | "year"; readonly step: number; readonly ts: readonly number[]; readonly cpu: readonly (number | null)[]; readonly memory: readonly (number | null)[]; readonly memorytotal: readonly (number | null)[]; readonly running: readonly (number | null)[]; readonly vms: readonly (number | null)[]; readonly hosts: readonly (number | null)[] }
export interface ClusterObject { readonly spec?: Readonly<Record<string, unknown>> | undefined; readonly rejected?: Readonly<Record<string, unknown>> | undefined; readonly signer?: string | undefined; readonly hosts: readonly ClusterObjectHost[] }
export interface ClusterObjectHost { readonly problem: string; readonly host: string }
export interface ClusterProblem { readonly code: string; readonly title?: string | undefined; readonly severity: "critical" | "warning" | "info"; readonly subject: ClusterProblemSubject; readonly objects?: readonly string[] | undefined; readonly since: number; readonly reason: string; readonly reason_fields?: MessageFields | undefined; readonly remedy: string; readonly remedy_fields?: MessageFields | undefined; readonly id: string; readonly hosts: readonly ClusterProblemHost[]; readonly causes?: readonly ProblemCause[] | undefined; readonly muted?: ProblemMute | undefined; readonly remedies?: readonly Remedy[] | undefined }
export interface ClusterProblemHost { readonly uuid: string; readonly name: string }
export interface ClusterProblemList { readonly items: readonly ClusterProblem[] }
export interface ClusterProblemSubject { readonly kind: string; readonly name: string; readonly uuid?: string | undefined }
export interface ClusterSnapshot { readonly vm: string; readonly vmname: string; readonly name: string; readonly description: string; readonly taken: number; readonly consistency: Consistency; readonly current: boolean; readonly job?: string | undefined; readonly physical?: number | undefined; readonly growth?: number | undefined }
export interface ClusterSnapshotList { readonly items: readonly ClusterSnapshot[]; readonly missing: readonly UnlistedSnapshots[] }
export interface ClusterTestCheck { readonly check: "host" | "storage" | "network" | "fence" | "image" | "start" | "snapshot" | "backup" | "restore" | "migrate" | "cleanup"; readonly host: string; readonly target: string; readonly result: "passed" | "failed" | "skipped"; readonly ms: number; readonly detail: string; readonly remedy: string }
export interface ClusterTestOptions { readonly hosts?: readonly string[] | undefined; readonly pools?: readonly string[] | undefined; readonly parallel?: number | undefined; readonly cpu_model?: string | undefined }
export interface ClusterTestStatus { readonly running: boolean; readonly total: number; readonly items: readonly ClusterTestCheck[] }
export interface ClusterTestSummary { readonly id: string; readonly passed: number; readonly failed: number; readonly skipped: number }
export type Consistency = "off" | "memory" | "frozen" | "crash";
export interface CordonOptions { readonly reason?: string | undefined }
export interface CpuWaitSamples { readonly ts: readonly number[]; readonly cpuwait: readonly number[] }
export interface Cpuarch { readonly arch: string; readonly vendor: string }
export interface CustomField { readonly name: string; readonly value?: string | undefined }
export interface Death { readonly generation: number }
export interface Defaults { readonly presets: readonly DefaultsPreset[]; readonly catalogue: string; readonly offers?: readonly string[] | undefined }
export interface DefaultsPreset { readonly name: string; readonly flags: Readonly<Record<string, readonly string[]>> }
export interface DefinitionIssue { readonly field: string; readonly message: string; readonly message_fields?: MessageFields | undefined }
export interface DefinitionVerdict { readonly host: string; readonly name: string; readonly fits: boolean; readonly obstacles: readonly DefinitionIssue[]; readonly warnings: readonly DefinitionIssue[]; readonly effects?: readonly Effect[] | undefined; readonly losses?: readonly string[] | undefined; readonly steps?: readonly EditStep[] | undefined }
export interface DirectoryAdoption { readonly directory: string; readonly name?: string | undefined }
export type DiskBus = 0 | 1 | 2 | 3 | 4;
export type DiskDevice = 0 | 1 | 2;
export interface DiskLimits { readonly path: string; readonly target: string; readonly iops?: number | undefined; readonly readiops?: number | undefined; readonly writeiops?: number | undefined; readonly throughput?: number | undefined; readonly read?: number | undefined; readonly written?: number | undefined }
export type DiskManagement = 0 | 1;
export interface DiskMetrics { readonly path: string; readonly target: string; readonly readiops?: number | undefined; readonly writeiops?: number | undefined; readonly readlatency?: number | undefined; readonly writelatency?: number | undefined }
export interface DiskPair { readonly saved: string; readonly present: string }
export type DiskProvisioning = 0 | 1 | 2;
export interface DiskUsage { readonly path: string; readonly id?: string | undefined; readonly label?: string | undefined; readonly size: number; readonly physical: number; readonly snapshots: number }
export interface DiskUsageList { readonly items: readonly DiskUsage[] }
export interface Drain { readonly phase: "draining" | "drained" | "rebooting" | "resuming" | "resumed"; readonly options: DrainSettings; readonly by: string; readonly started: number; readonly ended: number; readonly bringback: boolean; readonly problem: string; readonly vms: readonly DrainVm[]; readonly guests: readonly string[]; readonly activity?: HostActivity | undefined }
export interface DrainOptions { readonly purpose?: "repair" | "upgrade" | undefined; readonly deadline?: number | undefined; readonly parallel?: number | undefined; readonly pertarget?: number | undefined; readonly bandwidth?: number | undefined; readonly connections?: number | undefined; readonly postcopy?: boolean | undefined; readonly shutdown?: boolean | undefined; readonly force?: boolean | undefined; readonly ignore_memory?: boolean | undefined; readonly copy_disks?: boolean | undefined; readonly reboot?: boolean | undefined }
export interface DrainSettings { readonly purpose?: "repair" | "upgrade" | undefined; readonly deadline?: number | undefined; readonly parallel?: number | undefined; readonly pertarget?: number | undefined; readonly bandwidth?: number | undefined; readonly connections?: number | undefined; readonly postcopy?: boolean | undefined; readonly shutdown?: boolean | undefined; readonly force?: boolean | undefined; readonly ignore_memory?: boolean | undefined; readonly copy_disks?: boolean | undefined; readonly reboot?: boolean | undefined }
export interface DrainVm { readonly vm: string; readonly name: string; readonly state: "waiting" | "migrating" | "stopping" | "relocating" | "starting" | "returning" | "moved" | "restarted" | "stopped" | "off" | "stayed" | "gone" | "back" | "away"; readonly host: string; readonly reason: string; readonly reason_fields?: MessageFields | undefined; readonly interrupted: boolean }
export interface EditStep { readonly field: string; readonly what: string; readonly when: "now" | "next"; readonly why?: string | undefined; readonly why_fields?: MessageFields | undefined }
export interface Effect { readonly change: string; readonly kind: string; readonly name: string; readonly holder?: string | undefined; readonly team?: string | undefined; readonly deleted?: boolean | undefined; readonly vms: readonly EffectVm[]; readonly vmcount: number }
export interface EffectVm { readonly name: string; readonly uuid?: string | undefined }
export interface EmptiedTrash { readonly emptied: readonly string[]; readonly left: readonly EmptiedTrashLeftItem[] }
export interface EmptiedTrashLeftItem { readonly id: string; readonly reason: string }
export interface Enrolled { readonly token: string; readonly expires: number; readonly recovery_codes: readonly string[] }
export interface Enrolment { readonly invitation: string; readonly password: string; readonly seed?: string | undefined; readonly passcode: string }
export interface EnrolmentOffer { readonly name: string; readonly seed: string; readonly uri: string; readonly keeps_second_factor?: boolean | undefined }
export interface EnrolmentRequest { readonly invitation: string }
export type ErrorCode = string;
export interface Extent { readonly offset: number; readonly length: number }
export interface Extents { readonly items: readonly Extent[]; readonly damaged?: readonly Extent[] | undefined; readonly next?: number | undefined }
export interface FailedPoolCheck { readonly ts: number; readonly refuses_disks: boolean; readonly hosts: readonly FailedPoolCheckHost[] }
export interface FailedPoolCheckHost { readonly host: string; readonly name: string; readonly problems: readonly string[] }
export interface FenceDeviceList { readonly items: readonly FenceDeviceListItem[] }
export interface FenceDeviceListItem { readonly host: string; readonly address: string; readonly user: string; readonly system: string; readonly fingerprint?: string | undefined; readonly authority?: string | undefined; readonly poweron: boolean; readonly last?: FenceOutcome | undefined }
export interface FenceDeviceOptions { readonly address: string; readonly user: string; readonly password: string; readonly system?: string | undefined; readonly fingerprint?: string | undefined; readonly authority?: string | undefined; readonly poweron?: boolean | undefined }
export interface FenceOutcome { readonly at: number; readonly action: string; readonly from: string; readonly problem?: string | undefined }
export interface FenceTest { readonly power: "on" | "off" | "changing" }
export interface FirewallExplanation { readonly paths: readonly FirewallExplanationPath[] }
export interface FirewallExplanationPath { readonly family: "ipv4" | "ipv6"; readonly source: string; readonly destination: string; readonly verdict: "drop" | "reject" | "allow" | "unknown"; readonly steps: readonly FirewallExplanationPathStep[] }
export interface FirewallExplanationPathStep { readonly stage: "out" | "route" | "in"; readonly verdict: "drop" | "reject" | "allow" | "unknown"; readonly group: string; readonly rule: string; readonly reason: string }
export interface FirewallGroup { readonly name: string; readonly rules: readonly FirewallGroupRule[]; readonly deny?: readonly FirewallGroupDenyItem[] | undefined; readonly tags: readonly string[]; readonly hidden_rules?: readonly FirewallGroupHiddenRule[] | undefined }
export interface FirewallGroupDenyItem { readonly direction: "in" | "out"; readonly protocol: "tcp" | "udp" | "icmp" | "any" | "ah" | "esp" | "gre" | "igmp" | "ipip" | "ospf" | "sctp" | "vrrp"; readonly ports?: readonly string[] | undefined; readonly remote?: string | undefined; readonly log?: boolean | undefined; readonly description?: string | undefined; readonly action: "drop" | "reject" }
export interface FirewallGroupHiddenRule { readonly direction: "in" | "out"; readonly protocol: "tcp" | "udp" | "icmp" | "any" | "ah" | "esp" | "gre" | "igmp" | "ipip" | "ospf" | "sctp" | "vrrp"; readonly ports?: readonly string[] | undefined; readonly log?: boolean | undefined; readonly action?: "drop" | "reject" | undefined }
export interface FirewallGroupRule { readonly direction: "in" | "out"; readonly protocol: "tcp" | "udp" | "icmp" | "any" | "ah" | "esp" | "gre" | "igmp" | "ipip" | "ospf" | "sctp" | "vrrp"; readonly ports?: readonly string[] | undefined; readonly remote?: string | undefined; readonly log?: boolean | undefined; readonly description?: string | undefined }
export interface FirewallListAnswer { readonly items: readonly FirewallGroup[] }
export interface FirewallObjectListAnswer { readonly items: readonly FirewallObjectListAnswerItem[] }
export interface FirewallObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface FirewallOptions { readonly rules?: readonly FirewallOptionsRule[] | undefined; readonly deny?: readonly FirewallOptionsDenyItem[] | undefined; readonly tags?: readonly string[] | undefined }
export interface FirewallOptionsDenyItem { readonly direction: "in" | "out"; readonly protocol: "tcp" | "udp" | "icmp" | "any" | "ah" | "esp" | "gre" | "igmp" | "ipip" | "ospf" | "sctp" | "vrrp"; readonly ports?: readonly string[] | undefined; readonly remote?: string | undefined; readonly log?: boolean | undefined; readonly description?: string | undefined; readonly action: "drop" | "reject" }
export interface FirewallOptionsRule { readonly direction: "in" | "out"; readonly protocol: "tcp" | "udp" | "icmp" | "any" | "ah" | "esp" | "gre" | "igmp" | "ipip" | "ospf" | "sctp" | "vrrp"; readonly ports?: readonly string[] | undefined; readonly remote?: string | undefined; readonly log?: boolean | undefined; readonly description?: string | undefined }
export interface FirewallStatus { readonly nics: readonly FirewallStatusNic[]; readonly rules: readonly FirewallStatusRule[]; readonly missing: readonly string[] }
export interface FirewallStatusNic { readonly vm: string; readonly name: string; readonly mac: string; readonly network: string; readonly bridge: string; readonly running: boolean; readonly state: "filtered" | "open" | "closed" | "unknown"; readonly groups: readonly FirewallStatusNicGroup[]; readonly problem: string; readonly problem_fields?: MessageFields | undefined }
export interface FirewallStatusNicGroup { readonly name: string; readonly origin: string }
export interface FirewallStatusRule { readonly group: string; readonly direction: "in" | "out"; readonly rule: string; readonly peer_hidden?: boolean | undefined; readonly description: string; readonly packets: number }
export type Firmware = 0 | 1;
export interface GuestAddresses { readonly items: readonly GuestAddressesItem[] }
export interface GuestAddressesItem { readonly uuid: string; readonly addresses: readonly string[] }
export interface GuestEnd { readonly cause: string; readonly why: string; readonly at: number; readonly restarts: boolean }
export interface GuestFile { readonly name: string; readonly type: "file" | "directory" | "link" | "other"; readonly bytes: number; readonly modified: number }
export interface GuestFileSystem { readonly mountpoint: string; readonly type: string; readonly total: number; readonly used: number; readonly disks?: readonly string[] | undefined }
export interface GuestInfo { readonly noagent?: string | undefined; readonly noagent_fields?: MessageFields | undefined; readonly hostname: string; readonly os: string; readonly kernel: string; readonly users: readonly string[]; readonly filesystems: readonly GuestFileSystem[]; readonly interfaces: readonly GuestInterface[]; readonly source: "agent" | "arp" | "dhcp" | "none" }
export interface GuestInterface { readonly name: string; readonly mac: string; readonly addresses: readonly string[] }
export interface GuestKeys { readonly user: string; readonly keys: readonly string[]; readonly remove?: boolean | undefined }
export interface GuestLimits { readonly vcpus: number; readonly cpu?: number | undefined; readonly pinned?: string | undefined; readonly memory: number; readonly disks: readonly DiskLimits[]; readonly nets: readonly NicLimits[] }
export interface GuestPassword { readonly user: string; readonly password: string }
export interface HaEvictOptions { readonly seconds?: number | undefined }
export interface HaEviction { readonly items: readonly HaEvictionItem[] }
export interface HaEvictionItem { readonly uuid: string; readonly name: string; readonly refusal: string }
export interface HaFailover { readonly seconds: number; readonly why: string; readonly hosts: readonly string[] }
export interface HaFreeze { readonly since: number; readonly until: number; readonly by: string; readonly reason: string }
export interface HaFreezeOptions { readonly seconds: number; readonly reason?: string | undefined }
export interface HaHost { readonly uuid: string; readonly name: string; readonly since: number; readonly why: string; readonly why_fields?: MessageFields | undefined; readonly next: string; readonly next_fields?: MessageFields | undefined; readonly nextin?: number | undefined; readonly state: string }
export interface HaPolicy { readonly class: "anywhere" | "home"; readonly priority: number; readonly order: number; readonly maxrestarts: number; readonly maxhostlosses: number; readonly nowatchdog: boolean }
export interface HaPolicyChange { readonly class?: "anywhere" | "home" | undefined; readonly priority?: number | undefined; readonly order?: number | undefined; readonly maxrestarts?: number | undefined; readonly maxhostlosses?: number | undefined; readonly nowatchdog?: boolean | undefined }
export interface HaStatus { readonly freeze?: HaFreeze | undefined; readonly noleases?: string | undefined; readonly objection?: string | undefined; readonly deadafter?: number | undefined; readonly failover?: readonly HaFailover[] | undefined; readonly hosts: readonly HaHost[]; readonly vms: readonly HaVm[] }
export interface HaVm { readonly uuid: string; readonly name: string; readonly since: number; readonly why: string; readonly why_fields?: MessageFields | undefined; readonly next: string; readonly next_fields?: MessageFields | undefined; readonly nextin?: number | undefined; readonly state: string; readonly host: string; readonly desired: "running" | "stopped"; readonly policy: HaPolicy; readonly restarted?: HaVmRestarted | undefined }
export interface HaVmRestarted { readonly at: number; readonly why: string }
export interface HandOverOptions { readonly vms: readonly string[] }
export interface HandOverPlan { readonly warnings: readonly string[] }
export interface Health { readonly status: "ok"; readonly version: string }
export interface Host { readonly uuid: string; readonly def: Hostdef; readonly cstate: HostState; readonly lockid: number; readonly resources: HostResources; readonly ts: number; readonly conditions: readonly HostCondition[]; readonly seen: number; readonly api: string; readonly storage?: string | undefined; readonly version?: string | undefined; readonly capabilities?: readonly string[] | undefined; readonly gone?: boolean | undefined; readonly signer?: boolean | undefined; readonly unsigned?: boolean | undefined; readonly runs?: "prototype" | undefined; readonly storageavailable?: number | undefined }
export interface HostActivity { readonly guests: number; readonly operations: number; readonly unknown?: string | undefined }
export interface HostCertificates { readonly certificate: string; readonly trusted: string; readonly qemu: HostCertificatesQemu }
export interface HostCertificatesQemu { readonly certificate: string; readonly trusted: string }
export interface HostCondition { readonly part: "serf" | "virtxd" | "libvirt" | "storage"; readonly reason: string; readonly since: number }
export interface HostCpudef { readonly model: string; readonly nodes: number; readonly sockets: number; readonly cores: number; readonly threads: number }
export interface HostDevice { readonly kind: "pci" | "usb" | "mdev"; readonly source: string; readonly id: string; readonly name: string; readonly driver?: string | undefined; readonly iommugroup?: number | undefined; readonly provides: readonly string[]; readonly problem?: string | undefined }
export interface HostDirectory { readonly directory: string; readonly pool: string; readonly vms: readonly string[] }
export interface HostDirectoryList { readonly items: readonly HostDirectory[] }
export interface HostDisk { readonly name: string; readonly model: string; readonly wwid: string; readonly size: number; readonly rotational: boolean; readonly uses: readonly string[] }
export interface HostDrainAnswer { readonly vms: readonly HostDrainAnswerVm[] }
export interface HostDrainAnswerVm { readonly vm: string; readonly name: string; readonly state: "waiting" | "migrating" | "stopping" | "relocating" | "starting" | "returning" | "moved" | "restarted" | "stopped" | "off" | "stayed" | "gone" | "back" | "away"; readonly host: string; readonly reason: string; readonly reason_fields?: MessageFields | undefined; readonly interrupted: boolean }
export interface HostFacts { readonly address?: string | undefined; readonly uptime?: number | undefined; readonly kernel?: string | undefined; readonly libvirt?: string | undefined; readonly qemu?: string | undefined; readonly nics?: readonly HostNic[] | undefined; readonly disks?: readonly HostDisk[] | undefined; readonly devices?: readonly HostDevice[] | undefined; readonly outdated?: readonly OutdatedVm[] | undefined; readonly unknown: readonly HostFactsUnknownItem[] }
export interface HostFactsUnknownItem { readonly field: string; readonly reason: string }
export interface HostFenceDevice { readonly host: string; readonly address: string; readonly user: string; readonly system: string; readonly fingerprint?: string | undefined; readonly authority?: string | undefined; readonly poweron: boolean; readonly last?: FenceOutcome | undefined }
export interface HostFigures { readonly ts: number; readonly host: Usage; readonly items: readonly VmUsage[]; readonly vms?: readonly VmFacts[] | undefined }
export interface HostList { readonly items: readonly HostListItem[]; readonly next?: string | undefined }
export interface HostListFields { readonly name: string; readonly cpuarch: Cpuarch; readonly cpudef: HostCpudef; readonly cstate: HostState; readonly memoryavailable: number; readonly memoryheadroom?: number | undefined; readonly memorycapacity?: number | undefined; readonly hpavailable: number; readonly osid: string; readonly osv: string; readonly ts: number; readonly conditions: readonly HostCondition[]; readonly memorytotal: number; readonly hptotal: number; readonly cputotal: number; readonly vms: number; readonly seen: number; readonly api: string; readonly storage?: string | undefined; readonly version?: string | undefined; readonly capabilities?: readonly string[] | undefined; readonly gone?: boolean | undefined; readonly signer?: boolean | undefined; readonly unsigned?: boolean | undefined; readonly runs?: "prototype" | undefined }
export interface HostListItem { readonly uuid: string; readonly fields: HostListFields }
export interface HostNic { readonly name: string; readonly kind: string; readonly mac: string; readonly up: boolean; readonly mtu: number; readonly speed?: number | undefined; readonly master?: string | undefined; readonly addresses: readonly string[] }
export interface HostResources { readonly memory: Hostresource; readonly hp: Hostresource; readonly cpu: Hostresource; readonly memorybudget?: MemoryBudget | undefined }
export interface HostSearchResults { readonly items: readonly SearchResult[] }
export interface HostSettingsChange { readonly tags?: readonly string[] | undefined; readonly failuredomain?: string | undefined; readonly migrationaddress?: string | undefined; readonly memoryreserve?: number | null | undefined; readonly memoryovercommit?: number | null | undefined }
export interface HostSettingsList { readonly items: readonly HostSettingsListItem[] }
export interface HostSettingsListItem { readonly host: string; readonly tags: readonly string[]; readonly failuredomain: string; readonly migrationaddress?: string | undefined; readonly memoryreserve?: number | undefined; readonly memoryovercommit?: number | undefined; readonly maintenance?: HostSettingsListItemMaintenance | undefined; readonly cordon?: HostSettingsListItemCordon | undefined }
export interface HostSettingsListItemCordon { readonly reason: string; readonly by: string; readonly since: number }
export interface HostSettingsListItemMaintenance { readonly purpose: string; readonly by: string; readonly since: number }
export interface HostSettingsObjectListAnswer { readonly items: readonly HostSettingsObjectListAnswerItem[] }
export interface HostSettingsObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export type HostState = 0 | 1 | 2 | 3;
export interface HostStatus { readonly host: string; readonly name: string; readonly state: "active" | "cordoned" | "maintenance" | "degraded" | "failed" | "left"; readonly summary: string; readonly safetoreboot: boolean; readonly evacuation?: HostStatusEvacuation | undefined }
export interface HostStatusEvacuation { readonly state: "draining" | "occupied" | "busy" | "empty" | "rebooting" | "unknown"; readonly done?: number | undefined; readonly total?: number | undefined; readonly guests?: number | undefined; readonly operations?: number | undefined }
export interface HostStatusList { readonly items: readonly HostStatus[]; readonly counts: HostStatusListCounts }
export interface HostStatusListCounts { readonly active: number; readonly cordoned: number; readonly maintenance: number; readonly degraded: number; readonly failed: number; readonly left: number }
export interface HostSupport { readonly files: readonly HostSupportFile[]; readonly missing: readonly HostSupportMissingItem[] }
export interface HostSupportFile { readonly name: string; readonly text: string }
export interface HostSupportMissingItem { readonly name: string; readonly reason: string }
export interface Hostdef { readonly name: string; readonly cpuarch: Cpuarch; readonly cpudef: HostCpudef; readonly tscfreq: number; readonly sysinfo: HostdefSysinfo; readonly osid: string; readonly osv: string }
export interface HostdefSysinfo { readonly version: string; readonly date: string }
export interface Hostresource { readonly total: number; readonly used: number; readonly free: number; readonly usedos: number; readonly reservedvms: number; readonly usedvms: number; readonly availablevms: number }
export interface Image { readonly name: string; readonly size: number; readonly physical: number; readonly added: number; readonly origin: string; readonly owner?: string | undefined; readonly iso?: string | undefined; readonly arch?: string | undefined; readonly source_format?: string | undefined; readonly vmdef?: Vmdef | undefined }
export interface ImageAddOptions { readonly name: string; readonly from: string; readonly checksum?: string | undefined; readonly arch?: "x86_64" | "aarch64" | undefined }
export interface ImageDependents { readonly items: readonly ImageDependentsItem[] }
export interface ImageDependentsItem { readonly uuid: string; readonly name: string }
export interface ImageList { readonly items: readonly Image[] }
export interface ImportCandidate { readonly id: string; readonly uuid?: string | undefined; readonly name: string; readonly running: boolean; readonly cpus: number; readonly memory: number; readonly size: number; readonly used?: number | undefined; readonly networks: readonly string[]; readonly datastores: readonly string[]; readonly obstacles: readonly string[]; readonly warnings: readonly string[]; readonly settings?: ImportProposedSettings | undefined }
export interface ImportCheck { readonly id: string; readonly name: string; readonly method: "live" | "copy" | "download" | "continue" | "none"; readonly obstacles: readonly string[]; readonly warnings: readonly string[] }
export interface ImportDatastore { readonly mount?: string | undefined; readonly pool?: string | undefined }
export interface ImportDefaults { readonly start?: boolean | undefined; readonly autostart?: boolean | undefined; readonly start_order?: number | undefined; readonly start_delay?: number | undefined; readonly deletion_protection?: boolean | undefined; readonly tags?: readonly string[] | undefined; readonly host?: string | undefined; readonly pool?: string | undefined; readonly cpu_model?: string | undefined; readonly cpu_pin?: string | undefined; readonly cpu_quota?: number | undefined; readonly cpu_shares?: number | undefined; readonly live?: boolean | undefined; readonly bandwidth?: number | undefined; readonly keep_nic_names?: boolean | undefined; readonly shutdown_timeout?: number | undefined; readonly power_off?: boolean | undefined; readonly ignore_locks?: boolean | undefined; readonly allow?: readonly ("template" | "suspended" | "shared-disks" | "lost-boot-disk" | "short-disks")[] | undefined; readonly ignore_space?: boolean | undefined }
export interface ImportEntry { readonly id: string; readonly uuid?: string | undefined; readonly name: string; readonly skip?: boolean | undefined; readonly start?: boolean | undefined; readonly autostart?: boolean | undefined; readonly start_order?: number | undefined; readonly start_delay?: number | undefined; readonly deletion_protection?: boolean | undefined; readonly tags?: readonly string[] | undefined; readonly host?: string | undefined; readonly pool?: string | undefined; readonly cpu_model?: string | undefined; readonly cpu_pin?: string | undefined; readonly cpu_quota?: number | undefined; readonly cpu_shares?: number | undefined; readonly live?: boolean | undefined; readonly bandwidth?: number | undefined; readonly keep_nic_names?: boolean | undefined; readonly shutdown_timeout?: number | undefined; readonly power_off?: boolean | undefined; readonly ignore_locks?: boolean | undefined; readonly allow?: readonly ("template" | "suspended" | "shared-disks" | "lost-boot-disk" | "short-disks")[] | undefined; readonly ignore_space?: boolean | undefined; readonly template?: boolean | undefined; readonly mappings?: readonly string[] | undefined }
export interface ImportLogin { readonly url: string; readonly user: string; readonly password?: string | undefined; readonly key?: string | undefined; readonly fingerprint?: string | undefined }
export interface ImportLoginUrls { readonly items: readonly string[] }
export interface ImportMount { readonly name: string; readonly mount: string }
export interface ImportPlan { readonly source: string; readonly networks?: Readonly<Record<string, string>> | undefined; readonly datastores?: Readonly<Record<string, ImportDatastore>> | undefined; readonly defaults?: ImportDefaults | undefined; readonly vms: readonly ImportEntry[] }
export interface ImportPlanVerdict { readonly items: readonly ImportCheck[] }
export interface ImportProposedSettings { readonly start?: boolean | undefined; readonly autostart?: boolean | undefined; readonly start_order?: number | undefined; readonly start_delay?: number | undefined; readonly deletion_protection?: boolean | undefined; readonly tags?: readonly string[] | undefined; readonly template?: boolean | undefined; readonly mappings?: readonly string[] | undefined }
export interface ImportRecord { readonly uuid: string; readonly source: string; readonly id: string; readonly name: string; readonly step: "stopping" | "copying" | "starting" | "imported" | "reverting" | "reverted"; readonly host: string; readonly vm: string; readonly detail: string; readonly changed: number }
export interface ImportRecordList { readonly items: readonly ImportRecord[] }
export interface ImportSurvey { readonly source: string; readonly datastores: readonly ImportMount[]; readonly vms: readonly ImportCandidate[]; readonly warnings?: readonly string[] | undefined }
export interface ImportSurveyOptions { readonly source: string; readonly datastores?: Readonly<Record<string, ImportDatastore>> | undefined }
export interface ImportVerdict { readonly host: string; readonly name: string; readonly fits: boolean; readonly obstacles: readonly DefinitionIssue[]; readonly warnings: readonly DefinitionIssue[]; readonly effects?: readonly Effect[] | undefined; readonly losses?: readonly string[] | undefined; readonly steps?: readonly EditStep[] | undefined; readonly vm: string; readonly vmname: string; readonly keeps: readonly string[]; readonly changes: readonly string[] }
export interface ImportedCd { readonly id?: string | undefined; readonly label?: string | undefined; readonly origin?: string | undefined; readonly path: string; readonly device: DiskDevice; readonly bus: DiskBus; readonly man: DiskManagement; readonly prov: DiskProvisioning; readonly size: number; readonly iops?: number | undefined; readonly bandwidth?: number | undefined; readonly discard?: boolean | undefined; readonly cache?: "none" | "directsync" | "writethrough" | "writeback" | undefined; readonly aio?: "auto" | "io_uring" | "native" | "threads" | undefined; readonly iothread?: boolean | undefined; readonly readonly?: boolean | undefined; readonly keep?: boolean | undefined; readonly skip_backup?: boolean | undefined; readonly detect_zeroes?: boolean | undefined; readonly serial?: string | undefined; readonly image?: string | undefined; readonly source?: string | undefined; readonly linked?: boolean | undefined; readonly backup?: string | undefined }
export interface ImportedNic { readonly id?: string | undefined; readonly label?: string | undefined; readonly model: NetModel; readonly mac: string; readonly link?: "up" | "down" | undefined; readonly vlan?: number | undefined; readonly trunk?: readonly number[] | undefined; readonly mtu?: number | undefined; readonly bandwidth?: number | undefined; readonly queues?: number | undefined; readonly ip?: string | undefined; readonly extra_ips?: readonly string[] | undefined; readonly firewall?: readonly string[] | undefined; readonly network: string }
export interface Invitation { readonly token: string; readonly address: string; readonly expires: number }
export interface InvitedUser { readonly id: string; readonly name: string; readonly role: Role; readonly scope?: TokenScope | undefined; readonly team?: string | undefined; readonly disabled?: boolean | undefined; readonly state: "active" | "invited" | "expired" | "disabled"; readonly created: number; readonly by: string; readonly last_login?: number | undefined; readonly wrong_codes?: number | undefined; readonly locked?: boolean | undefined; readonly invitation: string; readonly origin: string; readonly expires: number }
export interface IscsiDiscovery { readonly host: string; readonly initiator: string; readonly items: readonly IscsiDiscoveryItem[]; readonly closed: readonly IscsiDiscoveryClosedItem[]; readonly missing: readonly IscsiDiscoveryMissingItem[] }
export interface IscsiDiscoveryClosedItem { readonly target: string; readonly reason: string }
export interface IscsiDiscoveryItem { readonly path: string; readonly name: string; readonly size: number; readonly refusal: string; readonly vms: readonly string[] }
export interface IscsiDiscoveryMissingItem { readonly host: string; readonly name: string; readonly reason: string }
export interface IscsiDiscoveryOptions { readonly portal: string; readonly host?: string | undefined }
export interface IscsiNode { readonly portal: string; readonly target: string }
export interface IssuedToken { readonly id: string; readonly name: string; readonly role: Role; readonly created: number; readonly expires: number; readonly by: string; readonly scope?: TokenScope | undefined; readonly team?: string | undefined; readonly certificate?: string | undefined; readonly token?: string | undefined }
export interface JoinAnswer { readonly certificate: string; readonly trusted: string; readonly qemu: JoinAnswerQemu; readonly serfKeys: readonly string[]; readonly members: readonly string[] }
export interface JoinAnswerQemu { readonly certificate: string; readonly trusted: string }
export interface JoinRequest { readonly secret: string; readonly name: string; readonly certificate: CertificateRequest; readonly earlier?: string | undefined }
export interface KeptDisk { readonly path: string; readonly id?: string | undefined; readonly label: string; readonly size: number; readonly vm: string; readonly name: string; readonly stack: string; readonly teams?: readonly string[] | undefined; readonly since?: number | undefined; readonly host: string }
export interface KeptDiskList { readonly items: readonly KeptDisk[] }
export interface KeptDiskPairing { readonly items: readonly KeptDisk[]; readonly notes: readonly string[] }
export interface KeptDiskRequest { readonly name: string; readonly custom: readonly CustomField[]; readonly labels: readonly string[]; readonly replaces?: string | undefined }
export interface KeyPress { readonly keys: readonly ("0" | "1" | "2" | "3" | "4" | "5" | "6" | "7" | "8" | "9" | "esc" | "minus" | "equal" | "backspace" | "tab" | "q" | "w" | "e" | "r" | "t" | "y" | "u" | "i" | "o" | "p" | "enter" | "ctrl" | "a" | "s" | "d" | "f" | "g" | "h" | "j" | "k" | "l" | "shift" | "backslash" | "z" | "x" | "c" | "v" | "b" | "n" | "m" | "comma" | "dot" | "slash" | "alt" | "space" | "capslock" | "f1" | "f2" | "f3" | "f4" | "f5" | "f6" | "f7" | "f8" | "f9" | "f10" | "f11" | "f12" | "sysrq" | "altgr" | "home" | "up" | "pageup" | "left" | "right" | "end" | "down" | "pagedown" | "insert" | "delete" | "meta")[] }
export interface LateRenewal { readonly request: CertificateRequest; readonly earlier: string; readonly proof: string }
export interface LatestBackup { readonly vm: string; readonly taken: number; readonly partial?: boolean | undefined }
export interface LatestBackups { readonly items: readonly LatestBackup[]; readonly missing: readonly string[] }
export interface LaunchChoices { readonly images: readonly LaunchImage[]; readonly networks: readonly string[]; readonly bridges?: readonly string[] | undefined; readonly network: string; readonly creates_network: boolean }
export interface LaunchImage { readonly name: string; readonly title: string; readonly arch?: string | undefined; readonly user: string; readonly disk: number; readonly url: string; readonly present: boolean }
export interface LaunchOptions { readonly vmdef: Vmdef; readonly host?: string | undefined; readonly ssh_timeout?: number | undefined }
export interface Lease { readonly key: string; readonly vm?: string | undefined; readonly holder?: LeaseHost | undefined; readonly flaw?: string | undefined }
export interface LeaseBreakOptions { readonly hostisoff?: string | undefined }
export interface LeaseHost { readonly id: number; readonly uuid?: string | undefined; readonly generation: number; readonly state: "live" | "failing" | "dead" | "left" | "unknown" }
export interface LeaseKeys { readonly items: readonly string[] }
export interface LeaseList { readonly mode: "auto" | "required" | "off"; readonly objection?: string | undefined; readonly timing?: LeaseListTiming | undefined; readonly hosts: readonly LeaseHost[]; readonly items: readonly Lease[] }
export interface LeaseListTiming { readonly iotimeout: number; readonly firetimeout: number; readonly deadafter: number }
export interface LibvirtDomains { readonly items: readonly LibvirtDomainsItem[] }
export interface LibvirtDomainsItem { readonly uuid: string; readonly libvirtname: string }
export interface LogLevelOption { readonly level: "debug" | "info" | "warn" | "error" }
export interface LogTail { readonly source: "journal" | "memory" | "file"; readonly lines: readonly string[] }
export interface Login { readonly token: string; readonly expires: number; readonly wrong_codes?: number | undefined }
export interface LoginAttempt { readonly url: string; readonly state: string; readonly nonce: string; readonly verifier: string }
export interface LoginCallback { readonly query: string; readonly state: string; readonly nonce: string; readonly verifier: string }
export interface LoginCode { readonly code: string }
export interface LoginFactors { readonly password: string; readonly passcode: string }
export interface LoginLink { readonly origin: string; readonly code: string; readonly expires: number }
export interface LoginOptions { readonly name: string; readonly password: string; readonly passcode: string }
export interface LoginPolicy { readonly accounts: boolean; readonly second_factor: boolean; readonly reauthentication?: boolean | undefined; readonly strict_codes?: boolean | undefined; readonly sso_second_factor?: readonly string[] | undefined }
export interface LoginPolicyOptions { readonly second_factor?: boolean | undefined; readonly reauthentication?: boolean | undefined; readonly strict_codes?: boolean | undefined; readonly sso_second_factor?: readonly string[] | undefined }
export interface ManagedNetwork { readonly driver: "overlay" | "vlan" | "bridge"; readonly uplink: string; readonly uplinks: Readonly<Record<string, string>>; readonly vlan: number; readonly mtu: number; readonly subnet: string; readonly subnet6: string; readonly range: string; readonly gateways: readonly string[]; readonly dns: readonly string[]; readonly nat: boolean; readonly reach: readonly string[]; readonly guard: boolean; readonly users: readonly string[]; readonly firewall?: string | undefined; readonly routed?: readonly ("ipv4" | "ipv6")[] | undefined; readonly forward_ports?: readonly string[] | undefined; readonly nat_addresses?: readonly string[] | undefined; readonly name: string; readonly id: number; readonly isolated: readonly string[]; readonly bridge: string }
export interface Mapping { readonly name: string; readonly kind: "pci" | "usb" | "mdev" | "directory"; readonly source: string }
export interface MappingList { readonly items: readonly MappingListItem[] }
export interface MappingListItem { readonly name: string; readonly kind: "pci" | "usb" | "mdev" | "directory"; readonly source: string; readonly identity: string; readonly problem?: string | undefined }
export interface MemoryBudget { readonly capacity: number; readonly reserve: number; readonly headroom: number; readonly dormant: number; readonly available: number }
export interface MessageCommand { readonly index: number; readonly text: string; readonly args: readonly string[]; readonly uuid?: string | undefined; readonly scope?: string | undefined }
export interface MessageFields { readonly subjects: readonly MessageSubject[]; readonly commands: readonly MessageCommand[]; readonly complete: boolean; readonly undeclared?: readonly MessageSpan[] | undefined; readonly codes?: readonly string[] | undefined; readonly heading?: number | undefined }
export interface MessageSpan { readonly index: number; readonly length: number }
export interface MessageSubject { readonly kind: string; readonly name: string; readonly uuid?: string | undefined }
export interface MigrationInfo { readonly state: MigrationState; readonly progress: MigrationInfoProgress; readonly source: string; readonly target: string; readonly ts: number; readonly te: number; readonly reason: string; readonly reason_fields?: MessageFields | undefined }
export interface MigrationInfoProgress { readonly total: number; readonly transferred: number; readonly remaining: number; readonly rate: number; readonly dirtyrate: number; readonly iteration: number; readonly downtime: number; readonly downtimelimit: number; readonly timeleft: number; readonly throttle: number }
export type MigrationState = 0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9;
export type MigrationType = 0 | 1;
export interface MigrationVerdict { readonly host: string; readonly name: string; readonly fits: boolean; readonly obstacles: readonly MigrationVerdictObstacle[]; readonly load: number; readonly penalty?: number | undefined; readonly leases?: boolean | undefined; readonly equipped?: boolean | undefined; readonly address?: string | undefined; readonly registered?: boolean | undefined; readonly rekeys?: boolean | undefined; readonly initiator?: string | undefined }
export interface MigrationVerdictObstacle { readonly code: string; readonly message: string; readonly message_fields?: MessageFields | undefined; readonly soft?: boolean | undefined }
export interface Modernization { readonly steps: readonly ModernizationStep[]; readonly obstacles: readonly string[]; readonly obstacles_fields?: readonly MessageFields[] | undefined; readonly warnings: readonly string[]; readonly warnings_fields?: readonly MessageFields[] | undefined }
export interface ModernizationStep { readonly name: string; readonly what: string }
export interface Net { readonly id?: string | undefined; readonly label?: string | undefined; readonly name: string; readonly nettype?: NetType | undefined; readonly model?: NetModel | undefined; readonly mac?: string | undefined; readonly link?: "up" | "down" | undefined; readonly vlan?: number | undefined; readonly trunk?: readonly number[] | undefined; readonly mtu?: number | undefined; readonly bandwidth?: number | undefined; readonly queues?: number | undefined; readonly ip?: string | undefined; readonly extra_ips?: readonly string[] | undefined; readonly firewall?: readonly string[] | undefined }
export type NetModel = 0 | 1 | 2;
export type NetType = 0 | 1;
export interface Network { readonly name: string; readonly nettype: NetType }
export interface NetworkAddresses { readonly items: readonly NetworkAddressesItem[] }
export interface NetworkAddressesItem { readonly vm: string; readonly name: string; readonly mac: string; readonly addresses: readonly string[]; readonly extra?: boolean | undefined }
export interface NetworkCheck { readonly hosts: number; readonly findings: readonly NetworkCheckFinding[] }
export interface NetworkCheckFinding { readonly from: string; readonly to: string; readonly cause: "host" | "blocked" | "vlan" | "link" | "mtu"; readonly message: string }
export interface NetworkList { readonly items: readonly Network[]; readonly uplinks?: readonly string[] | undefined }
export interface NetworkListAnswer { readonly items: readonly ManagedNetwork[] }
export interface NetworkObjectListAnswer { readonly items: readonly NetworkObjectListAnswerItem[] }
export interface NetworkObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface NetworkOptions { readonly driver?: "overlay" | "vlan" | "bridge" | undefined; readonly uplink?: string | undefined; readonly uplinks?: Readonly<Record<string, string>> | undefined; readonly vlan?: number | undefined; readonly mtu?: number | undefined; readonly subnet?: string | undefined; readonly subnet6?: string | undefined; readonly range?: string | undefined; readonly gateways?: readonly string[] | undefined; readonly dns?: readonly string[] | undefined; readonly nat?: boolean | undefined; readonly reach?: readonly string[] | undefined; readonly guard?: boolean | undefined; readonly users?: readonly string[] | undefined; readonly firewall?: string | undefined; readonly routed?: readonly ("ipv4" | "ipv6")[] | undefined; readonly forward_ports?: readonly string[] | undefined; readonly nat_addresses?: readonly string[] | undefined }
export interface NetworkPoolAddition { readonly url: string; readonly key: string }
export interface NetworkUsers { readonly items: readonly NetworkUsersItem[] }
export interface NetworkUsersItem { readonly vm: string; readonly name: string; readonly named: boolean; readonly tags: readonly string[] }
export interface NicAdoption { readonly nics: readonly NicAdoptionNic[]; readonly created: readonly string[]; readonly warning?: string | undefined }
export interface NicAdoptionNic { readonly mac: string; readonly bridge: string; readonly network: string }
export interface NicAdoptionOptions { readonly guard?: boolean | undefined }
export interface NicLimits { readonly mac: string; readonly device: string; readonly received?: number | undefined; readonly sent?: number | undefined }
export interface NotifyOptions { readonly name: string; readonly url: string; readonly to?: readonly string[] | undefined; readonly from?: string | undefined; readonly user?: string | undefined; readonly password?: string | undefined; readonly plaintext?: boolean | undefined; readonly ca?: string | undefined; readonly format?: "generic" | "slack" | "teams" | "discord" | "ntfy" | undefined; readonly severity?: "critical" | "warning" | "info" | undefined; readonly only?: readonly string[] | undefined; readonly except?: readonly string[] | undefined; readonly remind?: number | undefined; readonly summary?: boolean | undefined; readonly heartbeat?: number | undefined }
export interface NotifyTarget { readonly name: string; readonly id: string; readonly created: number; readonly url: string; readonly to: readonly string[]; readonly from?: string | undefined; readonly user?: string | undefined; readonly plaintext?: boolean | undefined; readonly ca?: string | undefined; readonly format?: "generic" | "slack" | "teams" | "discord" | "ntfy" | undefined; readonly severity: "critical" | "warning" | "info"; readonly only: readonly string[]; readonly except: readonly string[]; readonly remind?: number | undefined; readonly summary?: boolean | undefined; readonly heartbeat?: number | undefined }
export interface NotifyTargetAdded { readonly key?: string | undefined }
export interface NotifyTargetList { readonly items: readonly NotifyTarget[]; readonly senders: readonly string[] }
export interface NotifyTargetObjectListAnswer { readonly items: readonly NotifyTargetObjectListAnswerItem[] }
export interface NotifyTargetObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface NotifyTargetTested { readonly sender: string }
export interface NotifyUpdate { readonly url?: string | undefined; readonly to?: readonly string[] | undefined; readonly from?: string | undefined; readonly user?: string | undefined; readonly password?: string | undefined; readonly plaintext?: boolean | undefined; readonly ca?: string | undefined; readonly format?: "generic" | "slack" | "teams" | "discord" | "ntfy" | undefined; readonly severity?: "critical" | "warning" | "info" | undefined; readonly only?: readonly string[] | undefined; readonly except?: readonly string[] | undefined; readonly remind?: number | undefined; readonly summary?: boolean | undefined; readonly heartbeat?: number | undefined }
export interface OffsiteBackup { readonly vm: string; readonly vmname: string; readonly name: string; readonly taken: number; readonly job: string; readonly size: number; readonly snapshot: string; readonly cluster?: string | undefined; readonly host?: string | undefined; readonly own?: boolean | undefined; readonly state?: "complete" | "partial" | "suspect" | undefined; readonly lacks?: readonly string[] | undefined }
export interface OffsiteBackupList { readonly items: readonly OffsiteBackup[]; readonly asof?: number | undefined }
export interface Oidc { readonly issuer: string; readonly keys: string; readonly client: string; readonly claim: string; readonly roles: OidcRoles; readonly groups?: readonly OidcGroup[] | undefined }
export interface OidcClient { readonly issuer: string; readonly client: string; readonly claim?: string | undefined; readonly confidential?: boolean | undefined }
export interface OidcDeviceAnswer { readonly device_code?: string | undefined; readonly user_code?: string | undefined; readonly verification_uri?: string | undefined; readonly verification_url?: string | undefined; readonly expires_in?: number | undefined; readonly interval?: number | undefined; readonly id_token?: string | undefined; readonly access_token?: string | undefined; readonly refresh_token?: string | undefined; readonly error?: string | undefined; readonly error_description?: string | undefined }
export interface OidcDeviceStep { readonly issuer: string; readonly client: string; readonly step: "begin" | "poll" | "renew"; readonly verifier?: string | undefined; readonly code?: string | undefined }
export interface OidcGroup { readonly name: string; readonly role: Role; readonly scope: TokenScope; readonly team?: string | undefined }
export interface OidcGroupOptions { readonly role: Role; readonly scope?: TokenScope | undefined; readonly team?: string | undefined }
export interface OidcOptions { readonly issuer: string; readonly keys?: string | undefined; readonly client: string; readonly claim: string; readonly roles: OidcOptionsRoles; readonly groups?: readonly OidcGroup[] | undefined; readonly client_secret?: string | undefined }
export interface OidcOptionsRoles { readonly viewer: readonly string[]; readonly operator: readonly string[]; readonly admin: readonly string[] }
export interface OidcRoles { readonly viewer: readonly string[]; readonly operator: readonly string[]; readonly admin: readonly string[] }
export interface OmittedFile { readonly element: string; readonly path: string }
export interface OpenApiAnswer { readonly openapi: string }
export interface OpenInvitation { readonly expires: number }
export interface OpenInvitations { readonly items: readonly OpenInvitation[] }
export interface Operation { readonly op: "VmBoot" | "VmMigrate" | "VmPause" | "VmResume" | "VmShutdown"; readonly ts: number; readonly te: number; readonly status: "started" | "failed" | "completed"; readonly msg: string }
export interface OperationList { readonly items: readonly TrackedOperation[]; readonly missing: readonly OperationListMissingItem[] }
export interface OperationListMissingItem { readonly host: string; readonly name: string; readonly reason: string }
export interface OperationObject { readonly kind: string; readonly name: string; readonly uuid?: string | undefined }
export interface OperationProgress { readonly total: number; readonly done: number; readonly rate: number; readonly timeleft: number; readonly waitsfor?: string | undefined; readonly target?: string | undefined }
export interface OrphanRequest { readonly files: readonly OrphanRequestFile[]; readonly host?: string | undefined; readonly now?: boolean | undefined }
export interface OrphanRequestFile { readonly path: string; readonly id?: string | undefined }
export interface OutdatedVm { readonly uuid: string; readonly name: string; readonly started: number; readonly qemu?: string | undefined }
export interface OvaExportOptions { readonly path: string; readonly tpm_state?: boolean | undefined }
export interface OvaImportOptions { readonly ova: string; readonly uuid?: string | undefined; readonly environment?: OvfEnvironment | undefined; readonly restore_domain?: boolean | undefined; readonly datastores?: Readonly<Record<string, string>> | undefined; readonly reset_nvram?: boolean | undefined; readonly live?: boolean | undefined; readonly bandwidth?: number | undefined; readonly keep_nic_names?: boolean | undefined; readonly ignore_locks?: boolean | undefined; readonly allow?: readonly ("template" | "suspended" | "shared-disks" | "lost-boot-disk" | "short-disks")[] | undefined; readonly vmdef: Vmdef; readonly host?: string | undefined; readonly start?: boolean | undefined }
export interface OvaObstacle { readonly kind: "template" | "suspended" | "shared-disks" | "lost-boot-disk" | "short-disks" | "locked"; readonly message: string }
export interface OvaProposal { readonly restore_domain?: boolean | undefined; readonly datastores?: Readonly<Record<string, string>> | undefined; readonly locks?: readonly string[] | undefined; readonly obstacles?: readonly OvaObstacle[] | undefined; readonly live?: boolean | undefined; readonly vmdef: Vmdef; readonly warnings: readonly string[]; readonly warnings_fields?: readonly MessageFields[] | undefined; readonly path?: string | undefined; readonly cds?: readonly ImportedCd[] | undefined; readonly nics?: readonly ImportedNic[] | undefined; readonly uuid?: string | undefined; readonly environment?: OvfProperties | undefined }
export interface OvfEnvironment { readonly id: string; readonly properties: readonly OvfValue[] }
export interface OvfProperties { readonly id: string; readonly iso: boolean; readonly properties: readonly OvfProperty[] }
export interface OvfProperty { readonly key: string; readonly value: string; readonly label: string; readonly type: string; readonly qualifiers: string; readonly configurable: boolean; readonly password: boolean }
export interface OvfValue { readonly key: string; readonly value: string }
export interface OwnAccount { readonly name: string; readonly recovery_codes: number; readonly wrong_codes?: number | undefined; readonly sessions: readonly AccountSession[] }
export interface PasswordChange { readonly password: string; readonly passcode: string; readonly new_password: string }
export interface PendingChange { readonly field: string; readonly what: string; readonly device?: string | undefined }
export interface PlacementRankOptions { readonly vmdef: Vmdef; readonly replaces?: string | undefined }
export interface Pool { readonly uuid: string; readonly path: string; readonly kind: "nfs" | "shared" | "local" | "lun" | "lvm" | "rbd"; readonly type: string; readonly source: string; readonly capacity?: number | undefined; readonly free?: number | undefined; readonly health: "ok" | "not_allowed" | "read_only" | "unusable" | "other_storage" | "not_mounted" | "silent"; readonly latency: number; readonly ts: number; readonly lease?: number | undefined; readonly guard?: "lease" | "host" | undefined; readonly fence?: boolean | undefined; readonly assigned?: string | undefined; readonly wipe?: PoolWipe | undefined; readonly volumes?: readonly PoolVolume[] | undefined; readonly failed_check?: FailedPoolCheck | undefined; readonly backups_only?: boolean | undefined; readonly encryption?: "dm-crypt" | "gocryptfs" | "zfs" | "none" | "unknown" | undefined; readonly hosts: readonly PoolOnHost[]; readonly vms: readonly string[] }
export interface PoolAddition { readonly path: string; readonly source?: string | undefined; readonly host?: string | undefined; readonly backups_only?: boolean | undefined }
export interface PoolAnswer { readonly uuid: string; readonly path: string; readonly kind: "nfs" | "shared" | "local" | "lun" | "lvm" | "rbd"; readonly type: string; readonly source: string; readonly capacity?: number | undefined; readonly free?: number | undefined; readonly health: "ok" | "not_allowed" | "read_only" | "unusable" | "other_storage" | "not_mounted" | "silent"; readonly latency: number; readonly ts: number; readonly lease?: number | undefined; readonly guard?: "lease" | "host" | undefined; readonly fence?: boolean | undefined; readonly assigned?: string | undefined; readonly wipe?: PoolAnswerWipe | undefined; readonly volumes?: readonly PoolAnswerVolume[] | undefined; readonly failed_check?: FailedPoolCheck | undefined; readonly backups_only?: boolean | undefined; readonly encryption?: "dm-crypt" | "gocryptfs" | "zfs" | "none" | "unknown" | undefined; readonly hosts: readonly PoolOnHost[]; readonly vms: readonly string[]; readonly missing: readonly PoolAnswerMissingItem[] }
export interface PoolAnswerMissingItem { readonly host: string; readonly name: string; readonly reason: string }
export interface PoolAnswerVolume { readonly name: string; readonly size: number; readonly vm?: string | undefined }
export interface PoolAnswerWipe { readonly state: "running" | "unfinished"; readonly host: string }
export interface PoolCheck { readonly uuid: string; readonly path: string; readonly hosts: readonly PoolVerdict[] }
export interface PoolFile { readonly path: string; readonly kind: "disk" | "iso" | "image" | "backup" | "replica" | "trash" | "orphan" | "unknown" | "other"; readonly size: number; readonly snapshots?: number | undefined; readonly files: number; readonly modified?: number | undefined; readonly vms: readonly string[]; readonly note: string; readonly id?: string | undefined }
export interface PoolFileList { readonly pool: string; readonly host: string; readonly ts: number; readonly scanning: boolean; readonly total: number; readonly kinds: readonly PoolFileListKind[]; readonly items: readonly PoolFile[] }
export interface PoolFileListKind { readonly kind: "disk" | "iso" | "image" | "backup" | "replica" | "trash" | "orphan" | "unknown" | "other"; readonly count: number; readonly size: number }
export interface PoolForecast { readonly growth: number; readonly full?: number | undefined }
export interface PoolHistory { readonly range: "hour" | "day" | "week" | "month" | "year"; readonly step: number; readonly ts: readonly number[]; readonly used: readonly (number | null)[]; readonly capacity: readonly (number | null)[]; readonly forecast?: PoolForecast | undefined }
export interface PoolList { readonly items: readonly Pool[]; readonly luns?: readonly Pool[] | undefined; readonly lvm?: readonly Pool[] | undefined; readonly network?: readonly Pool[] | undefined; readonly paused: readonly PoolListPausedItem[]; readonly missing: readonly PoolListMissingItem[] }
export interface PoolListMissingItem { readonly host: string; readonly name: string; readonly reason: string }
export interface PoolListPausedItem { readonly vm: string; readonly host: string; readonly why: string; readonly since: number }
export interface PoolOnHost { readonly host: string; readonly health: "ok" | "not_allowed" | "read_only" | "unusable" | "other_storage" | "not_mounted" | "silent"; readonly reason: string; readonly flaws: readonly string[]; readonly warnings?: readonly PoolWarning[] | undefined; readonly client?: string | undefined; readonly source: string; readonly latency: number; readonly ts: number }
export interface PoolVerdict { readonly host: string; readonly name: string; readonly verdict: "ok" | "failed" | "unknown"; readonly problems: readonly string[]; readonly warnings: readonly PoolWarning[]; readonly latency?: number | undefined }
export interface PoolVolume { readonly name: string; readonly size: number; readonly vm?: string | undefined }
export interface PoolWarning { readonly code: string; readonly message: string }
export interface PoolWipe { readonly state: "running" | "unfinished"; readonly host: string }
export interface PortForward { readonly protocol: "tcp" | "udp"; readonly ports: string; readonly listen: string; readonly name: string; readonly network: string; readonly vm: string; readonly target_port: number; readonly mac?: string | undefined; readonly vm_name: string; readonly addresses: readonly string[] }
export interface PortForwardListAnswer { readonly items: readonly PortForward[] }
export interface PortForwardObjectListAnswer { readonly items: readonly PortForwardObjectListAnswerItem[] }
export interface PortForwardObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface PortForwardOptions { readonly protocol: "tcp" | "udp"; readonly ports: string; readonly listen?: string | undefined; readonly network: string; readonly vm: string; readonly target_port?: number | undefined; readonly mac?: string | undefined }
export interface PresetOptions { readonly flags: Readonly<Record<string, readonly string[]>> }
export interface Problem { readonly type: string; readonly title: string; readonly status: number; readonly code?: ErrorCode | undefined; readonly detail: string; readonly detail_fields?: MessageFields | undefined; readonly instance: string; readonly errors?: readonly ProblemError[] | undefined; readonly remedies?: readonly Remedy[] | undefined; readonly libvirt?: ProblemLibvirt | undefined }
export interface ProblemCause { readonly severity: "critical" | "warning" | "info"; readonly since: number; readonly reason: string; readonly reason_fields?: MessageFields | undefined; readonly id: string; readonly hosts: readonly string[] }
export interface ProblemError { readonly field: string; readonly message: string; readonly message_fields?: MessageFields | undefined }
export interface ProblemLibvirt { readonly code: number; readonly domain: number; readonly level: number; readonly message: string }
export interface ProblemMute { readonly until: number; readonly by: string; readonly note: string }
export interface ProblemMuteObjectListAnswer { readonly items: readonly ProblemMuteObjectListAnswerItem[] }
export interface ProblemMuteObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface ProblemMuteOptions { readonly problems: readonly string[]; readonly duration: number; readonly note?: string | undefined }
export interface ProblemUnmuteOptions { readonly problems: readonly string[] }
export interface ProblemsMuted { readonly until: number }
export interface PrometheusTarget { readonly targets: readonly string[]; readonly labels: PrometheusTargetLabels }
export interface PrometheusTargetLabels { readonly instance: string; readonly arch: string }
export interface PromoteOptions { readonly point?: string | undefined; readonly name?: string | undefined; readonly networks?: Readonly<Record<string, string>> | undefined; readonly start?: boolean | undefined; readonly allow_weaker_firewall?: boolean | undefined; readonly keep_stopped?: boolean | undefined; readonly fence?: boolean | undefined; readonly confirm?: boolean | undefined }
export interface Quota { readonly name: string; readonly limits: QuotaLimits; readonly used: QuotaUsage; readonly space?: QuotaSpace | undefined }
export interface QuotaLimits { readonly vms?: number | undefined; readonly vcpus?: number | undefined; readonly memory?: number | undefined; readonly disk?: number | undefined }
export interface QuotaSpace { readonly disks: number; readonly snapshots: number; readonly backups?: number | undefined; readonly images: number; readonly unmeasured: readonly string[]; readonly ignoressnapshots?: boolean | undefined }
export interface QuotaUsage { readonly vms: number; readonly vcpus: number; readonly memory: number; readonly disk?: number | undefined }
export interface Ranking { readonly items: readonly MigrationVerdict[] }
export interface Ready { readonly ready: boolean; readonly degraded: readonly string[]; readonly elsewhere?: readonly string[] | undefined; readonly unrelated?: readonly string[] | undefined }
export interface Rebalancing { readonly moves: readonly RebalancingMove[]; readonly before: number; readonly after: number }
export interface RebalancingLimits { readonly moves?: number | undefined; readonly gain?: number | undefined }
export interface RebalancingMove { readonly vm: string; readonly name: string; readonly source: string; readonly target: string; readonly live: boolean; readonly sent: number; readonly gain: string }
export interface RebootedHost { readonly host: string; readonly name: string; readonly state: "waiting" | "starting" | "draining" | "rebooting" | "resuming" | "done" | "failed"; readonly previous?: number | undefined }
export interface Recertification { readonly phase: "none" | "trust" | "renew" | "forget"; readonly waiting: readonly string[]; readonly signsFrom: number; readonly fingerprint: string }
export interface RecoveryCodes { readonly recovery_codes: readonly string[] }
export interface Remedy { readonly action: string; readonly role: string; readonly text: string; readonly command: string; readonly uuid?: string | undefined }
export interface Remote { readonly name: string; readonly state: "invited" | "online" | "unreachable"; readonly error: string; readonly error_fields?: MessageFields | undefined; readonly address: string; readonly host: string; readonly pool: string; readonly quota: number; readonly bitrate?: number | undefined; readonly share?: "viewer" | "operator" | "admin" | undefined; readonly peershare?: "viewer" | "operator" | "admin" | undefined; readonly acceptsmemory?: boolean | undefined; readonly trashdays?: number | undefined; readonly peertrashdays?: number | undefined; readonly sending: number; readonly receiving: number; readonly hosts: readonly RemoteHost[]; readonly downuntil: number; readonly selections: readonly RemoteSelection[] }
export interface RemoteAddOptions { readonly quota?: number | undefined; readonly bitrate?: number | undefined; readonly trashdays?: number | undefined; readonly acceptsmemory?: boolean | undefined; readonly pool?: string | undefined; readonly host?: string | undefined; readonly token: string; readonly address: string; readonly ownaddress?: string | undefined }
export interface RemoteFenceOptions { readonly host?: string | undefined; readonly address: string; readonly user?: string | undefined; readonly password?: string | undefined; readonly system?: string | undefined; readonly fingerprint?: string | undefined }
export interface RemoteHost { readonly name: string; readonly fenced: boolean }
export interface RemoteInvitation { readonly token: string; readonly address: string; readonly expires: number }
export interface RemoteInviteOptions { readonly quota?: number | undefined; readonly bitrate?: number | undefined; readonly trashdays?: number | undefined; readonly acceptsmemory?: boolean | undefined; readonly pool?: string | undefined; readonly host?: string | undefined; readonly address?: string | undefined }
export interface RemoteList { readonly items: readonly Remote[] }
export interface RemoteLogin { readonly url: string; readonly expires: number }
export interface RemoteLoginOptions { readonly vm?: string | undefined }
export interface RemoteObjectListAnswer { readonly items: readonly RemoteObjectListAnswerItem[] }
export interface RemoteObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface RemoteOverview { readonly items: readonly ServerOverview[] }
export interface RemoteSelection { readonly name: string; readonly selector: RemoteSelectionSelector; readonly exclude: readonly string[]; readonly settings: RemoteSelectionSettings }
export interface RemoteSelectionSelector { readonly name?: string | undefined; readonly host?: string | undefined; readonly runstate?: Runstate | undefined; readonly lastrunstate?: Runstate | undefined; readonly vlanid?: number | undefined; readonly custom?: RemoteSelectionSelectorCustom | undefined }
export interface RemoteSelectionSelectorCustom { readonly name: string; readonly value: string }
export interface RemoteSelectionSettings { readonly every: number; readonly keep: number; readonly bandwidth: number; readonly pools: Readonly<Record<string, string>>; readonly networks: Readonly<Record<string, string>>; readonly verify?: number | undefined; readonly startalone?: boolean | undefined }
export interface RemoteShareList { readonly items: readonly RemoteShareListItem[] }
export interface RemoteShareListItem { readonly name: string; readonly role: "viewer" | "operator" | "admin" }
export interface RemoteUpdateOptions { readonly quota?: number | undefined; readonly bitrate?: number | undefined; readonly trashdays?: number | undefined; readonly acceptsmemory?: boolean | undefined; readonly pool?: string | undefined; readonly host?: string | undefined; readonly address?: string | undefined; readonly share?: "viewer" | "operator" | "admin" | "none" | undefined; readonly select?: ReplicationSelectorOptions | undefined; readonly deselect?: RemoteUpdateOptionsDeselect | undefined }
export interface RemoteUpdateOptionsDeselect { readonly name?: string | undefined; readonly host?: string | undefined; readonly runstate?: Runstate | undefined; readonly lastrunstate?: Runstate | undefined; readonly vlanid?: number | undefined; readonly custom?: RemoteUpdateOptionsDeselectCustom | undefined }
export interface RemoteUpdateOptionsDeselectCustom { readonly name: string; readonly value: string }
export interface RemoteVm { readonly uuid: string; readonly name: string; readonly remote: string; readonly since: number; readonly names: readonly string[]; readonly macs: readonly string[]; readonly addresses: readonly string[] }
export interface RemoteVmList { readonly items: readonly RemoteVm[] }
export interface Replica { readonly uuid: string; readonly synced: number; readonly late: boolean; readonly activity: string; readonly error: string; readonly error_fields?: MessageFields | undefined; readonly obstacle: string; readonly obstacle_fields?: MessageFields | undefined; readonly sent: number; readonly size: number; readonly points: readonly ReplicaPoint[]; readonly verified?: number | undefined; readonly difference?: string | undefined; readonly order?: number | undefined; readonly delay?: number | undefined; readonly name: string; readonly remote: string; readonly role: "source" | "yielded" | "superseded" | "replica" | "promoting"; readonly generation: number; readonly losses?: readonly string[] | undefined; readonly sourcestate?: "running" | "stopped" | "deleted" | undefined; readonly atremote?: "present" | "absent" | "unknown" | undefined; readonly discarded?: number | undefined; readonly keptuntil?: number | undefined; readonly every: number; readonly keep: number; readonly bandwidth: number; readonly pools: Readonly<Record<string, string>>; readonly networks: Readonly<Record<string, string>>; readonly verify?: number | undefined; readonly startalone?: boolean | undefined }
export interface ReplicaList { readonly items: readonly Replica[] }
export interface ReplicaPoint { readonly id: string; readonly taken: number; readonly suspect?: boolean | undefined; readonly held?: boolean | undefined }
export interface ReplicaSynced { readonly sent: number }
export interface ReplicaTestOptions { readonly point?: string | undefined; readonly deadline?: number | undefined }
export interface ReplicaTested { readonly seconds: number }
export interface ReplicaVerified { readonly differing: number; readonly parts: readonly string[]; readonly sent: number }
export interface ReplicateOptions { readonly every?: number | undefined; readonly keep?: number | undefined; readonly bandwidth?: number | undefined; readonly pools?: Readonly<Record<string, string>> | undefined; readonly networks?: Readonly<Record<string, string>> | undefined; readonly verify?: number | undefined; readonly startalone?: boolean | undefined; readonly remote?: string | undefined }
export interface ReplicationObjectListAnswer { readonly items: readonly ReplicationObjectListAnswerItem[] }
export interface ReplicationObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface ReplicationSelectorOptions { readonly every?: number | undefined; readonly keep?: number | undefined; readonly bandwidth?: number | undefined; readonly pools?: Readonly<Record<string, string>> | undefined; readonly networks?: Readonly<Record<string, string>> | undefined; readonly verify?: number | undefined; readonly startalone?: boolean | undefined; readonly name?: string | undefined; readonly selector: ReplicationSelectorOptionsSelector; readonly exclude?: readonly string[] | undefined }
export interface ReplicationSelectorOptionsSelector { readonly name?: string | undefined; readonly host?: string | undefined; readonly runstate?: Runstate | undefined; readonly lastrunstate?: Runstate | undefined; readonly vlanid?: number | undefined; readonly custom?: ReplicationSelectorOptionsSelectorCustom | undefined }
export interface ReplicationSelectorOptionsSelectorCustom { readonly name: string; readonly value: string }
export interface Rescan { readonly items: readonly RescanItem[] }
export interface RescanItem { readonly path: string; readonly before: number; readonly size: number }
export interface RestoreVerdict { readonly host: string; readonly name: string; readonly fits: boolean; readonly obstacles: readonly DefinitionIssue[]; readonly warnings: readonly DefinitionIssue[]; readonly effects?: readonly Effect[] | undefined; readonly losses?: readonly string[] | undefined; readonly steps?: readonly EditStep[] | undefined; readonly disks: readonly RestoredDisk[]; readonly vmdef: Vmdef; readonly plan: string }
export interface RestoredDisk { readonly action: "replace" | "add" | "keep" | "omit"; readonly present: string; readonly saved: string; readonly path: string }
export interface RestoredHardware { readonly machine?: string | undefined; readonly video?: "virtio" | "vga" | "bochs" | "qxl" | "cirrus" | "none" | undefined; readonly cpu_model?: string | undefined; readonly firmware?: Firmware | undefined; readonly secure_boot?: boolean | undefined; readonly tpm?: boolean | undefined }
export interface RestoredVm { readonly vm: string; readonly files: readonly string[]; readonly warnings: readonly string[]; readonly warnings_fields?: readonly MessageFields[] | undefined }
export type Role = "viewer" | "operator" | "admin";
export interface RollingReboot { readonly id: string; readonly state: "running" | "completed" | "failed" | "cancelled"; readonly problem: string; readonly coordinator: string; readonly by: string; readonly started: number; readonly ended: number; readonly expires: number; readonly options: DrainSettings; readonly endmaintenance: boolean; readonly allowed?: number | undefined; readonly hosts: readonly RebootedHost[] }
export interface RollingRebootContinuation { readonly id: string; readonly allowed: number }
export interface RollingRebootOptions { readonly deadline?: number | undefined; readonly parallel?: number | undefined; readonly pertarget?: number | undefined; readonly bandwidth?: number | undefined; readonly connections?: number | undefined; readonly postcopy?: boolean | undefined; readonly shutdown?: boolean | undefined; readonly force?: boolean | undefined; readonly ignore_memory?: boolean | undefined; readonly copy_disks?: boolean | undefined; readonly hosts?: readonly string[] | undefined; readonly endmaintenance?: boolean | undefined; readonly attended?: boolean | undefined }
export interface RollingRebootPlan { readonly hosts: readonly RollingRebootPlanHost[] }
export interface RollingRebootPlanHost { readonly host: string; readonly name: string; readonly vms: readonly RollingRebootPlanHostVm[] }
export interface RollingRebootPlanHostVm { readonly vm: string; readonly name: string; readonly state: "waiting" | "migrating" | "stopping" | "relocating" | "starting" | "returning" | "moved" | "restarted" | "stopped" | "off" | "stayed" | "gone" | "back" | "away"; readonly host: string; readonly reason: string; readonly reason_fields?: MessageFields | undefined; readonly interrupted: boolean }
export type Runstate = 0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8 | 9;
export interface Samples { readonly ts: readonly number[]; readonly cpu: readonly (number | null)[]; readonly memory: readonly (number | null)[]; readonly read: readonly (number | null)[]; readonly written: readonly (number | null)[]; readonly received: readonly (number | null)[]; readonly sent: readonly (number | null)[]; readonly guestmemory?: readonly (number | null)[] | undefined; readonly readiops?: readonly (number | null)[] | undefined; readonly writeiops?: readonly (number | null)[] | undefined; readonly readlatency?: readonly (number | null)[] | undefined; readonly writelatency?: readonly (number | null)[] | undefined }
export interface ScheduleRuns { readonly items: readonly number[] }
export interface SearchResult { readonly kind: "vm" | "host" | "network" | "firewall" | "backup_job" | "snapshot_job" | "image" | "deleted_vm" | "snapshot" | "pool" | "backup_target" | "vault" | "remote" | "address_set" | "port_forward" | "user" | "team" | "token" | "secret" | "preset" | "notification_target"; readonly name: string; readonly uuid?: string | undefined; readonly trash?: string | undefined; readonly field: "name" | "tag" | "address" | "network" | "note" | "selector" | "id"; readonly text: string; readonly rank: number }
export interface SearchResults { readonly items: readonly SearchResult[]; readonly total: number; readonly missing: readonly UnsearchedPart[] }
export interface Secret { readonly name: string; readonly chap?: ChapBinding | undefined; readonly cloud_init?: boolean | undefined; readonly changed: number; readonly by: string }
export interface SecretCompareOptions { readonly value: string }
export interface SecretComparison { readonly matches: boolean }
export interface SecretList { readonly items: readonly SecretListItem[]; readonly lacking: readonly string[] }
export interface SecretListItem { readonly name: string; readonly chap?: ChapBinding | undefined; readonly cloud_init?: boolean | undefined; readonly changed: number; readonly by: string; readonly vms: readonly string[] }
export interface SecretSetOptions { readonly value: string; readonly chap: ChapBinding }
export interface SecureBootStatus { readonly state: "off" | "current" | "outdated" | "unknown"; readonly missing: readonly string[] }
export interface SecureCheck { readonly problems: readonly string[] }
export interface SecureRequest { readonly token: string; readonly at: string; readonly address: string; readonly hosts: number }
export interface ServerOverview { readonly vms: readonly ServerOverviewVm[]; readonly problems: readonly ServerOverviewProblem[]; readonly incomplete: string; readonly name: string; readonly local: boolean; readonly error: string }
export interface ServerOverviewProblem { readonly code: string; readonly severity: "critical" | "warning" | "info"; readonly subject: string; readonly reason: string; readonly since: number; readonly title?: string | undefined; readonly kind?: string | undefined; readonly group?: number | undefined; readonly muted?: boolean | undefined }
export interface ServerOverviewVm { readonly uuid: string; readonly name: string; readonly host: string; readonly runstate: number; readonly vcpus: number; readonly memory?: number | undefined }
export interface Snapshot { readonly name: string; readonly description: string; readonly taken: number; readonly parent: string; readonly current: boolean; readonly consistency: Consistency; readonly definition?: boolean | undefined; readonly job?: string | undefined; readonly disks: readonly string[]; readonly physical: number }
export interface SnapshotJob { readonly selector: SnapshotJobSelector; readonly exclude: readonly string[]; readonly schedule: string; readonly timezone: string; readonly keep: SnapshotJobKeep; readonly enabled: boolean; readonly only: readonly string[]; readonly name: string; readonly since: number; readonly requested: number; readonly id: string; readonly vms: number; readonly next: number }
export interface SnapshotJobKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface SnapshotJobList { readonly items: readonly SnapshotJob[] }
export interface SnapshotJobObjectListAnswer { readonly items: readonly SnapshotJobObjectListAnswerItem[] }
export interface SnapshotJobObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface SnapshotJobOptions { readonly selector?: SnapshotJobOptionsSelector | undefined; readonly exclude?: readonly string[] | undefined; readonly schedule?: string | undefined; readonly timezone?: string | undefined; readonly keep?: SnapshotJobOptionsKeep | undefined; readonly enabled?: boolean | undefined; readonly only?: readonly string[] | undefined }
export interface SnapshotJobOptionsKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface SnapshotJobOptionsSelector { readonly name?: string | undefined; readonly host?: string | undefined; readonly runstate?: Runstate | undefined; readonly lastrunstate?: Runstate | undefined; readonly vlanid?: number | undefined; readonly custom?: SnapshotJobOptionsSelectorCustom | undefined }
export interface SnapshotJobOptionsSelectorCustom { readonly name: string; readonly value: string }
export interface SnapshotJobSelector { readonly name?: string | undefined; readonly host?: string | undefined; readonly runstate?: Runstate | undefined; readonly lastrunstate?: Runstate | undefined; readonly vlanid?: number | undefined; readonly custom?: SnapshotJobSelectorCustom | undefined }
export interface SnapshotJobSelectorCustom { readonly name: string; readonly value: string }
export interface SnapshotLabels { readonly name?: string | undefined; readonly description?: string | undefined }
export interface SnapshotList { readonly items: readonly Snapshot[]; readonly unfinished: boolean; readonly libvirt?: readonly string[] | undefined; readonly held?: number | undefined; readonly written?: number | undefined }
export interface SnapshotName { readonly name: string; readonly stop?: boolean | undefined; readonly start?: boolean | undefined; readonly memory?: boolean | undefined; readonly definition?: boolean | undefined; readonly id?: string | undefined }
export interface SnapshotOptions { readonly name: string; readonly description?: string | undefined; readonly memory?: boolean | undefined; readonly exclude?: readonly string[] | undefined }
export interface Sparsified { readonly freed: number }
export interface StackLockOptions { readonly client: string }
export interface StackMemberOptions { readonly stack: string }
export interface StackMembers { readonly items: readonly StackMembersItem[] }
export interface StackMembersItem { readonly name: string; readonly stack: string }
export interface StopOptions { readonly force?: 0 | 1 | 2 | undefined; readonly force_after?: number | undefined; readonly deadline?: number | undefined }
export interface StorageAssignment { readonly host: string }
export interface StorageFenceOptions { readonly fence: boolean; readonly host?: string | undefined }
export interface StorageWipeOptions { readonly mode: "discard" | "zero"; readonly rate?: number | undefined; readonly partitioned?: boolean | undefined; readonly host?: string | undefined }
export interface SwitchoverOptions { readonly force?: number | undefined; readonly force_after?: number | undefined; readonly allow_weaker_firewall?: boolean | undefined; readonly suspend?: boolean | undefined; readonly no_replica?: boolean | undefined; readonly remote?: string | undefined; readonly pools?: Readonly<Record<string, string>> | undefined; readonly networks?: Readonly<Record<string, string>> | undefined }
export interface TagChange { readonly set?: readonly CustomField[] | undefined; readonly remove?: readonly string[] | undefined }
export interface Team { readonly id: string; readonly name: string; readonly scope: TokenScope; readonly members: readonly TeamMember[]; readonly created: number; readonly by: string }
export interface TeamList { readonly items: readonly Team[] }
export interface TeamMember { readonly kind: "user" | "token" | "group"; readonly name: string; readonly role: Role }
export interface TeamOptions { readonly scope?: TeamOptionsScope | undefined; readonly reset_scope?: boolean | undefined; readonly adopt?: boolean | undefined }
export interface TeamOptionsScope { readonly name?: string | undefined; readonly custom?: TeamOptionsScopeCustom | undefined; readonly hosts?: readonly string[] | undefined; readonly limits?: TeamOptionsScopeLimits | undefined; readonly private?: boolean | undefined; readonly networks?: readonly string[] | undefined; readonly firewalls?: readonly string[] | undefined; readonly file_restore?: boolean | undefined }
export interface TeamOptionsScopeCustom { readonly name: string; readonly value: string }
export interface TeamOptionsScopeLimits { readonly vms?: number | undefined; readonly vcpus?: number | undefined; readonly memory?: number | undefined; readonly disk?: number | undefined }
export interface TemplateOptions { readonly name: string }
export interface Token { readonly id: string; readonly name: string; readonly role: Role; readonly created: number; readonly expires: number; readonly by: string; readonly scope?: TokenScope | undefined; readonly team?: string | undefined; readonly certificate?: string | undefined }
export interface TokenCreateOptions { readonly name: string; readonly role: Role; readonly expires: number; readonly scope?: TokenScope | undefined; readonly team?: string | undefined; readonly certificate?: string | undefined }
export interface TokenList { readonly items: readonly Token[] }
export interface TokenScope { readonly name?: string | undefined; readonly custom?: TokenScopeCustom | undefined; readonly hosts?: readonly string[] | undefined; readonly limits?: TokenScopeLimits | undefined; readonly private?: boolean | undefined; readonly networks?: readonly string[] | undefined; readonly firewalls?: readonly string[] | undefined; readonly file_restore?: boolean | undefined }
export interface TokenScopeCustom { readonly name: string; readonly value: string }
export interface TokenScopeLimits { readonly vms?: number | undefined; readonly vcpus?: number | undefined; readonly memory?: number | undefined; readonly disk?: number | undefined }
export interface TokenUpdateOptions { readonly role?: Role | undefined; readonly expires?: number | undefined; readonly scope?: TokenUpdateOptionsScope | undefined; readonly reset_scope?: boolean | undefined; readonly team?: string | undefined }
export interface TokenUpdateOptionsScope { readonly name?: string | undefined; readonly custom?: TokenUpdateOptionsScopeCustom | undefined; readonly hosts?: readonly string[] | undefined; readonly limits?: TokenUpdateOptionsScopeLimits | undefined; readonly private?: boolean | undefined; readonly networks?: readonly string[] | undefined; readonly firewalls?: readonly string[] | undefined; readonly file_restore?: boolean | undefined }
export interface TokenUpdateOptionsScopeCustom { readonly name: string; readonly value: string }
export interface TokenUpdateOptionsScopeLimits { readonly vms?: number | undefined; readonly vcpus?: number | undefined; readonly memory?: number | undefined; readonly disk?: number | undefined }
export interface TrackedOperation { readonly id: string; readonly op: string; readonly vm: string; readonly host: string; readonly state: "running" | "completed" | "failed" | "cancelled"; readonly started: number; readonly ended: number; readonly by?: string | undefined; readonly vmname?: string | undefined; readonly action?: string | undefined; readonly objects?: readonly OperationObject[] | undefined; readonly effects?: readonly Effect[] | undefined; readonly objectcount?: number | undefined; readonly route?: string | undefined; readonly error?: Problem | undefined; readonly result?: unknown | undefined; readonly warning?: string | undefined; readonly warning_fields?: MessageFields | undefined; readonly progress?: OperationProgress | undefined }
export interface TrashList { readonly hours: number; readonly items: readonly TrashedVm[] }
export interface TrashRestoreOptions { readonly host?: string | undefined; readonly name?: string | undefined; readonly remove_nets?: readonly string[] | undefined }
export interface TrashUndo { readonly vm: string; readonly disks: readonly TrashUndoDisk[]; readonly state: readonly ("variables" | "tpm")[]; readonly entry: string; readonly warnings: readonly string[]; readonly warnings_fields?: readonly MessageFields[] | undefined }
export interface TrashUndoDisk { readonly id: string; readonly present: string; readonly earlier: string }
export interface TrashedFile { readonly path: string; readonly state: "kept" | "missing" | "foreign"; readonly unseen?: boolean | undefined }
export interface TrashedOrphan { readonly path: string; readonly id: string; readonly files: readonly string[]; readonly size: number; readonly entry?: string | undefined; readonly until?: number | undefined }
export interface TrashedOrphans { readonly items: readonly TrashedOrphan[] }
export interface TrashedVm { readonly id: string; readonly vm: string; readonly name: string; readonly host: string; readonly deleted: number; readonly until: number; readonly definition: boolean; readonly kind?: "vm" | "disks" | "restore" | "undo" | "leftover" | undefined; readonly custom?: readonly TrashedVmCustomItem[] | undefined; readonly pruned?: boolean | undefined; readonly size: number; readonly pools?: readonly TrashedVmPool[] | undefined; readonly files: readonly TrashedFile[]; readonly state?: readonly ("variables" | "tpm")[] | undefined; readonly busy: boolean; readonly damage: string }
export interface TrashedVmCustomItem { readonly name: string; readonly value: string }
export interface TrashedVmPool { readonly pool: string; readonly size: number }
export interface TunnelTarget { readonly address: string; readonly overlay: boolean }
export interface UnlistedSnapshots { readonly host?: string | undefined; readonly vm?: string | undefined; readonly reason: string }
export interface UnrestorableBackup { readonly name: string; readonly reason: string }
export interface UnsearchedPart { readonly what: string; readonly reason: string; readonly host?: string | undefined }
export interface Upload { readonly path: string; readonly files: readonly UploadedFile[] }
export interface UploadedFile { readonly name: string; readonly size: number; readonly complete: boolean }
export interface Usage { readonly cpu: number; readonly memory: number; readonly read: number; readonly written: number; readonly received: number; readonly sent: number }
export interface UsageHistory { readonly range: "hour" | "day" | "week" | "month" | "year"; readonly step: number; readonly ts: readonly number[]; readonly cpu: readonly (number | null)[]; readonly memory: readonly (number | null)[]; readonly read: readonly (number | null)[]; readonly written: readonly (number | null)[]; readonly received: readonly (number | null)[]; readonly sent: readonly (number | null)[]; readonly memoryinuse?: readonly (number | null)[] | undefined; readonly guestmemory?: readonly (number | null)[] | undefined; readonly readiops?: readonly (number | null)[] | undefined; readonly writeiops?: readonly (number | null)[] | undefined; readonly readlatency?: readonly (number | null)[] | undefined; readonly writelatency?: readonly (number | null)[] | undefined }
export interface UserAccount { readonly id: string; readonly name: string; readonly role: Role; readonly scope?: TokenScope | undefined; readonly team?: string | undefined; readonly disabled?: boolean | undefined; readonly state: "active" | "invited" | "expired" | "disabled"; readonly created: number; readonly by: string; readonly last_login?: number | undefined; readonly wrong_codes?: number | undefined; readonly locked?: boolean | undefined }
export interface UserAccountList { readonly items: readonly UserAccount[] }
export interface UserCredential { readonly id: string; readonly name: string; readonly role: Role; readonly expires: number }
export interface UserCredentials { readonly tokens: readonly UserCredential[]; readonly invitations: readonly UserCredential[] }
export interface UserDataDigest { readonly id: string; readonly sha256: string }
export interface UserInviteOptions { readonly name: string; readonly role: Role; readonly scope?: TokenScope | undefined; readonly team?: string | undefined; readonly disabled?: boolean | undefined }
export interface UserUpdateOptions { readonly role?: Role | undefined; readonly scope?: UserUpdateOptionsScope | undefined; readonly reset_scope?: boolean | undefined; readonly team?: string | undefined; readonly disabled?: boolean | undefined }
export interface UserUpdateOptionsScope { readonly name?: string | undefined; readonly custom?: UserUpdateOptionsScopeCustom | undefined; readonly hosts?: readonly string[] | undefined; readonly limits?: UserUpdateOptionsScopeLimits | undefined; readonly private?: boolean | undefined; readonly networks?: readonly string[] | undefined; readonly firewalls?: readonly string[] | undefined; readonly file_restore?: boolean | undefined }
export interface UserUpdateOptionsScopeCustom { readonly name: string; readonly value: string }
export interface UserUpdateOptionsScopeLimits { readonly vms?: number | undefined; readonly vcpus?: number | undefined; readonly memory?: number | undefined; readonly disk?: number | undefined }
export interface Vault { readonly name: string; readonly role: "vault" | "source"; readonly state: "invited" | "expired" | "waiting" | "ok" | "failed" | "suspect"; readonly error: string; readonly pulled: number; readonly vms: number; readonly invited?: number | undefined; readonly source?: VaultSource | undefined }
export interface VaultAcceptOptions { readonly vms: readonly string[] }
export interface VaultAddOptions { readonly selector?: VaultAddOptionsSelector | undefined; readonly exclude?: readonly string[] | undefined; readonly keep?: VaultAddOptionsKeep | undefined; readonly timezone?: string | undefined; readonly quota?: number | undefined; readonly every?: number | undefined; readonly expect?: number | undefined; readonly test?: number | undefined; readonly bandwidth?: number | undefined; readonly compress?: boolean | undefined; readonly address: string; readonly token: string; readonly pool?: string | undefined }
export interface VaultAddOptionsKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface VaultAddOptionsSelector { readonly name?: string | undefined; readonly vlanid?: number | undefined; readonly custom?: VaultAddOptionsSelectorCustom | undefined }
export interface VaultAddOptionsSelectorCustom { readonly name: string; readonly value: string }
export interface VaultInvitation { readonly token: string; readonly address: string; readonly expires: number }
export interface VaultInviteOptions { readonly address?: string | undefined }
export interface VaultList { readonly items: readonly Vault[] }
export interface VaultObjectListAnswer { readonly items: readonly VaultObjectListAnswerItem[] }
export interface VaultObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface VaultPullOptions { readonly vms?: readonly string[] | undefined; readonly latest?: boolean | undefined; readonly before?: string | undefined }
export interface VaultPullResult { readonly pulled: number; readonly bytes: number; readonly pruned: number }
export interface VaultSource { readonly selector?: VaultSourceSelector | undefined; readonly exclude?: readonly string[] | undefined; readonly keep: VaultSourceKeep; readonly timezone: string; readonly quota: number; readonly every: number; readonly expect: number; readonly test: number; readonly bandwidth: number; readonly compress: boolean; readonly address: string; readonly host: string; readonly pool: string; readonly size: number }
export interface VaultSourceKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface VaultSourceSelector { readonly name?: string | undefined; readonly vlanid?: number | undefined; readonly custom?: VaultSourceSelectorCustom | undefined }
export interface VaultSourceSelectorCustom { readonly name: string; readonly value: string }
export interface VaultUpdateOptions { readonly selector?: VaultUpdateOptionsSelector | undefined; readonly exclude?: readonly string[] | undefined; readonly keep?: VaultUpdateOptionsKeep | undefined; readonly timezone?: string | undefined; readonly quota?: number | undefined; readonly every?: number | undefined; readonly expect?: number | undefined; readonly test?: number | undefined; readonly bandwidth?: number | undefined; readonly compress?: boolean | undefined; readonly address?: string | undefined }
export interface VaultUpdateOptionsKeep { readonly last?: number | undefined; readonly daily?: number | undefined; readonly weekly?: number | undefined; readonly monthly?: number | undefined; readonly yearly?: number | undefined }
export interface VaultUpdateOptionsSelector { readonly name?: string | undefined; readonly vlanid?: number | undefined; readonly custom?: VaultUpdateOptionsSelectorCustom | undefined }
export interface VaultUpdateOptionsSelectorCustom { readonly name: string; readonly value: string }
export interface VaultVm { readonly vm: string; readonly taken: number; readonly tested: number; readonly passed: boolean; readonly incomplete?: VaultVmIncomplete | undefined; readonly name?: string | undefined; readonly backups?: number | undefined; readonly size?: number | undefined; readonly alert?: string | undefined; readonly overdue?: boolean | undefined; readonly note?: string | undefined }
export interface VaultVmIncomplete { readonly taken: number; readonly lacks: readonly string[]; readonly complete: number }
export interface VaultVmList { readonly time: number; readonly expires?: number | undefined; readonly detailed?: boolean | undefined; readonly more: boolean; readonly items: readonly VaultVm[] }
export interface Vm { readonly uuid: string; readonly def: Vmdef; readonly machine?: string | undefined; readonly emulated?: boolean | undefined; readonly libvirtname?: string | undefined; readonly former_paths?: readonly VmFormerPath[] | undefined; readonly managedsave?: boolean | undefined; readonly flaw?: string | undefined; readonly guard?: "lease" | "records" | "lost" | undefined; readonly pending?: readonly PendingChange[] | undefined; readonly lastend?: GuestEnd | undefined; readonly waiting?: readonly WaitingWork[] | undefined; readonly runinfo: Vmruninfo; readonly stats: Vmstats; readonly ts: number }
export interface VmBootOptions { readonly cloud_init?: readonly VmBootOptionsCloudInitItem[] | undefined; readonly once?: "cdrom" | "network" | undefined; readonly snapshot?: string | undefined; readonly ignore_memory?: boolean | undefined }
export interface VmBootOptionsCloudInitItem { readonly name: "ci-userdata" | "ci-metadata" | "ci-networkconfig"; readonly value: string }
export interface VmBottlenecks { readonly summary: string; readonly seconds: number; readonly items: readonly Bottleneck[]; readonly cpuwait?: number | undefined; readonly hostcpu?: number | undefined; readonly limits?: GuestLimits | undefined; readonly neighbours: readonly BusyNeighbour[]; readonly samples: CpuWaitSamples }
export interface VmCreateOptions { readonly vmdef: Vmdef; readonly host?: string | undefined; readonly clone_of?: string | undefined; readonly snapshot?: string | undefined; readonly uuid?: string | undefined; readonly renumber?: readonly string[] | undefined; readonly start?: boolean | undefined }
export interface VmDeleteOptions { readonly deletestorage?: boolean | undefined; readonly now?: boolean | undefined; readonly pruned?: boolean | undefined; readonly wipe?: "discard" | "zero" | undefined; readonly wiperate?: number | undefined; readonly stop?: StopOptions | undefined }
export interface VmFacts { readonly uuid: string; readonly disksize: number; readonly started?: number | undefined; readonly upsince?: number | undefined; readonly fullest?: GuestFileSystem | undefined }
export interface VmFirewall { readonly nics: readonly VmFirewallNic[]; readonly log: readonly VmFirewallLogItem[] }
export interface VmFirewallLogItem { readonly ts: number; readonly mac: string; readonly direction: "in" | "out"; readonly action: "drop" | "reject" | "allow"; readonly group: string; readonly rule: string; readonly peer_hidden?: boolean | undefined; readonly protocol: string; readonly source: string; readonly destination: string; readonly port: number }
export interface VmFirewallNic { readonly vm: string; readonly name: string; readonly mac: string; readonly network: string; readonly bridge: string; readonly running: boolean; readonly state: "filtered" | "open" | "closed" | "unknown"; readonly groups: readonly VmFirewallNicGroup[]; readonly problem: string; readonly problem_fields?: MessageFields | undefined; readonly rules: readonly VmFirewallNicRule[]; readonly defaults: readonly VmFirewallNicDefault[] }
export interface VmFirewallNicDefault { readonly direction: "in" | "out"; readonly action: "allow" | "drop"; readonly packets: number }
export interface VmFirewallNicGroup { readonly name: string; readonly origin: string }
export interface VmFirewallNicRule { readonly group: string; readonly direction: "in" | "out"; readonly rule: string; readonly peer_hidden?: boolean | undefined; readonly description: string; readonly packets: number }
export interface VmFormerPath { readonly id: string; readonly path: string }
export interface VmImportOptions { readonly host?: string | undefined; readonly vm?: string | undefined; readonly xml?: string | undefined; readonly newids?: boolean | undefined }
export interface VmIsolation { readonly state: "connected" | "isolated" | "leaking"; readonly since?: number | undefined; readonly leaks: readonly string[]; readonly passthrough: number }
export interface VmList { readonly items: readonly VmListItem[]; readonly next?: string | undefined }
export interface VmListFields { readonly name: string; readonly host: string; readonly runstate: Runstate; readonly vlanid: number; readonly custom: VmListFieldsCustom; readonly ts: number; readonly lastrunstate: Runstate; readonly cstate: HostState; readonly seen: number; readonly vcpus: number; readonly memory?: number | undefined; readonly managedsave?: boolean | undefined; readonly customs?: readonly VmListFieldsCustom[] | undefined; readonly addresses?: readonly string[] | undefined; readonly otherhosts?: readonly string[] | undefined }
export interface VmListFieldsCustom { readonly name: string; readonly value: string }
export interface VmListItem { readonly uuid: string; readonly fields: VmListFields }
export interface VmMetrics { readonly upsince?: number | undefined; readonly guestmemory?: number | undefined; readonly readiops?: number | undefined; readonly writeiops?: number | undefined; readonly readlatency?: number | undefined; readonly writelatency?: number | undefined; readonly disks: readonly DiskMetrics[]; readonly filesystems?: readonly GuestFileSystem[] | undefined }
export interface VmMigrateOptions { readonly host?: string | undefined; readonly migration_type?: MigrationType | undefined; readonly deadline?: number | undefined; readonly convergence?: readonly ("downtime" | "throttle" | "postcopy" | "giveup")[] | undefined; readonly bandwidth?: number | undefined; readonly connections?: number | undefined; readonly copy_disks?: boolean | undefined; readonly ignore_memory?: boolean | undefined; readonly start?: VmBootOptions | undefined }
export interface VmRegisterOptions { readonly host?: string | undefined }
export interface VmRestoreOptions { readonly backup: string; readonly disks?: readonly string[] | undefined; readonly exclude?: readonly string[] | undefined; readonly salvage?: boolean | undefined; readonly pool?: string | undefined; readonly live?: boolean | undefined; readonly bandwidth?: number | undefined; readonly isolated?: boolean | undefined; readonly original_off?: boolean | undefined; readonly plan?: string | undefined; readonly nets?: readonly Net[] | undefined; readonly restart?: boolean | undefined; readonly pairs?: readonly DiskPair[] | undefined }
export interface VmRunstate { readonly runstate: Runstate; readonly host: string; readonly reason?: "io_error" | "host_away" | "not_defined" | undefined; readonly why?: string | undefined; readonly since?: number | undefined; readonly next?: "resume" | "leave" | "kill" | undefined; readonly lastrunstate: Runstate; readonly cstate: HostState; readonly seen: number }
export interface VmShutdownOptions { readonly force?: 0 | 1 | 2 | undefined; readonly force_after?: number | undefined }
export interface VmUpdateOptions { readonly vmdef: Vmdef; readonly deletestorage?: boolean | undefined; readonly dropsnapshots?: boolean | undefined; readonly forceeject?: boolean | undefined; readonly dropsecureboot?: boolean | undefined; readonly apply?: "now" | "next" | "now-or-refuse" | undefined; readonly restart?: StopOptions | undefined }
export interface VmUsage { readonly uuid: string; readonly cpu: number; readonly memory: number; readonly read: number; readonly written: number; readonly received: number; readonly sent: number; readonly guestmemory?: number | undefined; readonly readiops?: number | undefined; readonly writeiops?: number | undefined; readonly readlatency?: number | undefined; readonly writelatency?: number | undefined; readonly cpuhistory?: readonly number[] | undefined }
export interface Vmruninfo { readonly runstate: Runstate; readonly host: string; readonly reason?: "io_error" | "host_away" | "not_defined" | undefined; readonly why?: string | undefined; readonly since?: number | undefined; readonly next?: "resume" | "leave" | "kill" | undefined }
export interface Vmstats { readonly cpu_utilization: number; readonly mhz_used: number; readonly memory_capacity: number; readonly memory_used: number; readonly disk_capacity: number; readonly disk_allocation: number; readonly disk_physical: number; readonly net_rx_bw: number; readonly net_tx_bw: number; readonly oplog: VmstatsOplog }
export interface VmstatsOplog { readonly items: readonly Operation[] }
export interface VolumePoolAddition { readonly name: string }
export interface VolumePoolObjectListAnswer { readonly items: readonly VolumePoolObjectListAnswerItem[] }
export interface VolumePoolObjectListAnswerItem { readonly name: string; readonly spec: Readonly<Record<string, unknown>> }
export interface WaitingWork { readonly what: string; readonly scheduled: boolean; readonly since: number; readonly waitsfor: string }
export interface WhatIf { readonly lose?: readonly string[] | undefined; readonly loseany?: number | undefined; readonly add?: readonly WhatIfAddItem[] | undefined }
export interface WhatIfAddItem { readonly count: number; readonly vcpus: number; readonly memory: number }
export interface Whoami { readonly name: string; readonly role: Role; readonly scope?: TokenScope | undefined; readonly team?: string | undefined }
export interface WorkflowPlan { readonly steps: readonly WorkflowStep[]; readonly warnings: readonly string[]; readonly warnings_fields?: readonly MessageFields[] | undefined }
export interface WorkflowStep { readonly action: string; readonly disk?: string | undefined; readonly what: string }

export interface Routes {
  "POST /vms": { query?: { duplicate_name?: string; replaces?: string }; body: VmCreateOptions; answer: unknown };
  "POST /vms?dry_run=true": { query?: { duplicate_name?: string; replaces?: string }; body: VmCreateOptions; answer: DefinitionVerdict };
  "GET /vms": { query?: { fields?: string; addresses?: boolean; name?: string; host?: string; runstate?: string; lastrunstate?: string; cstate?: string; vlanid?: number | string; "custom.name"?: string; "custom.value"?: string; ts?: number | string; view?: string; sort?: string; limit?: number | string; cursor?: string }; answer: VmList };
  "GET /vms/{uuid}": { uuid: string; answer: Vm };
  "PUT /vms/{uuid}": { uuid: string; query?: { duplicate_name?: string }; body: VmUpdateOptions; answer: unknown };
  "PUT /vms/{uuid}?dry_run=true": { uuid: string; query?: { duplicate_name?: string }; body: VmUpdateOptions; answer: DefinitionVerdict };
  "DELETE /vms/{uuid}": { uuid: string; body?: VmDeleteOptions; answer: unknown };
  "GET /vms/{uuid}/user-data": { uuid: string; answer: UserDataDigest };
  "POST /vms/import": { query?: { duplicate_name?: string }; body: VmImportOptions; answer: unknown };
  "POST /vms/import?dry_run=true": { query?: { duplicate_name?: string }; body: VmImportOptions; answer: ImportVerdict };
  "GET /hosts/{uuid}/domains": { uuid: string; query: { name: string }; answer: LibvirtDomains };
  "POST /vms/{uuid}/modernize": { uuid: string; answer: unknown };
  "POST /vms/{uuid}/modernize?dry_run=true": { uuid: string; answer: Modernization };
  "GET /vms/{uuid}/secure-boot": { uuid: string; answer: SecureBootStatus };
  "POST /vms/{uuid}/secure-boot/enroll": { uuid: string; answer: unknown };
  "POST /vms/{uuid}/secure-boot/enroll?dry_run=true": { uuid: string; answer: Modernization };
  "PUT /vms/{uuid}/register": { uuid: string; body?: VmRegisterOptions; answer: unknown };
  "POST /vms/{uuid}/tags": { uuid: string; body: TagChange; answer: unknown };
  "GET /kept-disks": { answer: KeptDiskList };
  "POST /kept-disks/pairing": { body: KeptDiskRequest; answer: KeptDiskPairing };
  "POST /vms/{uuid}/runstate/boot": { uuid: string; body?: VmBootOptions; answer: unknown };
  "DELETE /vms/{uuid}/runstate/boot": { uuid: string; body?: VmShutdownOptions; answer: unknown };
  "POST /vms/{uuid}/runstate/restart": { uuid: string; body?: StopOptions; answer: unknown };
  "POST /vms/{uuid}/runstate/restart?dry_run=true": { uuid: string; body?: StopOptions; answer: WorkflowPlan };
  "POST /vms/{uuid}/runstate/pause": { uuid: string; answer: unknown };
  "DELETE /vms/{uuid}/runstate/pause": { uuid: string; answer: unknown };
  "POST /vms/{uuid}/runstate/reset": { uuid: string; answer: unknown };
  "POST /vms/{uuid}/runstate/nmi": { uuid: string; answer: unknown };
  "POST /vms/{uuid}/runstate/keys": { uuid: string; body: KeyPress; answer: unknown };
  "POST /vms/{uuid}/runstate/rescan": { uuid: string; answer: Rescan };
  "POST /vms/{uuid}/runstate/migrate": { uuid: string; body: VmMigrateOptions; answer: unknown };
  "POST /vms/{uuid}/runstate/migrate?dry_run=true": { uuid: string; body: VmMigrateOptions; answer: readonly MigrationVerdict[] };
  "GET /vms/{uuid}/runstate/migrate": { uuid: string; answer: MigrationInfo };
  "DELETE /vms/{uuid}/runstate/migrate": { uuid: string; answer: unknown };
  "POST /batches": { body: Batch; answer: unknown };
  "POST /batches?dry_run=true": { body: Batch; answer: BatchResult };
  "GET /batches/{uuid}": { uuid: string; query?: { since?: string }; answer: BatchStatus };
  "PUT /batches/{uuid}": { uuid: string; body: BatchControl; answer: BatchStatus };
  "GET /vms/{uuid}/guest": { uuid: string; answer: GuestInfo };
  "POST /vms/{uuid}/guest/password": { uuid: string; body: GuestPassword; answer: unknown };
  "POST /vms/{uuid}/guest/sshkeys": { uuid: string; body: GuestKeys; answer: unknown };
  "POST /vms/{uuid}/guest/trim": { uuid: string; answer: unknown };
  "GET /hosts/{uuid}/addresses": { uuid: string; answer: GuestAddresses };
  "POST /vms/{uuid}/guest/time": { uuid: string; answer: unknown };
  "GET /vms/{uuid}/runstate": { uuid: string; answer: VmRunstate };
  "GET /hosts": { query?: { name?: string; arch?: string; vendor?: string; model?: string; nodes?: number | string; sockets?: number | string; cores?: number | string; threads?: number | string; cstate?: string; memoryavailable?: number | string; hpavailable?: number | string; osid?: string; osv?: string; ts?: number | string; view?: string; sort?: string; limit?: number | string; cursor?: string }; answer: HostList };
  "GET /hosts/{uuid}": { uuid: string; answer: Host };
  "DELETE /hosts/{uuid}": { uuid: string; query?: { force?: boolean; leaving?: boolean }; answer: unknown };
  "GET /events": { query?: { types?: string; vm?: string; fields?: string }; answer: unknown };
  "GET /operations/{uuid}": { uuid: string; answer: TrackedOperation };
  "DELETE /operations/{uuid}": { uuid: string; answer: TrackedOperation };
  "GET /operations": { query?: { vm?: string; state?: string; host?: string; limit?: number | string }; answer: OperationList };
  "GET /devices/allowed": { answer: AllowedDevices };
  "PUT /devices/allowed/{name}": { name: string; answer: unknown };
  "DELETE /devices/allowed/{name}": { name: string; answer: unknown };
  "GET /audit": { query?: { host?: string; who?: string; operation?: string; target?: string; name?: string; until?: number | string; copy?: string; before?: number | string; limit?: number | string; check?: boolean }; answer: AuditList };
  "GET /audit/copies": { answer: AuditCopyList };
  "POST /tokens": { body: TokenCreateOptions; answer: IssuedToken };
  "GET /tokens": { answer: TokenList };
  "GET /tokens/{name}": { name: string; answer: Token };
  "PUT /tokens/{name}": { name: string; body: TokenUpdateOptions; answer: Token };
  "DELETE /tokens/{name}": { name: string; query?: { keep?: boolean }; answer: unknown };
  "GET /whoami": { answer: Whoami };
  "POST /session": { answer: unknown };
  "DELETE /session": { answer: unknown };
  "POST /session/link": { answer: LoginLink };
  "POST /session/redeem": { body: LoginCode; answer: unknown };
  "POST /session/authorize": { answer: LoginAttempt };
  "POST /session/callback": { body: LoginCallback; answer: unknown };
  "GET /oidc/client": { answer: OidcClient };
  "POST /oidc/device": { body: OidcDeviceStep; answer: OidcDeviceAnswer };
  "GET /oidc": { answer: Oidc };
  "PUT /oidc": { body: OidcOptions; answer: unknown };
  "DELETE /oidc": { answer: unknown };
  "PUT /oidc/groups/{name}": { name: string; body: OidcGroupOptions; answer: unknown };
  "DELETE /oidc/groups/{name}": { name: string; answer: unknown };
  "GET /secrets": { answer: SecretList };
  "GET /secrets/{name}": { name: string; answer: Secret };
  "PUT /secrets/{name}": { name: string; body: SecretSetOptions; answer: unknown };
  "DELETE /secrets/{name}": { name: string; query?: { force?: boolean }; answer: unknown };
  "POST /secrets/{name}/compare": { name: string; body: SecretCompareOptions; answer: SecretComparison };
  "PUT /secrets/{name}/cloud-init": { name: string; body: CloudInitSecret; answer: unknown };
  "GET /cluster/authority": { answer: unknown };
  "POST /cluster/invitations": { answer: Invitation };
  "GET /cluster/invitations": { answer: OpenInvitations };
  "POST /cluster/hosts": { body: JoinRequest; answer: JoinAnswer };
  "POST /cluster/gossip-key": { answer: unknown };
  "POST /cluster/certificates/expired": { body: LateRenewal; answer: HostCertificates };
  "GET /cluster/ca": { answer: CaStatus };
  "PUT /cluster/ca/holders": { body: CaHolders; answer: CaStatus };
  "PUT /cluster/ca/backup": { body: CaCertificate; answer: unknown };
  "POST /cluster/recertification": { query?: { now?: boolean }; answer: Recertification };
  "GET /cluster/recertification": { answer: Recertification };
  "GET /cluster/secure": { query: { address: string }; answer: SecureCheck };
  "POST /cluster/secure": { body: SecureRequest; answer: unknown };
  "GET /quota": { query?: { token?: string; group?: string; team?: string }; answer: Quota };
  "GET /storage": { query?: { host?: string; path?: string }; answer: PoolList };
  "POST /storage": { body: PoolAddition; answer: PoolCheck };
  "GET /storage/{uuid}": { uuid: string; answer: PoolAnswer };
  "DELETE /storage/{uuid}": { uuid: string; query?: { force?: boolean }; answer: unknown };
  "PUT /storage/{uuid}/host": { uuid: string; body: StorageAssignment; answer: unknown };
  "DELETE /storage/{uuid}/host": { uuid: string; answer: unknown };
  "PUT /storage/{uuid}/fence": { uuid: string; body: StorageFenceOptions; answer: unknown };
  "POST /storage/{uuid}/wipe": { uuid: string; body: StorageWipeOptions; answer: unknown };
  "POST /storage/{uuid}/pool": { uuid: string; body: VolumePoolAddition; answer: PoolCheck };
  "DELETE /storage/{uuid}/volumes": { uuid: string; query: { name: string }; answer: unknown };
  "POST /iscsi/discoveries": { body: IscsiDiscoveryOptions; answer: IscsiDiscovery };
  "POST /network-pools": { body: NetworkPoolAddition; answer: PoolCheck };
  "POST /storage/{uuid}/check": { uuid: string; answer: PoolCheck };
  "GET /storage/{uuid}/files": { uuid: string; query?: { host?: string; kind?: string; search?: string; limit?: number | string; offset?: number | string; refresh?: boolean }; answer: PoolFileList };
  "POST /storage/{uuid}/trash": { uuid: string; body: OrphanRequest; answer: TrashedOrphans };
  "POST /storage/{uuid}/trash?dry_run=true": { uuid: string; body: OrphanRequest; answer: TrashedOrphans };
  "POST /hosts/{uuid}/iscsi/login": { uuid: string; body: IscsiNode; answer: unknown };
  "POST /hosts/{uuid}/iscsi/rescan": { uuid: string; answer: unknown };
  "POST /hosts/{uuid}/iscsi/logout": { uuid: string; body: IscsiNode; answer: unknown };
  "GET /leases": { query?: { host?: string }; answer: LeaseList };
  "GET /leases/keys": { answer: LeaseKeys };
  "POST /leases/{name}/break": { name: string; body?: LeaseBreakOptions; answer: BrokenLease };
  "GET /uploads/{name}": { name: string; answer: Upload };
  "PUT /uploads/{name}": { name: string; query: { file: string; size: string; offset?: string }; body: () => ReadableStream<Uint8Array>; answer: unknown };
  "DELETE /uploads/{name}": { name: string; answer: unknown };
  "DELETE /uploads": { answer: unknown };
  "GET /images": { answer: ImageList };
  "POST /images": { body: ImageAddOptions; answer: unknown };
  "DELETE /images/{name}": { name: string; answer: unknown };
  "GET /vms/{uuid}/snapshots": { uuid: string; answer: SnapshotList };
  "POST /vms/{uuid}/snapshots": { uuid: string; body: SnapshotOptions; answer: unknown };
  "DELETE /vms/{uuid}/snapshots": { uuid: string; query: { name: string }; answer: unknown };
  "PUT /vms/{uuid}/snapshots": { uuid: string; query: { name: string }; body: SnapshotLabels; answer: unknown };
  "GET /vms/{uuid}/snapshots/definition": { uuid: string; query: { name: string }; answer: Vmdef };
  "POST /vms/{uuid}/snapshots/revert": { uuid: string; body: SnapshotName; answer: unknown };
  "POST /vms/{uuid}/snapshots/revert?dry_run=true": { uuid: string; body: SnapshotName; answer: WorkflowPlan };
  "POST /vms/{uuid}/snapshots/forget": { uuid: string; answer: unknown };
  "POST /vms/{uuid}/template": { uuid: string; body: TemplateOptions; answer: unknown };
  "GET /images/{name}/dependents": { name: string; answer: ImageDependents };
  "GET /vms/{uuid}/disks": { uuid: string; answer: DiskUsageList };
  "POST /vms/{uuid}/disks/sparsify": { uuid: string; answer: unknown };
  "GET /trash": { query?: { host?: string; vm?: string; vmname?: string }; answer: TrashList };
  "DELETE /trash": { answer: EmptiedTrash };
  "POST /trash/{uuid}/restore": { uuid: string; body?: TrashRestoreOptions; answer: RestoredVm };
  "POST /trash/{uuid}/undo": { uuid: string; answer: TrashUndo };
  "POST /trash/{uuid}/undo?dry_run=true": { uuid: string; answer: TrashUndo };
  "DELETE /trash/{uuid}": { uuid: string; query?: { host?: string; force?: boolean }; answer: unknown };
  "POST /placement/ranking": { body: PlacementRankOptions; answer: Ranking };
  "GET /vms/{uuid}/placement": { uuid: string; answer: Ranking };
  "POST /placement/plan": { body: WhatIf; answer: CapacityPlan };
  "POST /placement/rebalancing": { body?: RebalancingLimits; answer: Rebalancing };
  "GET /placement/cpu": { answer: ClusterCpu };
  "GET /placement/hosts": { answer: HostSettingsList };
  "GET /hosts/{uuid}/networks": { uuid: string; answer: NetworkList };
  "PUT /hosts/{uuid}/settings": { uuid: string; body: HostSettingsChange; answer: unknown };
  "POST /hosts/{uuid}/drain": { uuid: string; body?: DrainOptions; answer: Drain };
  "POST /hosts/{uuid}/drain?dry_run=true": { uuid: string; body?: DrainOptions; answer: HostDrainAnswer };
  "GET /hosts/{uuid}/drain": { uuid: string; answer: Drain };
  "DELETE /hosts/{uuid}/drain": { uuid: string; query?: { bringback?: boolean }; answer: Drain };
  "PUT /hosts/{uuid}/cordon": { uuid: string; body?: CordonOptions; answer: unknown };
  "DELETE /hosts/{uuid}/cordon": { uuid: string; answer: unknown };
  "GET /placement/status": { answer: HostStatusList };
  "POST /cluster/reboot": { body?: RollingRebootOptions; answer: RollingReboot };
  "POST /cluster/reboot?dry_run=true": { body?: RollingRebootOptions; answer: RollingRebootPlan };
  "GET /cluster/reboot": { answer: RollingReboot };
  "DELETE /cluster/reboot": { answer: unknown };
  "POST /cluster/reboot/continue": { body: RollingRebootContinuation; answer: unknown };
  "GET /defaults": { answer: Defaults };
  "PUT /defaults/presets/{name}": { name: string; body: PresetOptions; answer: unknown };
  "DELETE /defaults/presets/{name}": { name: string; answer: unknown };
  "PUT /defaults/catalogue": { body: CatalogueOptions; answer: unknown };
  "PUT /defaults/offers/{name}": { name: string; answer: unknown };
  "DELETE /defaults/offers/{name}": { name: string; answer: unknown };
  "GET /objects/volume-pools": { answer: VolumePoolObjectListAnswer };
  "GET /objects/volume-pools/{name}": { name: string; answer: ClusterObject };
  "GET /objects/host-settings": { answer: HostSettingsObjectListAnswer };
  "GET /objects/host-settings/{name}": { name: string; answer: ClusterObject };
  "GET /remote-vms": { answer: RemoteVmList };
  "DELETE /remote-vms/{uuid}": { uuid: string; query?: { force?: boolean }; answer: unknown };
  "POST /stack-locks/{uuid}": { uuid: string; query?: { stack?: string }; body: StackLockOptions; answer: unknown };
  "PUT /stack-locks/{uuid}": { uuid: string; query?: { stack?: string }; answer: unknown };
  "DELETE /stack-locks/{uuid}": { uuid: string; query?: { stack?: string }; answer: unknown };
  "GET /stack-members": { answer: StackMembers };
  "PUT /stack-members/{name}": { name: string; body: StackMemberOptions; answer: unknown };
  "POST /vms/{uuid}/dump": { uuid: string; answer: unknown };
  "GET /vms/{uuid}/metrics": { uuid: string; answer: VmMetrics };
  "GET /vms/{uuid}/samples": { uuid: string; answer: Samples };
  "GET /hosts/{uuid}/samples": { uuid: string; answer: Samples };
  "GET /hosts/{uuid}/figures": { uuid: string; query?: { history?: string }; answer: HostFigures };
  "GET /hosts/{uuid}/mappings": { uuid: string; answer: MappingList };
  "POST /hosts/{uuid}/mappings": { uuid: string; body: Mapping; answer: unknown };
  "DELETE /hosts/{uuid}/mappings": { uuid: string; query: { name: string }; answer: unknown };
  "GET /ova": { query: { path: string; vm?: string; size?: string; datastores?: string; trust?: boolean }; answer: OvaProposal };
  "POST /ova/import": { query?: { duplicate_name?: string }; body: OvaImportOptions; answer: unknown };
  "POST /ova/import?dry_run=true": { query?: { duplicate_name?: string }; body: OvaImportOptions; answer: DefinitionVerdict };
  "POST /vms/{uuid}/ova": { uuid: string; body: OvaExportOptions; answer: unknown };
  "GET /healthz": { answer: Health };
  "GET /readyz": { query?: { view?: string }; answer: Ready };
  "GET /metrics": { answer: unknown };
  "GET /loglevel": { answer: LogLevelOption };
  "PUT /loglevel": { body: LogLevelOption; answer: unknown };
  "GET /openapi.json": { answer: OpenApiAnswer };
  "GET /": { answer: unknown };
  "GET /docs": { answer: unknown };
  "GET /problems": { answer: ClusterProblemList };
  "GET /sd/prometheus": { answer: readonly PrometheusTarget[] };
  "GET /schedule-runs": { query: { schedule: string; timezone?: string }; answer: ScheduleRuns };
  "GET /vms/{uuid}/console": { uuid: string; query?: { force?: boolean }; answer: unknown };
  "GET /vms/{uuid}/console/log": { uuid: string; answer: unknown };
  "GET /vms/{uuid}/screen": { uuid: string; query?: { view?: string }; answer: unknown };
  "GET /vms/{uuid}/screenshot": { uuid: string; answer: unknown };
  "GET /objects/notify": { answer: NotifyTargetObjectListAnswer };
  "GET /objects/notify/{name}": { name: string; answer: ClusterObject };
  "GET /objects/mutes": { answer: ProblemMuteObjectListAnswer };
  "GET /objects/mutes/{name}": { name: string; answer: ClusterObject };
  "GET /notify/targets": { answer: NotifyTargetList };
  "POST /notify/targets": { body: NotifyOptions; answer: NotifyTargetAdded };
  "PUT /notify/targets/{name}": { name: string; body: NotifyUpdate; answer: unknown };
  "DELETE /notify/targets/{name}": { name: string; answer: unknown };
  "POST /notify/targets/{name}/test": { name: string; query?: { summary?: boolean }; answer: NotifyTargetTested };
  "POST /problems/mute": { body: ProblemMuteOptions; answer: ProblemsMuted };
  "POST /problems/unmute": { body: ProblemUnmuteOptions; answer: unknown };
  "GET /objects/backup-jobs": { answer: BackupJobObjectListAnswer };
  "GET /objects/backup-jobs/{name}": { name: string; answer: ClusterObject };
  "GET /objects/backup-targets": { answer: BackupTargetObjectListAnswer };
  "GET /objects/backup-targets/{name}": { name: string; answer: ClusterObject };
  "GET /objects/vaults": { answer: VaultObjectListAnswer };
  "GET /objects/vaults/{name}": { name: string; answer: ClusterObject };
  "DELETE /vms/{uuid}/backups/tracking": { uuid: string; query?: { unneeded?: boolean }; answer: unknown };
  "GET /backups": { query?: { partial?: boolean; limit?: number | string; cursor?: string; deleted?: boolean; vmname?: string; former?: boolean; cached?: boolean }; answer: BackupList };
  "GET /vms/{uuid}/backups": { uuid: string; query?: { partial?: boolean; limit?: number | string; cursor?: string; name?: string }; answer: BackupList };
  "POST /vms/{uuid}/backups": { uuid: string; body?: BackupOptions; answer: unknown };
  "DELETE /vms/{uuid}/backups": { uuid: string; query: { name: string }; answer: unknown };
  "PUT /vms/{uuid}/backups": { uuid: string; query: { name: string }; body: BackupLabels; answer: unknown };
  "GET /backups/latest": { query?: { vms?: string }; answer: LatestBackups };
  "POST /vms/{uuid}/backups/verify": { uuid: string; query?: { name?: string }; answer: unknown };
  "POST /vms/{uuid}/backups/fold": { uuid: string; query: { name: string }; answer: unknown };
  "GET /vms/{uuid}/backups/extents": { uuid: string; query: { name: string; disk?: number | string; salvage?: boolean; since?: string; offset?: number | string }; answer: Extents };
  "POST /vms/{uuid}/backups/test": { uuid: string; query: { name: string }; body?: BackupTestOptions; answer: unknown };
  "GET /vms/{uuid}/backups/screenshot": { uuid: string; query: { name: string }; answer: unknown };
  "GET /vms/{uuid}/backups/files": { uuid: string; query: { name: string; path: string; filesystem?: string }; answer: BackupFiles };
  "GET /vms/{uuid}/backups/file": { uuid: string; query: { name: string; path: string; filesystem?: string }; answer: unknown };
  "GET /vms/{uuid}/backups/config": { uuid: string; query: { name: string; file: string }; answer: unknown };
  "GET /vms/{uuid}/backups/tpm": { uuid: string; query: { name: string; file: string }; answer: unknown };
  "GET /vms/{uuid}/backups/data": { uuid: string; query: { name: string; disk?: number | string; salvage?: boolean }; answer: unknown };
  "POST /vms/{uuid}/restore": { uuid: string; body: VmRestoreOptions; answer: unknown };
  "POST /vms/{uuid}/restore?dry_run=true": { uuid: string; body: VmRestoreOptions; answer: RestoreVerdict };
  "POST /vms/{uuid}/backups/restore": { uuid: string; query?: { duplicate_name?: string }; body: BackupRestoreOptions; answer: unknown };
  "POST /vms/{uuid}/backups/restore?dry_run=true": { uuid: string; query?: { duplicate_name?: string }; body: BackupRestoreOptions; answer: RestoreVerdict };
  "GET /backup-jobs": { query?: { skipped?: boolean }; answer: BackupJobList };
  "PUT /backup-jobs/{name}": { name: string; body: BackupJobOptions; answer: unknown };
  "DELETE /backup-jobs/{name}": { name: string; answer: unknown };
  "GET /backup-jobs/{name}/run": { name: string; query?: { host?: string }; answer: BackupJobProgress };
  "POST /backup-jobs/{name}/run": { name: string; answer: unknown };
  "GET /backup-targets": { answer: BackupTargetList };
  "PUT /backup-targets/{name}": { name: string; body: BackupTargetOptions; answer: BackupTargetAdded };
  "DELETE /backup-targets/{name}": { name: string; answer: unknown };
  "PUT /backup-targets/{name}/settings": { name: string; body: BackupTargetSettings; answer: unknown };
  "POST /backup-targets/{name}/check": { name: string; body?: BackupTargetCheckOptions; answer: unknown };
  "GET /backup-targets/{name}/backups": { name: string; query?: { asof?: number | string; vm?: string }; answer: OffsiteBackupList };
  "DELETE /backup-targets/{name}/backups": { name: string; query: { vm: string; backup: string }; answer: unknown };
  "POST /backup-targets/{name}/adopt": { name: string; body: BackupAdoptionOptions; answer: BackupAdoption };
  "POST /vms/{uuid}/backups/upload": { uuid: string; body: BackupUploadOptions; answer: unknown };
  "POST /vms/{uuid}/backups/fetch": { uuid: string; body: BackupFetchOptions; answer: unknown };
  "GET /vaults": { answer: VaultList };
  "GET /vaults/{name}/vms": { name: string; answer: VaultVmList };
  "POST /vaults/{name}/invitation": { name: string; body?: VaultInviteOptions; answer: VaultInvitation };
  "POST /vaults/{name}": { name: string; body: VaultAddOptions; answer: unknown };
  "PUT /vaults/{name}": { name: string; body: VaultUpdateOptions; answer: unknown };
  "DELETE /vaults/{name}": { name: string; answer: unknown };
  "POST /vaults/{name}/pull": { name: string; body?: VaultPullOptions; answer: unknown };
  "POST /vaults/{name}/accept": { name: string; body: VaultAcceptOptions; answer: unknown };
  "GET /objects/snapshot-jobs": { answer: SnapshotJobObjectListAnswer };
  "GET /objects/snapshot-jobs/{name}": { name: string; answer: ClusterObject };
  "GET /snapshot-jobs": { answer: SnapshotJobList };
  "PUT /snapshot-jobs/{name}": { name: string; body: SnapshotJobOptions; answer: unknown };
  "DELETE /snapshot-jobs/{name}": { name: string; answer: unknown };
  "POST /snapshot-jobs/{name}/run": { name: string; answer: unknown };
  "GET /objects/networks": { answer: NetworkObjectListAnswer };
  "GET /objects/networks/{name}": { name: string; answer: ClusterObject };
  "GET /objects/firewalls": { answer: FirewallObjectListAnswer };
  "GET /objects/firewalls/{name}": { name: string; answer: ClusterObject };
  "GET /objects/address-sets": { answer: AddressSetObjectListAnswer };
  "GET /objects/address-sets/{name}": { name: string; answer: ClusterObject };
  "GET /objects/port-forwards": { answer: PortForwardObjectListAnswer };
  "GET /objects/port-forwards/{name}": { name: string; answer: ClusterObject };
  "GET /networks": { answer: NetworkListAnswer };
  "GET /networks/{name}": { name: string; answer: ManagedNetwork };
  "POST /networks/{name}": { name: string; query?: { defer_references?: boolean; replaces?: string }; body: NetworkOptions; answer: unknown };
  "PUT /networks/{name}": { name: string; query?: { defer_references?: boolean; replaces?: string }; body: NetworkOptions; answer: unknown };
  "DELETE /networks/{name}": { name: string; answer: unknown };
  "GET /networks/{name}/addresses": { name: string; answer: NetworkAddresses };
  "POST /networks/{name}/check": { name: string; answer: NetworkCheck };
  "GET /firewalls": { answer: FirewallListAnswer };
  "GET /firewalls/{name}": { name: string; answer: FirewallGroup };
  "POST /firewalls/{name}": { name: string; query?: { defer_references?: boolean }; body: FirewallOptions; answer: unknown };
  "PUT /firewalls/{name}": { name: string; query?: { defer_references?: boolean }; body: FirewallOptions; answer: unknown };
  "DELETE /firewalls/{name}": { name: string; query?: { defer_references?: boolean }; answer: unknown };
  "GET /networks/{name}/vms": { name: string; answer: NetworkUsers };
  "GET /firewalls/{name}/vms": { name: string; answer: NetworkUsers };
  "GET /vms/{uuid}/firewall": { uuid: string; answer: VmFirewall };
  "GET /firewalls/{name}/status": { name: string; answer: FirewallStatus };
  "GET /firewall-explanation": { query: { from: string; to: string; protocol: string; port?: number | string }; answer: FirewallExplanation };
  "GET /blocked-connections": { answer: BlockedConnections };
  "DELETE /blocked-connections": { answer: BlockedConnections };
  "GET /address-sets": { answer: AddressSetListAnswer };
  "GET /address-sets/{name}": { name: string; answer: AddressSet };
  "POST /address-sets/{name}": { name: string; body: AddressSetOptions; answer: unknown };
  "PUT /address-sets/{name}": { name: string; body: AddressSetOptions; answer: unknown };
  "DELETE /address-sets/{name}": { name: string; answer: unknown };
  "GET /port-forwards": { answer: PortForwardListAnswer };
  "GET /port-forwards/{name}": { name: string; answer: PortForward };
  "POST /port-forwards/{name}": { name: string; query?: { defer_references?: boolean; replaces?: string }; body: PortForwardOptions; answer: unknown };
  "PUT /port-forwards/{name}": { name: string; query?: { defer_references?: boolean; replaces?: string }; body: PortForwardOptions; answer: unknown };
  "DELETE /port-forwards/{name}": { name: string; answer: unknown };
  "POST /vms/{uuid}/adopt-nics": { uuid: string; body?: NicAdoptionOptions; answer: unknown };
  "GET /ha": { answer: HaStatus };
  "GET /vms/{uuid}/ha": { uuid: string; answer: HaVm | undefined };
  "PUT /vms/{uuid}/ha": { uuid: string; body?: HaPolicyChange; answer: unknown };
  "DELETE /vms/{uuid}/ha": { uuid: string; answer: unknown };
  "GET /hosts/{uuid}/ha": { uuid: string; answer: HaHost | undefined };
  "POST /hosts/{uuid}/ha/evict": { uuid: string; body?: HaEvictOptions; answer: HaEviction };
  "PUT /ha/freeze": { body: HaFreezeOptions; answer: HaFreeze };
  "DELETE /ha/freeze": { answer: unknown };
  "POST /hosts/{uuid}/confirm-dead": { uuid: string; answer: Death };
  "GET /fence-devices": { answer: FenceDeviceList };
  "GET /hosts/{uuid}/fence-device": { uuid: string; answer: HostFenceDevice };
  "PUT /hosts/{uuid}/fence-device": { uuid: string; body: FenceDeviceOptions; answer: unknown };
  "DELETE /hosts/{uuid}/fence-device": { uuid: string; answer: unknown };
  "POST /hosts/{uuid}/fence-device/test": { uuid: string; query?: { from?: string }; answer: FenceTest };
  "GET /vms/{uuid}/tunnel": { uuid: string; query?: { port?: string }; answer: unknown };
  "GET /vms/{uuid}/tunnel/target": { uuid: string; answer: TunnelTarget };
  "GET /launch": { answer: LaunchChoices };
  "POST /launch": { query?: { duplicate_name?: string }; body: LaunchOptions; answer: unknown };
  "POST /launch?dry_run=true": { query?: { duplicate_name?: string }; body: LaunchOptions; answer: DefinitionVerdict };
  "GET /vms/{uuid}/history": { uuid: string; query?: { range?: string }; answer: UsageHistory };
  "GET /hosts/{uuid}/history": { uuid: string; query?: { range?: string }; answer: UsageHistory };
  "GET /storage/{uuid}/history": { uuid: string; query?: { range?: string; host?: string }; answer: PoolHistory };
  "GET /cluster/history": { query?: { range?: string }; answer: ClusterHistory };
  "GET /objects/remotes": { answer: RemoteObjectListAnswer };
  "GET /objects/remotes/{name}": { name: string; answer: ClusterObject };
  "GET /objects/replications": { answer: ReplicationObjectListAnswer };
  "GET /objects/replications/{name}": { name: string; answer: ClusterObject };
  "GET /remotes": { answer: RemoteList };
  "POST /remotes/{name}/invitation": { name: string; body?: RemoteInviteOptions; answer: RemoteInvitation };
  "POST /remotes/{name}": { name: string; body: RemoteAddOptions; answer: unknown };
  "PUT /remotes/{name}": { name: string; body: RemoteUpdateOptions; answer: unknown };
  "DELETE /remotes/{name}": { name: string; query?: { force?: boolean }; answer: unknown };
  "POST /remotes/{name}/confirm-down": { name: string; answer: unknown };
  "PUT /remotes/{name}/fence-device": { name: string; body: RemoteFenceOptions; answer: unknown };
  "GET /replicas": { query?: { confirm?: boolean }; answer: ReplicaList };
  "PUT /vms/{uuid}/replication": { uuid: string; body: ReplicateOptions; answer: unknown };
  "POST /vms/{uuid}/switchover": { uuid: string; body?: SwitchoverOptions; answer: unknown };
  "POST /replicas/{uuid}/sync": { uuid: string; answer: unknown };
  "POST /replicas/{uuid}/verify": { uuid: string; answer: unknown };
  "POST /replicas/{uuid}/promote": { uuid: string; body?: PromoteOptions; answer: unknown };
  "POST /replicas/{uuid}/test": { uuid: string; body?: ReplicaTestOptions; answer: unknown };
  "POST /replicas/{uuid}/failback": { uuid: string; answer: unknown };
  "DELETE /replicas/{uuid}": { uuid: string; query?: { force?: boolean }; answer: unknown };
  "GET /remote-shares": { answer: RemoteShareList };
  "GET /remote-overview": { answer: RemoteOverview };
  "POST /remotes/{name}/login": { name: string; body?: RemoteLoginOptions; answer: RemoteLogin };
  "GET /hosts/{uuid}/directories": { uuid: string; answer: HostDirectoryList };
  "POST /hosts/{uuid}/directories": { uuid: string; body: DirectoryAdoption; answer: HostDirectory };
  "POST /hosts/{uuid}/directories?dry_run=true": { uuid: string; body: DirectoryAdoption; answer: HostDirectory };
  "DELETE /hosts/{uuid}/directories": { uuid: string; query: { directory: string }; answer: HostDirectory };
  "DELETE /hosts/{uuid}/directories?dry_run=true": { uuid: string; query: { directory: string }; answer: HostDirectory };
  "POST /import-surveys": { body: ImportSurveyOptions; answer: ImportSurvey };
  "POST /imports": { body: ImportPlan; answer: unknown };
  "POST /imports?dry_run=true": { body: ImportPlan; answer: ImportPlanVerdict };
  "GET /imports": { answer: ImportRecordList };
  "POST /imports/{uuid}/undo": { uuid: string; answer: unknown };
  "GET /import-logins": { answer: ImportLoginUrls };
  "POST /import-logins": { body: ImportLogin; answer: unknown };
  "DELETE /import-logins": { query: { url: string }; answer: unknown };
  "POST /cluster/tests": { body?: ClusterTestOptions; answer: unknown };
  "GET /cluster/tests/{uuid}": { uuid: string; query?: { offset?: string }; answer: ClusterTestStatus };
  "GET /hosts/{uuid}/support": { uuid: string; answer: HostSupport };
  "GET /hosts/{uuid}/facts": { uuid: string; answer: HostFacts };
  "GET /hosts/{uuid}/log": { uuid: string; query?: { lines?: number | string; level?: string }; answer: LogTail };
  "GET /vms/{uuid}/qemu/log": { uuid: string; query?: { lines?: number | string }; answer: LogTail };
  "GET /vms/{uuid}/isolation": { uuid: string; answer: VmIsolation };
  "POST /vms/{uuid}/isolation": { uuid: string; answer: unknown };
  "DELETE /vms/{uuid}/isolation": { uuid: string; answer: unknown };
  "GET /vms/{uuid}/bottlenecks": { uuid: string; answer: VmBottlenecks };
  "GET /snapshots": { query?: { name?: string; sizes?: boolean }; answer: ClusterSnapshotList };
  "GET /hosts/{uuid}/snapshots": { uuid: string; query?: { name?: string; sizes?: boolean }; answer: ClusterSnapshotList };
  "GET /vms/{uuid}/snapshots/files": { uuid: string; query: { name: string; path: string; filesystem?: string }; answer: BackupFiles };
  "GET /vms/{uuid}/snapshots/file": { uuid: string; query: { name: string; path: string; filesystem?: string }; answer: unknown };
  "GET /search": { query: { q: string; limit?: number | string }; answer: SearchResults };
  "GET /hosts/{uuid}/search": { uuid: string; query: { q: string }; answer: HostSearchResults };
  "GET /teams": { answer: TeamList };
  "GET /teams/{name}": { name: string; answer: Team };
  "PUT /teams/{name}": { name: string; body: TeamOptions; answer: unknown };
  "DELETE /teams/{name}": { name: string; answer: unknown };
  "POST /teams/{name}/plan": { name: string; body: HandOverOptions; answer: HandOverPlan };
  "POST /users": { body: UserInviteOptions; answer: InvitedUser };
  "GET /users": { answer: UserAccountList };
  "GET /users/{name}": { name: string; answer: UserAccount };
  "PUT /users/{name}": { name: string; body: UserUpdateOptions; answer: unknown };
  "DELETE /users/{name}": { name: string; query?: { revoke?: boolean }; answer: unknown };
  "GET /users/{name}/credentials": { name: string; answer: UserCredentials };
  "POST /users/{name}/disable": { name: string; answer: unknown };
  "POST /users/{name}/enable": { name: string; answer: unknown };
  "DELETE /users/{name}/sessions": { name: string; answer: unknown };
  "DELETE /login/sessions": { answer: unknown };
  "POST /users/{name}/reset": { name: string; query?: { keep_second_factor?: boolean }; answer: InvitedUser };
  "PUT /login/policy": { body: LoginPolicyOptions; answer: unknown };
  "GET /login/policy": { answer: LoginPolicy };
  "POST /login": { body: LoginOptions; answer: Login };
  "POST /enrolment/seed": { body: EnrolmentRequest; answer: EnrolmentOffer };
  "POST /enrolment": { body: Enrolment; answer: Enrolled };
  "GET /account": { answer: OwnAccount };
  "PUT /account/password": { body: PasswordChange; answer: unknown };
  "POST /account/seed": { answer: EnrolmentOffer };
  "PUT /account/authenticator": { body: AuthenticatorChange; answer: unknown };
  "POST /account/recovery-codes": { body: LoginFactors; answer: RecoveryCodes };
  "DELETE /account/sessions/{name}": { name: string; answer: unknown };
}
