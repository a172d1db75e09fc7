// SPDX-License-Identifier: GPL-2.0-or-later
/** Lets the cluster check a VM whose networks, groups, images or pools the same run has yet to create. */
import type { ApiRequest } from "../../client/routes.ts";
import type { DefinitionVerdict } from "../../model/api.gen.ts";
import type { FieldIssue } from "../../model/error.ts";
import { networkOf } from "../../model/network.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { imagePart, isoNameIn } from "../../model/storage/image.ts";
import { allDisks, type Disk, isProvisioned, namedDisks, type Vmdef } from "../../model/vm.ts";
import { completeDisk } from "../definition/disks.ts";
import { isAwaited, type Need, type Site } from "./kind.ts";
import { newPoolOf } from "./storage.ts";

/** The networks and groups of a VM's NICs. */
export function networkNeeds({ nets }: Vmdef): readonly Need[] {
  return nets.flatMap((net, at) => {
    const network = networkOf(net);
    const ids = network
      ? [`network/${network}`, ...net.firewall?.map((group) => `firewall/${group}`) ?? []]
      : [];
    return ids.map((id) => ({ id, field: `nets[${at}]` }));
  });
}

/** Whether earlier steps may change which firewall groups a VM has, so that its losses are not known yet. */
export function awaitsGroups(site: Site): boolean {
  return site.planned.keys().some((id) => /^(firewall|network)\//.test(id) && isAwaited(site, id));
}

/** A definition without the images and pools that do not exist yet. */
export function asOfToday(site: Site, def: Vmdef): Vmdef {
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk, at): Disk => {
    if (isProvisioned(disk) && newPoolOf(site, disk.path)) {
      return completeDisk({ path: `${IMAGES_ROOT}/awaited-disk${at}.qcow2`, size: 1 });
    }
    const { image = "", linked: _, ...empty } = disk;
    return isAwaited(site, `image/${imagePart(image).name}`) ? empty : disk;
  });
  return { ...def, osdisk, disks };
}

/**
 * The cluster's verdict on {@link asOfToday}, without what it says of the fields that earlier steps settle.
 * whole.ts checks those NICs instead.
 * @param inherited see VmPlan
 */
export async function verdictToday(
  site: Site,
  def: Vmdef,
  requestFor: (def: Vmdef) => ApiRequest,
  inherited: ReadonlySet<string>,
): Promise<DefinitionVerdict> {
  const verdict = await site.cluster.verdictOn(requestFor(asOfToday(site, def)));
  const nics = networkNeeds(def).filter(({ id }) => isAwaited(site, id)).map(({ field }) => field);
  const secret = def.cloud_init_secret && isAwaited(site, `secret/${def.cloud_init_secret}`)
    ? ["cloud_init_secret"]
    : [];
  const exact = [...nics, ...secret, ...inherited].map((field) => `vmdef.${field}`);
  const disks = namedDisks(def)
    .filter(([, { path }]) => newPoolOf(site, path) ?? isAwaited(site, `image/${isoNameIn(path) ?? ""}`));
  const holds = ({ field }: FieldIssue): boolean =>
    !exact.includes(field) && !disks.some(([name]) => `${field}.`.startsWith(`${name}.`));
  return {
    ...verdict,
    obstacles: verdict.obstacles.filter(holds),
    warnings: verdict.warnings.filter((issue) =>
      holds(issue) && !(nics.length > 0 && issue.field === "vmdef.nets")
    ),
  };
}
