// SPDX-License-Identifier: GPL-2.0-or-later
import { LEASE_HOST_STATES, LEASE_MODES } from "../../model/lease.ts";
import { int16, int32, int64, text, Uuid } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";

const LeaseHostSchema = z.object({
  id: int16("Its id in sanlock's lockspace, 1–2000"),
  uuid: Uuid.optional().openapi({ description: "The host. Missing if no host has stored the id as its own" }),
  generation: int64("How often it has joined the lockspace"),
  state: z.enum(LEASE_HOST_STATES).openapi({
    description:
      "live: it renews its leases; failing: it has stopped, and its guests may still run; dead: its " +
      "guests have been ended; left: it has left the lockspace, or joined it again; unknown: the queried " +
      "host cannot determine yet. Others can take the leases of a host that is dead or has left",
  }),
}).openapi("LeaseHost", { description: "A host in sanlock's lockspace" });

const LeaseSchema = z.object({
  key: text("A VM's UUID, the MD5 sum of a disk's path, or the WWN of a LUN"),
  vm: Uuid.optional().openapi({ description: "The VM for which it was made" }),
  holder: LeaseHostSchema.optional(),
  flaw: text("Why it cannot be read").optional(),
}).openapi("Lease", {
  description: "The right to run a VM or to write to a disk. It is free without a holder",
});

export const LeaseListQuery = z.strictObject({
  host: Uuid.optional().openapi({ description: "The host that is to answer" }),
});

export const LeaseListSchema = z.object({
  mode: z.enum(LEASE_MODES).openapi({ description: "The setting of the queried host" }),
  objection: text("Why that host cannot start guests under leases. Missing if it can").optional(),
  timing: z.object({
    iotimeout: int32("sanlock's io_timeout, seconds"),
    firetimeout: int32("sanlock's watchdog_fire_timeout, seconds"),
    deadafter: int32("How many seconds after its last renewal a host is dead"),
  }).optional().openapi({ description: "That of the cluster. Missing if the host is not in the lockspace" }),
  hosts: z.array(LeaseHostSchema),
  items: z.array(LeaseSchema).openapi({ description: "By key" }),
}).openapi("LeaseList");

export const LeaseKeysSchema = z.object({
  items: z.array(z.string()).openapi({ description: "The keys, sorted" }),
}).openapi("LeaseKeys");

export const LeaseBreakOptionsSchema = z.strictObject({
  hostisoff: z.string().max(36).optional().openapi({
    description:
      "Confirmation that the holder is switched off: its UUID, or its id if it has none. If that is not " +
      "true, two guests may destroy the disk",
  }),
}).openapi("LeaseBreakOptions");

export const BrokenLeaseSchema = z.object({
  holder: LeaseHostSchema.optional(),
}).openapi("BrokenLease", { description: "Who held the lease. Nobody if it was free" });
