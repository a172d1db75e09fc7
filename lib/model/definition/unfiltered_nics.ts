// SPDX-License-Identifier: GPL-2.0-or-later
/** Firewall groups select VMs by tag, but only filter NICs on managed networks. This finds the others. */
import { networkOf } from "../network.ts";
import { labelsIn } from "../placement_rules.ts";
import { type CustomField, type Net, tagsIn, type Vmdef } from "../vm.ts";

/** The custom field that lists the bridges and libvirt networks on which a VM is unfiltered on purpose. */
export const UNFILTERED_FIELD = "virtx.unfiltered";

/** A connected NIC that a group could not filter if it selected this tag of its VM. */
export interface UnfilteredNic {
  readonly net: Net;
  /** As NAME=VALUE. */
  readonly tag: string;
}

type Wiring = Pick<Vmdef, "nets" | "custom">;

export function acceptedBridges(custom: readonly CustomField[]): readonly string[] {
  return labelsIn(custom.find(({ name }) => name === UNFILTERED_FIELD)?.value ?? "");
}

/** The connected NICs that no group can filter, and that the VM has not accepted as such. */
export function openNics({ nets, custom }: Wiring): readonly Net[] {
  const accepted = acceptedBridges(custom);
  return nets.filter((net) => !networkOf(net) && net.link !== "down" && !accepted.includes(net.name));
}

/** Those that a definition adds, for each of its tags. NICs are counted, since a copy has other MACs. */
function newlyUnfiltered(def: Wiring, old: Wiring | undefined): readonly UnfilteredNic[] {
  const nics = openNics(def);
  const formerNics = old ? openNics(old) : [];
  const added = nics.filter((net) => {
    const isBeside = ({ name }: Net): boolean => name === net.name;
    const former = formerNics.filter(isBeside);
    return nics.filter(isBeside).length > former.length &&
      !former.some(({ mac }) => mac !== "" && mac === net.mac);
  });
  const formerTags = old ? tagsIn(old.custom) : [];
  return tagsIn(def.custom).flatMap((tag) =>
    (formerTags.includes(tag) ? added : nics).map((net) => ({ net, tag }))
  );
}

/**
 * The first of {@link newlyUnfiltered} for each NIC whose tag a group does select.
 * @param groupTags is only called if the answer depends on it
 */
export async function escapingNics(
  def: Wiring,
  old: Wiring | undefined,
  groupTags: () => Promise<ReadonlySet<string> | undefined>,
): Promise<readonly UnfilteredNic[]> {
  const candidates = newlyUnfiltered(def, old);
  const selected = candidates.length > 0 ? await groupTags() : undefined;
  return def.nets.flatMap((net) => candidates.find((one) => one.net === net && selected?.has(one.tag)) ?? []);
}

/** Says which NICs a recovery has disconnected. Both lists have the same NICs. */
export function disconnectionNotes(wanted: readonly Net[], given: readonly Net[]): readonly string[] {
  return given.filter(({ link }, at) => link !== wanted[at]?.link)
    .map(({ name }) => `the NIC on ${name} is disconnected, since the VM's firewall groups cannot filter it`);
}
