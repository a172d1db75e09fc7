// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type HardwareLack,
  hardwareLacks,
  type HardwareNeeds,
  type HostOffer,
  isReplaceable,
} from "../model/definition/host_offer.ts";
import { chipsetOf } from "../model/cluster/machine_type.ts";
import { msg, safe, withFields } from "../model/message.ts";
import type { MigrationObstacle } from "../model/vm.ts";

type Lacking = ReadonlyMap<string, readonly MigrationObstacle[]>;

/** Compares VMs with what the hosts have published, so that none has to be asked. */
export class Offers {
  readonly #offers: ReadonlyMap<string, HostOffer>;
  /** Most VMs of a plan have the same needs. */
  readonly #lacking = new Map<string, Lacking>();

  /** @param offers by the UUIDs of hosts. A host without one passes */
  constructor(offers: ReadonlyMap<string, HostOffer>) {
    this.#offers = offers;
  }

  has(host: string): boolean {
    return this.#offers.has(host);
  }

  /**
   * See PlacementVm.lacking.
   * @param soft which obstacles are soft. A restored or imported VM gets substitutes for replaceable parts
   */
  lacking(
    needs: HardwareNeeds | undefined,
    soft: "none" | "replaceable" | "all" = "none",
  ): Lacking | undefined {
    if (needs === undefined) return undefined;
    return this.#lacking.getOrInsertComputed(JSON.stringify([needs, soft]), () => {
      const lacking = new Map<string, readonly MigrationObstacle[]>();
      for (const [host, offer] of this.#offers) {
        const lacks = hardwareLacks(needs, offer);
        if (lacks.length === 0) continue;
        // Such a VM can leave i440fx, and may then find all that it needs.
        const onQ35 = { ...needs, machine: "q35", parts: needs.parts.filter((part) => part !== "bus:ide") };
        const canMove = ["pc", ""].includes(chipsetOf(needs.machine));
        const isSoft = soft === "all" || soft === "replaceable" &&
            (lacks.every(isReplaceable) || canMove && hardwareLacks(onQ35, offer).every(isReplaceable));
        lacking.set(host, lacks.map((lack) => obstacleOf(lack, isSoft)));
      }
      return lacking;
    });
  }
}

function obstacleOf({ what }: HardwareLack, isSoft: boolean): MigrationObstacle {
  const message = msg`it cannot provide ${safe(what)}`;
  return { code: "equipment", ...withFields("message", message), ...isSoft && { soft: true } };
}
