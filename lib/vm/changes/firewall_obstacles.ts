// SPDX-License-Identifier: GPL-2.0-or-later
import { acceptedBridges, escapingNics, UNFILTERED_FIELD } from "../../model/definition/unfiltered_nics.ts";
import { fieldIssue } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { ManagedNetworks } from "../interfaces/hooks.ts";
import type { DefinitionObstacle } from "./obstacles.ts";

/** The NICs that a definition would newly leave unfiltered, although a firewall group selects its VM. */
export async function firewallObstacles(
  networks: Pick<ManagedNetworks, "groupTags"> | undefined,
  def: Vmdef,
  old: Vmdef | undefined,
): Promise<readonly DefinitionObstacle[]> {
  const escaping = await escapingNics(def, old, async () => await networks?.groupTags());
  const bridges = new Set([...acceptedBridges(def.custom), ...escaping.map(({ net }) => net.name)]);
  const acceptance = safe(`${UNFILTERED_FIELD}=${[...bridges].join()}`);
  return escaping.map(({ net, tag }) => {
    const why = msg`a firewall group selects the tag ${safe(tag)}, but cannot filter a NIC on ${
      safe(net.name)
    }`;
    const remedy = msg`use a managed network, or leave it open with the custom field ${acceptance}`;
    return {
      code: "conflict",
      ...fieldIssue(`vmdef.nets[${def.nets.indexOf(net)}]`, msg`${why}; ${remedy}`),
    };
  });
}
