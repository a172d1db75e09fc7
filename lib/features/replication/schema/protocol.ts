// SPDX-License-Identifier: GPL-2.0-or-later
/** What two clusters ask each other. Unknown fields are ignored, since their versions may differ. */
import { DISK_MAX_MIB } from "../../../model/limits.ts";
import { Uuid } from "../../../wire/fields.ts";
import { MessageFieldsSchema } from "../../../wire/message_fields.ts";
import * as z from "../../../wire/zod.ts";
import { BATCH_PIECES } from "../model/pieces.ts";
import { BLOCK_BYTES } from "../../../model/storage/disk_ranges.ts";
import { ROLES } from "../model/roles.ts";
import { Address, Digest, FilePool, RemoteHosts, SettingsSchema } from "./objects.ts";
import { TRASH_DAYS_MAX } from "../model/trash.ts";
import { SOURCE_STATES } from "../model/source_state.ts";
import { RoleSchema } from "./sharing.ts";
import { LossesSchema, SourceReportSchema } from "./losses.ts";

export { REQUEST_HEADER, RequestProgress } from "../../../peers/incoming_requests.ts";

/** Carries `<ID of the remote>.<key>`. */
export const CREDENTIAL_HEADER = "x-virtx-remote";
/** The sender's limit for all of its hosts, in bit/s. The answer has the milliseconds to pause for. */
export const BITRATE_HEADER = "x-virtx-remote-bitrate";
export const PAUSE_HEADER = "x-virtx-remote-pause";
/** The Content-Encoding of compressed bodies. Answers offer it by Accept-Encoding (RFC 7694). */
export const COMPRESSED = "x-zstd-chunks";

const DISKS_MAX = 64;

const Offset = z.int().min(0);
const Generation = z.int().min(1).max(2 ** 31);
const Line = z.string().max(4_096).regex(/^\P{Cc}*$/u, "must not have control characters");
const Basis = z.string().regex(/^([0-9a-f-]{36})?$/);

export const DiskKey = z.string().regex(/^[A-Za-z0-9][\w.-]{0,63}$/);
export const StateDigestsSchema = z.object({
  xml: Digest,
  uefi: Digest.optional(),
  tpm2: Digest.optional(),
  tpm12: Digest.optional(),
});
export const DiskSchema = z.object({
  key: DiskKey,
  path: Line,
  bytes: z.int().min(512).max(DISK_MAX_MIB * 2 ** 20).multipleOf(512),
});

export const Hello = z.object({
  authorities: z.string().max(32_768),
  hosts: RemoteHosts,
  /** Those that all of its hosts have. A remote that sends none is too old, and has to be told so. */
  capabilities: z.array(z.string().max(64)).max(256).optional(),
  /** For how long it keeps what the other side deletes or overwrites. */
  trashDays: z.int().min(0).max(TRASH_DAYS_MAX).optional(),
  /** The highest role that the other side's users get. */
  share: RoleSchema.optional(),
}).openapi("RemoteHello");
export const Pairing = Hello.extend({ secret: Digest, key: Digest, address: Address, cluster: Uuid })
  .openapi("RemotePairing");
export const Paired = Hello.extend({ id: Uuid }).openapi("RemotePaired");

export const Question = z.object({
  /** The asker's, if it is the source. */
  generation: Generation.optional(),
  /** Ends the asker's session first, and waits for a promotion that has begun. */
  settles: z.boolean().optional(),
}).openapi("ReplicaQuestion");
export const StandingSchema = z.object({
  role: z.enum([...ROLES, "none"]),
  generation: z.int().min(0),
  hasVm: z.boolean(),
  isRunning: z.boolean(),
  origin: Uuid.optional(),
}).openapi("ReplicaStanding");
export const OfGeneration = z.object({ generation: Generation }).openapi("ReplicaGeneration");

export const Begin = z.object({
  generation: Generation,
  name: Line.max(255),
  settings: SettingsSchema,
  disks: z.array(DiskSchema.extend({
    pool: FilePool.optional(),
    /** The space that the disk takes at the source, which is promised to its first copy. */
    usedMiB: z.int().nonnegative().optional(),
  })).min(1).max(DISKS_MAX)
    .refine((disks) => new Set(disks.map(({ key }) => key)).size === disks.length, "must have distinct keys"),
  /** Instead of the setting. */
  keep: SettingsSchema.shape.keep.optional(),
  /** Whether the stored state is to be checked against its digests. */
  verifies: z.boolean().optional(),
}).openapi("ReplicaBegin");
export type AnnouncedDisk = z.DataOf<typeof Begin>["disks"][number];
export const Begun = z.object({
  session: Uuid,
  point: Uuid.optional(),
  /** `isPartial`: an earlier session has written to the disk. */
  disks: z.array(z.object({ key: DiskKey, basis: Basis, isPartial: z.boolean() })),
  /** The digests of the state that the replica has. */
  state: z.array(Digest),
  /** What cannot be read of the latest point, and so has to be sent again. */
  damage: z.object({ bytes: Offset, parts: z.array(Line).max(2 * DISKS_MAX) }).optional(),
  /** Whether that point was stored for a source of 0.4.0, which may have trusted a bitmap wrongly. */
  isFromOldSource: z.boolean().optional(),
}).openapi("ReplicaBegun");

export const ExtentsQuestion = z.object({ disk: DiskKey, offset: Offset }).openapi("ReplicaExtentsQuestion");
export const Extents = z.object({ items: z.array(z.object({ offset: Offset, length: Offset })), end: Offset })
  .openapi("ReplicaExtents");

export const DigestsQuestion = z.object({
  disk: DiskKey,
  ranges: z.array(z.object({ offset: Offset, length: z.int().min(1).max(BLOCK_BYTES) })).max(BATCH_PIECES),
}).openapi("ReplicaDigestsQuestion");
export const Digests = z.object({ items: z.array(z.string()) }).openapi("ReplicaDigests");

export const Bases = z.object({
  bases: z.record(DiskKey, Basis),
  /** Whether a verification has found the replica to be wrong. */
  differs: z.boolean().optional(),
  /** The space that the changes which follow will take, where that is known. It is promised to them. */
  pendingMiB: z.record(DiskKey, z.int().nonnegative()).optional(),
}).openapi("ReplicaBases");
export const Commit = Bases.omit({ pendingMiB: true }).extend({
  /** How long ago the VM was like this. The clocks of two clusters need not agree. */
  ageMs: Offset,
  state: StateDigestsSchema,
  /** Instead of the setting. */
  keep: SettingsSchema.shape.keep.optional(),
  /** How long ago the replica was verified, if ever. */
  verification: z.object({ ageMs: Offset.optional() }),
  reported: SourceReportSchema.optional(),
}).openapi("ReplicaCommit");
export const Committed = z.object({
  point: Uuid,
  obstacle: z.string(),
  obstacle_fields: MessageFieldsSchema,
  losses: LossesSchema,
})
  .openapi("ReplicaCommitted");

/** Whether the remote must refuse if its firewall would be weaker. */
const KeepsFirewall = z.boolean().optional();
const CpuWord = z.string().regex(/^[\w.+-]{1,64}$/);
/** See RuntimeFacts. It is all that a remote may say about the hardware of a guest that it has suspended. */
const SuspendedGuest = z.object({
  cpu: z.object({
    model: CpuWord,
    vendor: CpuWord.optional(),
    added: z.array(CpuWord).max(1_024),
    removed: z.array(CpuWord).max(1_024),
  }).optional(),
  firmware: z.object({ loader: z.string().max(4_096), isSecure: z.boolean(), hasSmm: z.boolean() })
    .optional(),
  hasSeed: z.boolean(),
  hidesTrim: z.boolean().optional(),
  memoryBases: z.array(z.string().regex(/^(0x[0-9a-f]{1,16})?$/)).max(256),
  pluggedMemory: z.array(z.object({
    mib: z.int().min(1),
    requestedMiB: z.int().min(0),
    bus: z.int().min(0).max(255),
    slot: z.int().min(0).max(31),
  })).max(256),
});
/** The length of QEMU's stream. */
export const MemoryBegin = z.object({ bytes: z.int().min(1) }).openapi("ReplicaMemoryBegin");

export const TakeoverCheck = z.object({
  guest: SuspendedGuest.optional(),
  generation: Generation,
  keepsFirewall: KeepsFirewall,
  /** The definition and the settings that the next cycle will bring. */
  xml: z.string().optional(),
  settings: SettingsSchema.optional(),
  /** The disks that the first cycle will bring, if the remote may have no point yet. */
  disks: Begin.shape.disks.optional(),
  reported: SourceReportSchema.optional(),
}).openapi("ReplicaTakeoverCheck");
/** In one request. */
export const REPORTS_MAX = 200;
const StateReportSchema = z.object({
  vm: Uuid,
  generation: Generation,
  state: z.enum(SOURCE_STATES),
  hasGuest: z.boolean(),
  /** Whether the remote has acknowledged this state before. */
  isRepeated: z.boolean().optional(),
});
export type StateReport = z.DataOf<typeof StateReportSchema>;
export const States = z.object({ items: z.array(StateReportSchema).max(REPORTS_MAX) }).openapi(
  "ReplicaStates",
);
/** `twins` have a guest in both clusters. */
export const StatesAnswer = z.object({ twins: z.array(Uuid) }).openapi("ReplicaStatesAnswer");

export const LastCycle = z.object({ id: Uuid }).openapi("ReplicaLastCycle");
export const LastCycleAnswer = z.object({ isDone: z.boolean(), failure: z.string().optional() }).openapi(
  "ReplicaLastCycleAnswer",
);

export const Takeover = z.object({
  point: Uuid,
  starts: z.boolean(),
  keepsFirewall: KeepsFirewall,
  /** Set if the session has got the guest's memory. */
  guest: SuspendedGuest.optional(),
  /** Whether the replication ends with the move. */
  isFinal: z.boolean().optional(),
}).openapi("ReplicaTakeover");
export const Outcome = z.object({
  warnings: z.array(z.string()),
  /** Only from a check. A takeover has them among its warnings. */
  losses: LossesSchema.optional(),
  /** Only from a check: the jobs, groups, forwards and teams that the VM gets there. */
  associations: z.array(z.object({ kind: z.string(), name: z.string() })).readonly().optional(),
  /** Set by each check. Without it, a source of 0.7.0 compares the firewalls itself. */
  comparesFirewalls: z.boolean().optional(),
  /** Why the VM has not started, although it is there. */
  failure: z.string().optional(),
}).openapi("ReplicaOutcome");
export const Done = z.object({}).openapi("ReplicaDone");
