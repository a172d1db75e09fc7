// SPDX-License-Identifier: GPL-2.0-or-later
/** What a plan's NAT does, for the rules and for the connections that began under other rules. */
import { Subnet } from "../../../../../model/definition/subnet.ts";
import { isInAny, isRouted, subnetsOf } from "../../../model/addresses.ts";
import { activeNetworks, type Plan, type PlannedForward } from "../../plan.ts";

/** A forward in one IP version, with its guest's address. */
export type Target = PlannedForward & { readonly subnet: Subnet; readonly address: string };

export function targetsOf(
  networks: Plan["networks"],
  forwards: readonly PlannedForward[] = [],
): readonly Target[] {
  return forwards.flatMap((forward) =>
    networks.filter(({ name }) => name === forward.network).flatMap(subnetsOf)
      .filter(({ family }) => !forward.listen || new Subnet(forward.listen).family === family)
      .map((subnet) => ({ ...forward, subnet, address: subnet.at(forward.index) }))
  );
}

/** A subnet behind NAT. Without an address, the host's routes choose one. */
export interface SourceNat {
  readonly network: string;
  readonly subnet: Subnet;
  readonly address: string | undefined;
}

/** @param own the host's addresses */
export function sourceNatOf(plan: Plan, own: readonly string[]): readonly SourceNat[] {
  return activeNetworks(plan).filter(({ nat }) => nat).flatMap((network) => {
    const usable = (network.nat_addresses ?? []).flatMap((range) =>
      own.filter((one) => isInAny(one, [range]))
    );
    return subnetsOf(network).filter(({ family }) => !isRouted(network, family)).map((subnet) => ({
      network: network.name,
      subnet,
      address: usable.find((one) => new Subnet(one).family === subnet.family),
    }));
  });
}
