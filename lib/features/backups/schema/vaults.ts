// SPDX-License-Identifier: GPL-2.0-or-later
/** A vault as both sides store it, and the requests and answers for users. */
import { BACKUP_NAME } from "../../../model/storage/backup.ts";
import { parseAddress } from "../../../std/address.ts";
import { flag, int32, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import { KeepSchema, RETENTION_FIELDS, SelectorSchema } from "../../../wire/jobs.ts";
import * as z from "../../../wire/zod.ts";
import { INVITATION_PREFIX } from "../model/vault.ts";
import { Digest } from "./vault_protocol.ts";

const YEAR_S = 366 * 86_400;

const Address = text("HOST:PORT of the source's API").max(300)
  .refine((address) => parseAddress(address) !== undefined, "must be HOST:PORT");

function interval(description: string): z.ZodType<number, number> {
  return int32(description, YEAR_S).refine((time) => time === 0 || time >= 60, "must be at least a minute");
}

/** A backup has its VM's definition, but neither its host nor its state. */
const Selector = SelectorSchema.pick({ name: true, vlanid: true, custom: true });
const SELECTOR_TEXT = { description: "Only VMs whose latest backup matches are pulled; none selects all" };

const SourceSettings = z.object({
  selector: Selector.openapi(SELECTOR_TEXT).optional(),
  exclude: z.array(text("A name or UUID at the source").min(1).max(255)).max(1_000).optional()
    .openapi({ description: "VMs that are not pulled" }),
  keep: KeepSchema.openapi({ description: "For each VM, by the time of arrival; empty keeps everything" }),
  timezone: text("The IANA time zone of retention"),
  quota: int64("MiB that its backups may take; 0: unlimited"),
  every: interval("Seconds between two pulls; 0: only on request"),
  expect: interval("It is a problem if no backup arrives for so many seconds, or none of one VM; 0: never"),
  test: interval("Seconds between two drills of each VM; 0: none"),
  bandwidth: int32("MiB/s; 0: unlimited", 1_000_000),
  compress: flag("Store new backups compressed with zstd"),
});

const SourceSchema = SourceSettings.extend({
  address: z.string(),
  /** Its CAs, as PEM. */
  authorities: z.string(),
  /** The host that pulls. */
  host: Uuid,
  pool: z.string(),
  added: z.int(),
});

/**
 * One end of a pairing: a vault that pulls from this cluster, or with `source` a cluster that it pulls from.
 */
export const StoredVaultSchema = z.object({
  name: z.string(),
  id: Uuid,
  invitation: z.object({ digest: Digest, expires: z.int() }).optional(),
  /** Of the key that the vault presents. */
  keyDigest: Digest.optional(),
  source: SourceSchema.optional(),
});
export type StoredVault = z.DataOf<typeof StoredVaultSchema>;
export type Source = Pick<StoredVault, "name" | "id"> & z.DataOf<typeof SourceSchema>;

export const InviteOptions = z.strictObject({
  address: Address.openapi({ description: "Where the vault reaches this cluster" }).optional(),
}).openapi("VaultInviteOptions");

export const Invitation = z.object({
  token: text("It works once"),
  address: text("HOST:PORT"),
  expires: timestamp("When the token expires"),
}).openapi("VaultInvitation");

export const UpdateOptions = SourceSettings.extend({
  ...RETENTION_FIELDS,
  selector: Selector.strict().openapi(SELECTOR_TEXT),
  address: Address,
}).partial()
  .strict()
  .openapi("VaultUpdateOptions");
export type UpdateOptions = z.DataOf<typeof UpdateOptions>;

export const AddOptions = UpdateOptions.extend({
  token: text("From the source's invitation").regex(
    new RegExp(`^${INVITATION_PREFIX}[0-9a-f]{96}$`),
    "must be the whole token that virtx vault invite has printed",
  ),
  address: Address,
  pool: text("The path of the file pool for its backups").max(1_024).optional(),
}).openapi("VaultAddOptions");
export type AddOptions = z.DataOf<typeof AddOptions>;

export const PullOptions = z.strictObject({
  vms: z.array(text("A name or UUID at the source").min(1).max(255)).max(1_000).optional()
    .openapi({ description: "Only these VMs" }),
  latest: flag(
    "Only the latest backup of each VM that is neither damaged nor suspect, and the latest with each disk that it lacks",
  ).optional(),
  before: text("With latest: only backups with an earlier name").regex(
    BACKUP_NAME,
    "must be like 20261226-153000",
  )
    .optional(),
}).openapi("VaultPullOptions");
export type PullOptions = z.DataOf<typeof PullOptions>;

export const PullResult = z.object({
  pulled: int32("Backups that have arrived"),
  bytes: int64("What was sent and received for them, without HTTP and TLS"),
  pruned: int32("Backups that retention has dropped"),
}).openapi("VaultPullResult");
export type PullResult = z.DataOf<typeof PullResult>;

export const AcceptOptions = z.strictObject({
  vms: z.array(Uuid).min(1).max(10_000).openapi({ description: "VMs whose alert was checked" }),
}).openapi("VaultAcceptOptions");

const VaultSchema = z.object({
  name: text("Its name"),
  role: z.enum(["vault", "source"]).openapi({
    description: "vault: it pulls from this cluster; source: this server pulls from it",
  }),
  state: z.enum(["invited", "expired", "waiting", "ok", "failed", "suspect"]).openapi({
    description: "waiting: no pull has ended yet; suspect: a VM has an alert",
  }),
  error: text("Why the last pull failed, or what is wrong at the vault; or empty"),
  pulled: timestamp("When a pull last ended; 0 if never"),
  vms: int32("How many VMs the vault holds"),
  invited: timestamp("For a vault with an unused invitation: when that expires").optional(),
  source: SourceSettings.extend({
    address: text("HOST:PORT"),
    host: Uuid,
    pool: text("The path of the pool with its backups"),
    size: int64("MiB that its backups take"),
  }).optional().describe("For a source"),
}).openapi("Vault");
export type Vault = z.DataOf<typeof VaultSchema>;

export const VaultList = z.object({ items: z.array(VaultSchema) }).openapi("VaultList");

export const HeldVmList = z.object({
  time: timestamp("When this was known; 0 if the vault has not reported yet"),
  expires: timestamp("At the source: after that, it is unknown whether the vault still has these").optional(),
  detailed: flag("Whether the vault reports incomplete. A report that 0.6 has left does not").optional(),
  more: flag("Whether the vault has more VMs than it could report"),
  items: z.array(
    z.object({
      vm: Uuid,
      taken: timestamp(
        "The instant of its latest backup that is intact, not suspect, and lacks no disks but skipped ones; 0 if none",
      ),
      tested: timestamp("When a backup of it was last booted; 0 if never"),
      passed: flag("Whether that drill has passed"),
      incomplete: z.object({
        taken: timestamp("Its instant"),
        lacks: z.array(text("The path of a disk or file")),
        complete: timestamp("The instant of the latest backup that lacks nothing; 0 if none"),
      }).optional().describe("Set if that backup lacks something, or if there are only partial ones"),
      name: text("At the vault: its name").optional(),
      backups: int32("At the vault: how many it has").optional(),
      size: int64("At the vault: MiB that they take").optional(),
      alert: text("At the vault: why none of them is pruned, or empty").optional(),
      overdue: flag("At the vault: whether its backups have stopped arriving").optional(),
      note: text("At the vault: why it gets no new backups, or empty").optional(),
    }).openapi("VaultVm"),
  ),
}).openapi("VaultVmList");
export type HeldVmList = z.DataOf<typeof HeldVmList>;
