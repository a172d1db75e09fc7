// SPDX-License-Identifier: GPL-2.0-or-later
import { POOL_ENCRYPTIONS, POOL_HEALTH, POOL_KINDS } from "../model/storage/pool.ts";
import { int32, int64, text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";

/** Pools of files and LUNs as JSON, between hosts and for clients. */

const health = z.enum(POOL_HEALTH);

/** Something that needs attention. Later versions may add codes. */
export const PoolWarningSchema = z.object({
  code: text(
    "full; slow; degraded; long_lease: the NFS server keeps the locks of a lost host for more than 20 s; same_client: it " +
      "may take two hosts for one; not_recorded: the result of a check could not be stored. Later versions may have more",
  ),
  message: text("What is wrong, and what to do"),
}).openapi("PoolWarning");

const PoolOnHostSchema = z.object({
  host: Uuid,
  health,
  reason: text("Why it is not ok, or empty"),
  flaws: z.array(z.string()).openapi({ description: "Mount options that harm VMs, with the reason" }),
  warnings: z.array(PoolWarningSchema).optional().openapi({ description: "Missing if there are none" }),
  client: text("What distinguishes the host from other clients of an NFSv4 server").optional(),
  source: text("What is mounted there; empty: nothing, or not known"),
  latency: int64("How long the pool took to answer the last look, milliseconds"),
  ts: timestamp("When that was"),
}).openapi("PoolOnHost", { description: "A pool as one host sees it" });
export type PoolOnHostJson = z.output<typeof PoolOnHostSchema>;

const FailedCheckSchema = z.object({
  ts: timestamp("When it last failed"),
  refuses_disks: z.boolean().openapi({
    description: "Whether its file locks miss a host. It then takes no new disks until a check passes",
  }),
  hosts: z.array(z.object({
    host: Uuid,
    name: text("Its name at the time"),
    problems: z.array(z.string()),
  })).openapi({ description: "The hosts on which it has failed, by name" }),
}).openapi("FailedPoolCheck", {
  description:
    "What checks have proved against a file pool. Missing once one has passed, or if none has failed",
});

const PoolSchema = z.object({
  uuid: Uuid.openapi({ description: "Its id, which follows from the path" }),
  path: text("Where it is mounted; of a LUN, its path on most hosts").openapi({ example: "/vms/ds/fast" }),
  kind: z.enum(POOL_KINDS).openapi({
    description: "nfs; shared: another file system for several hosts; local: one for a single host, or a " +
      "directory of which that cannot be told; lun: a block device that VMs can have as a disk; lvm: a LUN with volumes",
  }),
  type: text("Type of the file system; of a LUN, block or iscsi").openapi({ example: "nfs4" }),
  source: text("What is mounted; of a LUN, its WWN").openapi({ example: "filer:/vms" }),
  capacity: int64("MiB. Missing if unknown").optional(),
  free: int64("MiB that are free. Missing if unknown").optional(),
  health: health.openapi({
    description:
      "The worst that a host sees. silent: it does not answer; then the metrics are the last known. " +
      "not_allowed: VMs may not use the LUN",
  }),
  latency: int64("How long it took to answer the last look, milliseconds"),
  ts: timestamp("When the metrics were measured"),
  lease: int32("After how many seconds its NFSv4 server frees the locks of a lost host. Missing if unknown")
    .optional(),
  guard: z.enum(["lease", "host"]).optional().openapi({
    description: "What keeps a LUN from two guests. lease: any host may take it, one at a time. host: it " +
      "belongs to one host. Missing if unknown",
  }),
  fence: z.literal(true).optional().openapi({ description: "Persistent reservations fence the LUN as well" }),
  assigned: Uuid.optional().openapi({
    description:
      "The host that an administrator has named for a LUN or an NFS pool. Missing: that of its VM, or all",
  }),
  wipe: z.object({ state: z.enum(["running", "unfinished"]), host: Uuid }).optional().openapi({
    description: "A wipe of a LUN that has not completed",
  }),
  volumes: z.array(z.object({
    name: text("Its name. Its path is that of the pool, a slash, and this"),
    size: int64("MiB"),
    vm: Uuid.optional().openapi({ description: "Missing if no VM of the hosts that have answered has it" }),
  })).optional().openapi({ description: "Of an LVM or network pool, by name. Missing if unknown" }),
  failed_check: FailedCheckSchema.optional(),
  backups_only: z.literal(true).optional().openapi({ description: "It takes no disks" }),
  encryption: z.enum(POOL_ENCRYPTIONS).optional().openapi({
    description:
      "What encrypts a file pool on all hosts that have it mounted. none: nothing on at least one " +
      "of them. unknown or missing: they cannot tell, as for NFS",
  }),
  hosts: z.array(PoolOnHostSchema),
  vms: z.array(Uuid).openapi({ description: "The VMs with disks there" }),
}).openapi("Pool", { description: "A file system with the disks of VMs" });
export type PoolJson = z.output<typeof PoolSchema>;

const missing = z.array(z.object({
  host: Uuid,
  name: text("Its name"),
  reason: text("Why it is not known what it sees"),
})).openapi({ description: "Hosts of which neither the pools nor the VMs on them are known" });

export const PoolListSchema = z.object({
  items: z.array(PoolSchema).openapi({ description: "By path" }),
  luns: z.array(PoolSchema).default([]).openapi({
    description:
      "The LUNs that VMs have or may have, and all that several hosts reach, by WWN. Their hosts are those " +
      "that reach them, with the path there as source",
  }),
  lvm: z.array(PoolSchema).default([]).openapi({
    description: "The LVM pools, by path. Their source is the WWN of their LUN",
  }),
  network: z.array(PoolSchema).default([]).openapi({
    description: "The network pools, by path. Their source is their URL. Only StorageGet lists their volumes",
  }),
  paused: z.array(z.object({
    vm: Uuid,
    host: Uuid,
    why: text("Which disk is full, or cannot be read or written"),
    since: timestamp("When virtxd learned of it"),
  })).openapi({ description: "The guests that an I/O error has paused, on whatever storage" }),
  missing,
}).openapi("PoolList");
export type PoolListJson = z.output<typeof PoolListSchema>;

export const PoolAnswerSchema = PoolSchema.extend({ missing }).openapi("PoolAnswer");
