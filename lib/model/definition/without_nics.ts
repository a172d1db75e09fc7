// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../error.ts";
import { safe } from "../message.ts";
import type { Net, Vmdef } from "../vm.ts";
import { keptBootOrder } from "./boot_order.ts";
import { matchNets } from "./same_devices.ts";

/** A definition without the NICs that have these addresses. @throws VirtxError invalid */
export function withoutNics(def: Vmdef, macs: readonly string[] = []): Vmdef {
  if (macs.length === 0) return def;
  const removed = macs.map((mac) => mac.toLowerCase());
  const unknown = removed.find((mac) => def.nets.every((net) => net.mac !== mac));
  if (unknown !== undefined) {
    throw new VirtxError(
      "invalid",
      safe(`The VM has no NIC with the MAC address ${JSON.stringify(unknown)}`),
    );
  }
  return withNics(def, def.nets.filter(({ mac }) => !removed.includes(mac)));
}

/** A definition with other NICs. Its boot order follows those that stay. */
export function withNics(def: Vmdef, nets: readonly Net[]): Vmdef {
  return {
    ...def,
    nets,
    boot_order: keptBootOrder({ ...def, nets }, def, undefined),
    ...matchNets(def.nets, nets)[0] !== 0 && { network_boot: undefined },
  };
}
