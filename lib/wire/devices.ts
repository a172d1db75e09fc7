// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "./zod.ts";

/** The block devices that VMs may use on every host. */
export const AllowedDevicesSchema = z.object({
  items: z.array(z.string()).openapi({
    description: "WWNs of LUNs, and paths that lead to the same device on every host. * is a wildcard",
    example: ["600a0980*", "/dev/drbd/by-res/*/0"],
  }),
}).openapi("AllowedDevices");
