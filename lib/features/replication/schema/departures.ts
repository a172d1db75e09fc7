// SPDX-License-Identifier: GPL-2.0-or-later
import {
  DiskBus,
  DiskDevice,
  DiskManagement,
  DiskProvisioning,
  NetModel,
  NetType,
} from "../../../model/enums.ts";
import type { ObjectKind } from "../../../registry/cluster_objects.ts";
import { Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Departure } from "../model/departure.ts";
import { SettingsSchema } from "./objects.ts";

/** The settings of devices are validated as part of the definition that gets them. */
const DepartureSchema: z.ZodType<Departure> = z.object({
  remote: Uuid,
  point: Uuid.optional(),
  disks: z.array(z.looseObject({
    path: z.string(),
    device: z.enum(DiskDevice),
    bus: z.enum(DiskBus),
    man: z.enum(DiskManagement),
    prov: z.enum(DiskProvisioning),
    size: z.number(),
  })),
  diskPools: z.record(z.string(), z.string()),
  nets: z.array(
    z.looseObject({ name: z.string(), nettype: z.enum(NetType), model: z.enum(NetModel), mac: z.string() }),
  ),
  macvtaps: z.array(z.object({ mac: z.string(), device: z.string(), xml: z.string() })).optional(),
  bootOrder: z.array(z.string()).optional(),
  pools: SettingsSchema.shape.pools,
  networks: SettingsSchema.shape.networks,
});

/** By the VM's UUID. They are not part of its replication, because they outlast a deleted replica. */
export const DEPARTED_DEVICES: ObjectKind<Departure | undefined> = {
  name: "departed-devices",
  called: "the devices of VMs at remotes",
  schema: DepartureSchema,
  absent: undefined,
  isPolled: true,
};
