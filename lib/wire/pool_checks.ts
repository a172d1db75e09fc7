// SPDX-License-Identifier: GPL-2.0-or-later
import { SHARED_ROOT } from "../model/paths.ts";
import { looksLikeShare, NFS_EXAMPLE, parseNfsExport } from "../model/storage/nfs_export.ts";
import { isPoolPath, POOL_PATH_RULE } from "../model/storage/pool.ts";
import { int64, text, Uuid } from "./fields.ts";
import { PoolWarningSchema } from "./storage.ts";
import * as z from "./zod.ts";

/** The check of a pool of files as JSON, between hosts and for clients. */

/** Where a host gets the steps of a check. */
export const POOL_STEP_PATH = "/cluster/pool-step";
/** How many locks of other hosts a host tries. */
export const LOCKS_TRIED = 3;

export const NfsSourceSchema = z.string().max(1_300).refine(
  (given) => typeof parseNfsExport(given) !== "string",
  { error: ({ input }) => String(parseNfsExport(String(input))) },
);

/** The body of StorageAdd. */
export const PoolAdditionSchema = z.strictObject({
  path: z.string().refine(isPoolPath, {
    error: ({ input }) =>
      looksLikeShare(`${input}`) ? `${POOL_PATH_RULE}; an NFS export is the source` : POOL_PATH_RULE,
  })
    .openapi({
      description: "Its mount point, below /vms/ds",
      example: "/vms/ds/fast",
    }),
  source: NfsSourceSchema.optional().openapi({
    description: "An NFS export that the hosts are to mount there, now and at each boot",
    example: NFS_EXAMPLE,
  }),
  host: Uuid.optional().openapi({
    description: "The only host that is to mount the source. By default all do",
  }),
  backups_only: z.boolean().optional().openapi({
    description:
      "true: it takes no disks, and its locks are not checked. false: it takes disks again. By default it stays as it is",
  }),
}).openapi("PoolAddition");

/** What one host asks of another. */
export const PoolStepSchema = z.object({
  step: z.enum(["write", "compare", "end", "add", "forget", "identify", "reload"]).openapi({
    description:
      "write: write a file, read it back, and lock it. compare: read the files of other hosts, and try their " +
      "locks. end: unlock and remove the file. add: record the pool. forget: remove its records. " +
      "identify: give its file system an ID. reload: read its failed checks again",
  }),
  path: z.string().refine((path) => path === SHARED_ROOT || isPoolPath(path), POOL_PATH_RULE),
  check: Uuid.openapi({ description: "The id of the check, the same in all its steps" }),
  backups_only: z.boolean().optional().openapi({
    description: "For write: whether it need not be locked. For add: as in StorageAdd",
  }),
}).openapi("PoolStep");
export type PoolStep = z.output<typeof PoolStepSchema>;

/** What a host has found in a step. Each step fills its own fields. */
export const PoolFindingsSchema = z.object({
  problems: z.array(z.string()).max(100).default([]),
  conclusive: z.boolean().optional().openapi({
    description: "Whether the problems are faults of the pool, rather than a timeout or a busy host",
  }),
  warnings: z.array(PoolWarningSchema).max(100).default([]),
  filesystem: z.object({ id: Uuid.optional(), source: text("Its type, and what is mounted") }).optional()
    .openapi({ description: "What the host has mounted there" }),
  shared: z.boolean().optional().openapi({ description: "Whether that is of a type for several hosts" }),
  absent: z.boolean().optional().openapi({
    description: "Whether the host neither has nor expects the pool",
  }),
  expired: z.boolean().optional().openapi({ description: "Whether it had given up its lock before the end" }),
  client: text("See PoolOnHost").optional(),
  token: Uuid.optional().openapi({ description: "Names the file that it has written and locked" }),
  latency: int64("How long the write took, milliseconds").optional(),
  seen: z.array(Uuid).default([]).openapi({
    description: "The tokens of all files of this check that it finds",
  }),
  tried: z.array(z.object({ token: Uuid, locked: z.boolean() })).max(LOCKS_TRIED).default([]).openapi({
    description: "The files of other hosts that it has read, and whether it found them locked",
  }),
}).openapi("PoolFindings");
export type PoolFindings = z.output<typeof PoolFindingsSchema>;

const HostVerdictSchema = z.object({
  host: Uuid,
  name: text("Its name"),
  verdict: z.enum(["ok", "failed", "unknown"]).openapi({
    description: "unknown: the host is off, does not answer, or runs openSUSE/virtx",
  }),
  problems: z.array(z.string()).openapi({ description: "Why it is not ok" }),
  warnings: z.array(PoolWarningSchema),
  latency: int64("How long it took to write 4 KiB to stable storage, milliseconds. Missing if it did not")
    .optional(),
}).openapi("PoolVerdict", { description: "What the check of a pool has found on one host" });
export type HostVerdict = z.output<typeof HostVerdictSchema>;

/** The answer of StorageCheck and StorageAdd. */
export const PoolCheckSchema = z.object({
  uuid: Uuid,
  path: text("Where it is mounted"),
  hosts: z.array(HostVerdictSchema).openapi({
    description: "All hosts, by name. For a local pool, those that have it",
  }),
}).openapi("PoolCheck");
