// SPDX-License-Identifier: GPL-2.0-or-later
import { isPoolPath } from "../../../model/definition/new_paths.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { pathProblem } from "../../../model/rules.ts";
import { diskRef } from "../../../model/storage/disk_ref.ts";
import { BY_NAME, type ObjectKind } from "../../../registry/cluster_objects.ts";
import { parseAddress } from "../../../std/address.ts";
import { flag, int32, text, Uuid } from "../../../wire/fields.ts";
import { SelectorSchema } from "../../../wire/jobs.ts";
import * as z from "../../../wire/zod.ts";
import { ROLES } from "../model/roles.ts";
import { EVERY_MAX_S, EVERY_MIN_S, KEEP_MAX, MAP_ENTRIES_MAX, VERIFY_MAX_S } from "../model/settings.ts";
import { SOURCE_STATES } from "../model/source_state.ts";
import { RoleSchema } from "./sharing.ts";
import { LossesSchema, SourceReportSchema } from "./losses.ts";

export const Digest = z.string().regex(/^[0-9a-f]{64}$/, "must be 64 hexadecimal digits");

export const FilePool = z.string().max(1_024).refine(
  (path) => path === SHARED_ROOT || isPoolPath(path) && diskRef(path).inFilePool && !pathProblem(path),
  "must be the path of a file pool",
);

export const Address = text("HOST:PORT of its API").max(300)
  .refine((address) => parseAddress(address) !== undefined, "must be HOST:PORT");

const NetworkName = z.string()
  .regex(/^((bridge|network):)?[\w.-]{1,64}$/, "must be NAME, bridge:NAME or network:NAME");

function mapTo(value: z.ZodString, description: string): z.ZodRecord<z.ZodString, z.ZodString> {
  return z.record(z.string().max(1_024), value)
    .refine(
      (map) => Object.keys(map).length <= MAP_ENTRIES_MAX,
      `must have at most ${MAP_ENTRIES_MAX} entries`,
    )
    .openapi({ description });
}

export const SettingsSchema = z.object({
  every: int32("Seconds between two cycles", EVERY_MAX_S, EVERY_MIN_S),
  keep: int32("How many earlier points in time the replica keeps", KEEP_MAX),
  bandwidth: int32("MiB/s; 0: unlimited", 1_000_000),
  pools: mapTo(FilePool, "The remote's pools, by the paths of the VM's pools"),
  networks: mapTo(NetworkName, "The remote's networks (NAME, bridge:NAME, network:NAME), by the VM's"),
  verify: int32("Seconds between two verifications; 0: none. Default: 30 days", VERIFY_MAX_S).optional(),
  startalone: flag("Whether the VM starts while the remote is silent, at the risk of running twice")
    .optional(),
});

export const RemoteHosts = z.array(z.object({ uuid: Uuid, name: z.string().max(255) })).max(2_000);

/** VMs that are replicated as soon as they match. */
export const SelectionSchema = z.object({
  name: text("Unique among the selectors of all remotes"),
  selector: SelectorSchema,
  exclude: z.array(Uuid).openapi({ description: "VMs that are left out" }),
  settings: SettingsSchema,
});
export type Selection = z.DataOf<typeof SelectionSchema>;

const RemoteSchema = z.object({
  name: z.string(),
  /** Both clusters know each other by the same ID. */
  id: Uuid,
  /** The host of this cluster that serves the remote and keeps its replicas. */
  host: Uuid,
  /** MiB, or 0 for no limit. */
  quota: z.int().min(0),
  /** What all hosts together may send to it, in bit/s. Missing or 0 for no limit. */
  bitrate: z.int().min(0).optional(),
  pool: FilePool,
  /** The highest role that the remote's users get here. Missing unless this cluster is shared with it. */
  share: RoleSchema.optional(),
  /** Whether this cluster's QEMU may load the memory of the remote's guests. */
  acceptsMemory: z.boolean().optional(),
  /** See model/trash.ts. Missing or 0: it can destroy its replicas. */
  trashDays: z.int().min(0).optional(),
  /** The replicas that it has lately deleted for good, with the first few names and the time of the last. */
  discards: z.object({ count: z.int(), names: z.array(z.string()), at: z.int() }).optional(),
  invitation: z.object({ digest: Digest, expires: z.int() }).optional(),
  /** Missing until the other cluster has accepted the invitation. */
  peer: z.object({
    address: z.string(),
    /** Its CAs, as PEM. */
    authorities: z.string(),
    /** Of the key that both clusters present. */
    keyDigest: Digest,
    hosts: RemoteHosts,
    /** The highest role that this cluster's users get there, as of the last greeting. */
    share: RoleSchema.optional(),
  }).optional(),
  /** Until when VMs may start without its answer. */
  downUntil: z.int().optional(),
  selections: z.array(SelectionSchema).optional(),
});
export type Remote = z.DataOf<typeof RemoteSchema>;

export const REMOTES: ObjectKind<Remote | undefined> = {
  name: "remotes",
  called: "the remotes",
  schema: RemoteSchema,
  absent: undefined,
  naming: BY_NAME,
};

const ReplicationSchema = z.object({
  vm: Uuid,
  name: z.string(),
  /** The ID of the remote. */
  remote: Uuid,
  role: z.enum(ROLES),
  generation: z.int().min(1),
  settings: SettingsSchema,
  /** Whether the remote may have a point of this generation. Until then it has nothing to promote. */
  isArmed: z.boolean(),
  /** For a replica: what its source has reported. */
  source: z.object({ generation: z.int(), state: z.enum(SOURCE_STATES), hasRun: z.boolean() }).optional(),
  /** For a replica: when its source deleted it. It is only kept for the `trashDays` of the remote. */
  discardedAt: z.int().optional(),
  /** For a replica: what came with its latest point. */
  reported: SourceReportSchema.optional(),
  /** As of the last cycle. They are stored, since they matter most when no cycle can run. */
  losses: LossesSchema.optional(),
  /**
   * For a source: the time of the replica's latest point, for the VM's next host or the next virtxd. It is
   * only stored when the VM has left its host or the replica is behind, so that regular cycles write nothing.
   */
  synced: z.object({ generation: z.int(), taken: z.number() }).optional(),
  /** See Standing. */
  origin: Uuid.optional(),
  /** For a VM that has arrived from the remote: see omittedDevices. */
  omitted: z.array(z.string()).optional(),
  /** The MAC addresses of the NICs that a promotion has disconnected, because of a weaker firewall. */
  linksDown: z.array(z.string()).optional(),
  /** For the role `yielded`. A switchover adds its last point, and the state of the disks at that point. */
  promise: z.object({
    id: Uuid,
    host: Uuid,
    point: Uuid.optional(),
    stamp: z.string().optional(),
    isSuspended: z.boolean().optional(),
    isFinal: z.boolean().optional(),
  }).optional(),
  /** After a move with the guest's memory, until that guest is known to run. */
  isResuming: z.boolean().optional(),
  /** After a final move: the record only stays until the former source has learned of the outcome. */
  isEnding: z.boolean().optional(),
  /** For the role `promoting`: all that was decided. */
  promotion: z.object({
    point: Uuid,
    name: z.string(),
    networks: SettingsSchema.shape.networks,
    /** By the keys of the disks. */
    paths: z.record(z.string(), z.string()),
    isSwitchover: z.boolean(),
    linksDown: z.array(z.string()).optional(),
    starts: z.boolean(),
    hasMemory: z.boolean().optional(),
    isFinal: z.boolean().optional(),
  }).optional(),
});
export type Replication = z.DataOf<typeof ReplicationSchema>;

/** This cluster's part in the replication of a VM, by the VM's UUID. */
export const REPLICATIONS: ObjectKind<Replication | undefined> = {
  name: "replications",
  called: "the replications",
  schema: ReplicationSchema,
  absent: undefined,
};
