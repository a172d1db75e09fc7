// SPDX-License-Identifier: GPL-2.0-or-later
import { NETWORK_NAME, NETWORK_NAME_RULE, NIC_GROUPS_MAX } from "../model/network.ts";
import * as z from "./zod.ts";

export const NetworkName = z.string().regex(NETWORK_NAME, NETWORK_NAME_RULE);
export const Mac = z.string().regex(/^[\da-f]{2}(:[\da-f]{2}){5}$/);

/** A NIC on a managed network, as its definition has it. */
export const ManagedNicSchema = z.object({
  network: NetworkName,
  mac: Mac,
  ip: z.string().optional(),
  firewall: z.array(z.string()).max(NIC_GROUPS_MAX),
});

/** Its further addresses are not sent: other hosts read their claims. */
export type ManagedNic = z.DataOf<typeof ManagedNicSchema> & {
  readonly extra_ips?: readonly string[] | undefined;
  /** The other static addresses for cloud-init. It gets those that it can, and starts without the rest. */
  readonly guest_ips?: readonly string[] | undefined;
};
