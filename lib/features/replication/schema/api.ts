// SPDX-License-Identifier: GPL-2.0-or-later
/** The requests and answers for users. */
import { ROLES as USER_ROLES } from "../../../model/access/principal.ts";
import { deviceAddress } from "../../../model/cluster/fence.ts";
import { newNameProblem } from "../../../model/definition/validate.ts";
import { LABEL, LABEL_RULE } from "../../../model/placement_rules.ts";
import { flag, int32, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import { JOB_SETTINGS, SelectorSchema } from "../../../wire/jobs.ts";
import * as z from "../../../wire/zod.ts";
import { isBitrate } from "../model/bitrate.ts";
import { ROLES } from "../model/roles.ts";
import { Address, FilePool, SelectionSchema, SettingsSchema } from "./objects.ts";
import { TRASH_DAYS_MAX } from "../model/trash.ts";
import { SOURCE_STATES } from "../model/source_state.ts";
import { MessageFieldsSchema } from "../../../wire/message_fields.ts";

const TRASH_DAYS = "Days for which this cluster keeps what the remote deletes or overwrites of its replicas";
const SHARE = "Lets its users see this cluster's VMs and problems, and sign in here with up to this role";
const ACCEPTS_MEMORY = "Whether it may move guests here with their memory, which QEMU then has to parse";

const RemoteSettings = z.strictObject({
  quota: int64("MiB that its replicas may take here; 0: unlimited").optional(),
  bitrate: int64("Bits per second that all hosts together may send to it; 0: unlimited").refine(
    isBitrate,
    "must be 0, or from 100 kbit/s to 1000 Gbit/s",
  ).optional(),
  trashdays: int32(`${TRASH_DAYS}; 0: not at all`, TRASH_DAYS_MAX).optional(),
  acceptsmemory: flag(ACCEPTS_MEMORY).optional(),
  pool: FilePool.openapi({ description: "The pool for disks that its map does not name" }).optional(),
  host: Uuid.openapi({ description: "The host that serves it and keeps its replicas" }).optional(),
});

export const RemoteInviteOptions = RemoteSettings.extend({
  address: Address.openapi({ description: "Where the other cluster reaches this one" }).optional(),
}).openapi("RemoteInviteOptions");

export const RemoteInvitation = z.object({
  token: text("It works once"),
  address: text("HOST:PORT"),
  expires: timestamp("When the token expires"),
}).openapi("RemoteInvitation");

export const RemoteAddOptions = RemoteSettings.extend({
  token: text("From the other cluster's invitation")
    .regex(/^vxr_[0-9a-f]{96}$/, "must be the whole token that virtx remote invite has printed"),
  address: Address,
  ownaddress: Address.openapi({ description: "Where the other cluster reaches this one" }).optional(),
}).openapi("RemoteAddOptions");

const Selector = SelectorSchema.strict()
  .refine((filters) => Object.keys(filters).length > 0, "must have at least one filter");

const SelectOptions = SettingsSchema.partial().extend({
  name: text("By default that of the selector with these filters, or one that is derived from them")
    .regex(LABEL, LABEL_RULE).optional(),
  selector: Selector,
  exclude: JOB_SETTINGS.exclude.optional(),
}).strict().openapi("ReplicationSelectorOptions");

export const RemoteUpdateOptions = RemoteSettings.extend({
  address: Address.optional(),
  share: z.enum([...USER_ROLES, "none"]).openapi({ description: SHARE }).optional(),
  select: SelectOptions.optional()
    .openapi({ description: "Adds or changes a selector. VMs are replicated as soon as they match it" }),
  deselect: Selector.optional().openapi({ description: "Removes a selector. Its VMs stay replicated" }),
}).openapi("RemoteUpdateOptions");

export const RemoteFenceOptions = z.strictObject({
  host: text("The name of the remote's host; by default its only one").optional(),
  address: text("redfish://HOST[:PORT] or ipmi://HOST[:PORT]; empty removes the device")
    .refine((address) => address === "" || deviceAddress(address), "must begin with redfish:// or ipmi://"),
  user: text("The device's user").max(128).optional(),
  password: z.string().max(128).openapi({ description: "No answer ever has it", writeOnly: true }).optional(),
  system: Uuid.openapi({ description: "The UUID that the device reports; by default the host's" }).optional(),
  fingerprint: text("For Redfish: the SHA-256 of the device's certificate")
    .regex(/^(?:[0-9A-Fa-f]{2}:?){32}$/, "must be a SHA-256 in hexadecimal digits").optional(),
}).openapi("RemoteFenceOptions");

export const RemoteList = z.object({
  items: z.array(
    z.object({
      name: text("Its name in this cluster"),
      state: z.enum(["invited", "online", "unreachable"]),
      error: text("Why it is unreachable"),
      error_fields: MessageFieldsSchema,
      address: text("HOST:PORT; empty while it is only invited"),
      host: Uuid.openapi({ description: "The host that serves it" }),
      pool: text("The pool for disks that its map does not name"),
      quota: int64("MiB; 0: unlimited"),
      bitrate: int64("Bits per second that may be sent to it; 0: unlimited").optional(),
      share: z.enum(USER_ROLES).openapi({ description: `${SHARE}. Missing for none` }).optional(),
      peershare: z.enum(USER_ROLES).openapi({ description: "The same for this cluster's users there" })
        .optional(),
      acceptsmemory: flag(ACCEPTS_MEMORY).optional(),
      trashdays: int32(TRASH_DAYS).optional(),
      peertrashdays: int32(
        "The remote's own setting, for this cluster's replicas there. Missing unless it is online",
      ).optional(),
      sending: int32("How many VMs are replicated to it"),
      receiving: int32("How many replicas it has here"),
      hosts: z.array(z.object({ name: text("Its name"), fenced: flag("Whether it has a fence device") })),
      downuntil: timestamp("Until when VMs start without its answer"),
      selections: z.array(SelectionSchema).openapi({ description: "VMs that match are replicated to it" }),
    }).openapi("Remote"),
  ),
}).openapi("RemoteList");

export const ReplicateOptions = SettingsSchema.partial()
  .extend({ remote: text("The name of the remote. Needed at first").optional() })
  .strict().openapi("ReplicateOptions");

/** What only the host that sends or keeps a replica knows. */
const ProgressSchema = z.object({
  uuid: Uuid,
  synced: timestamp("The time that the replica shows"),
  late: flag("Whether that is too long ago"),
  activity: text("What is being done, or empty"),
  error: text("Why the last cycle has failed, or empty"),
  error_fields: MessageFieldsSchema,
  obstacle: text("What would prevent a promotion, or empty"),
  obstacle_fields: MessageFieldsSchema,
  sent: int64("Bytes that the last cycle has sent"),
  size: int64("Bytes that the replica takes here"),
  points: z.array(
    z.object({
      id: Uuid,
      taken: timestamp("The time that it shows"),
      suspect: flag("Whether the replica was found to be wrong while it had this point").optional(),
      held: flag("Whether it is kept for the trashdays of the remote, whatever the source does").optional(),
    }),
  )
    .openapi({ description: "For a replica here, the oldest first" }),
  verified: timestamp("When it was last compared with its source; 0 if never").optional(),
  difference: text("At the source: what the last verification has found wrong, or empty").optional(),
  order: int32("The VM's start order").optional(),
  delay: int32("Its start delay in seconds").optional(),
});
export type Progress = z.DataOf<typeof ProgressSchema>;

export const ProgressList = z.object({ items: z.array(ProgressSchema) }).openapi("ReplicaProgressList");

const PresenceSchema = z.enum(["present", "absent", "unknown"]);
export type Presence = z.DataOf<typeof PresenceSchema>;

export const ReplicaListQuery = z.strictObject({
  confirm: z.enum(["true", "false"]).optional().openapi({
    description: "true: ask the remotes whether they still have the replicas",
  }),
});

export const ReplicaList = z.object({
  items: z.array(
    ProgressSchema.extend({
      name: text("The VM's name"),
      remote: text("The name of the remote; empty if that was deleted"),
      role: z.enum(ROLES).openapi({ description: "This cluster's part" }),
      generation: int32("Each promotion raises it"),
      losses: z.array(z.string()).optional()
        .openapi({ description: "What a switchover or a promotion would lose, as of the last cycle" }),
      sourcestate: z.enum(SOURCE_STATES).openapi({
        description: "For a replica here: what its source last reported of the VM",
      }).optional(),
      atremote: PresenceSchema.optional()
        .openapi({ description: "At the source, with confirm: whether the remote has the replica now" }),
      discarded: timestamp("For a replica here: when its source deleted it. Missing if it has not")
        .optional(),
      keptuntil: timestamp("When such a replica is deleted. Missing if its remote is gone").optional(),
      ...SettingsSchema.shape,
    }).openapi("Replica"),
  ),
}).openapi("ReplicaList");

export const Synced = z.object({ sent: int64("Bytes that were sent") }).openapi("ReplicaSynced");

export const Verified = z.object({
  differing: int64("Bytes that were found to be wrong, and were repaired"),
  parts: z.array(text("The path of a disk that was wrong, or the name of another part")),
  sent: int64("Bytes that were sent, with the hashes"),
}).openapi("ReplicaVerified");

export const SwitchoverOptions = z.strictObject({
  force: z.int().min(0).max(1).openapi({ description: "1: stop the guest by force" }).optional(),
  force_after: int32("Stop it by force after so many seconds", 86_400, 1).optional(),
  allow_weaker_firewall: flag("Also if the remote would let traffic through that is blocked here").optional(),
  suspend: flag("Move the guest with its memory, instead of shutting it down").optional(),
  no_replica: flag("End the replication with the move. The disks here go to the trash").optional(),
  remote: text("The name of the remote. A VM that has no replica yet is copied there first").optional(),
  pools: SettingsSchema.shape.pools.optional(),
  networks: SettingsSchema.shape.networks.optional(),
}).openapi("SwitchoverOptions");

const PointChoice = Uuid.openapi({ description: "The point in time; by default the latest" }).optional();

export const PromoteOptions = z.strictObject({
  point: PointChoice,
  name: text("Another name for the VM").refine((name) => !newNameProblem(name), "must be a name for a VM")
    .optional(),
  networks: SettingsSchema.shape.networks.optional(),
  start: flag("Whether to start it. Default: true").optional(),
  allow_weaker_firewall: flag("Leave NICs connected whose firewall is weaker than at the source").optional(),
  keep_stopped: flag("Do not start a VM that was stopped at its source").optional(),
  fence: flag("If the source does not answer, power its hosts off by their fence devices").optional(),
  confirm: flag("If the source does not answer, you vouch that the VM does not run there").optional(),
}).openapi("PromoteOptions");

export const TestOptions = z.strictObject({
  point: PointChoice,
  deadline: int32("Seconds for its guest agent to answer. Default: 300", 3_600, 1).optional(),
}).openapi("ReplicaTestOptions");

export const Tested = z.object({ seconds: int32("How long the boot took") }).openapi("ReplicaTested");
