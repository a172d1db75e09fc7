// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { BY_NAME, type ObjectKind } from "./cluster_objects.ts";

const IdentitySchema = z.object({
  name: z.string(),
  macs: z.array(z.string()).readonly(),
  addresses: z.array(z.object({ bridge: z.string(), vlan: z.int(), address: z.string() })).readonly(),
});

/** A VM that has moved to another cluster, as it was when it left. */
const ReservationSchema = IdentitySchema.extend({
  uuid: z.string(),
  remote: z.string(),
  remoteId: z.string(),
  /** UTC milliseconds. */
  since: z.number(),
  /** Its last host here, or empty. This and its custom fields decide which scoped tokens see it. */
  host: z.string(),
  custom: z.array(z.object({ name: z.string(), value: z.string() })).readonly(),
  /** What it has at the remote, and so would return with. */
  latest: IdentitySchema.optional(),
  /** The entry stays, or the VM's replica would reserve it again. */
  isReleased: z.boolean().optional(),
});
export type Reservation = Readonly<z.output<typeof ReservationSchema>>;

const ShardSchema = z.object({ name: z.string(), vms: z.array(ReservationSchema) });
export type ReservationShard = z.output<typeof ShardSchema>;

/** Each create checks all reservations, so there are only 16 objects: one for each first digit of a UUID. */
export const RESERVATIONS: ObjectKind<ReservationShard | undefined> = {
  name: "remote-vms",
  called: "the VMs at remotes",
  schema: ShardSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
  maxBytes: 64 << 20,
};

export function shardOf(uuid: string): string {
  return uuid.charAt(0);
}
