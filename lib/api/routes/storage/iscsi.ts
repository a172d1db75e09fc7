// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../../http/respond.ts";
import { parsePortal } from "../../../model/storage/iscsi.ts";
import { int64, text, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { collect, type PoolLookup } from "./storage.ts";

const PORTAL_RULE = "must be one name or address, perhaps with a port: 10.0.0.5, san:3261, [fd00::5]";

const DiscoveryOptionsSchema = z.strictObject({
  portal: z.string().refine((portal) => parsePortal(portal) !== undefined, PORTAL_RULE)
    .openapi({ description: "Name or address, perhaps with a port", example: "10.0.0.5" }),
  host: Uuid.optional().openapi({ description: "The host that logs in. By default, the one that is asked" }),
}).openapi("IscsiDiscoveryOptions");

const DiscoverySchema = z.object({
  host: Uuid,
  initiator: text("The name with which that host has logged in"),
  items: z.array(z.object({
    path: text("What a VM has as the path of the disk"),
    name: text("Its WWN, or empty"),
    size: int64("MiB"),
    refusal: text("Why no VM can get it, or empty"),
    vms: z.array(Uuid).openapi({ description: "The VMs that have it, by any path" }),
  })).openapi({ description: "The LUNs that are disks" }),
  closed: z.array(z.object({ target: text("Its name"), reason: text("Why") }))
    .openapi({ description: "The targets that do not report their LUNs" }),
  missing: z.array(z.object({ host: Uuid, name: text("Its name"), reason: text("Why") }))
    .openapi({ description: "Hosts of which it is not known which LUNs their VMs have" }),
}).openapi("IscsiDiscovery");

/** Operations on iSCSI portals. */
export function addIscsiOperations(endpoints: Endpoints, o: PoolLookup): void {
  endpoints.add({
    id: "IscsiDiscover",
    access: "admin", // it makes a host connect to any address
    method: "post",
    path: "/iscsi/discoveries",
    tag: "Storage",
    summary: "List the LUNs of an iSCSI portal",
    description:
      "A host logs in to the portal and to each of its targets, with the cluster's CHAP secrets for them. It " +
      "changes nothing there.",
    body: { schema: DiscoveryOptionsSchema, example: { portal: "10.0.0.5" } },
    at: ({ body }) => body.host,
    target: ({ body }) => body.portal,
    answers: { 200: { description: "What the portal shows to that host", schema: DiscoverySchema } },
    failures: ["not_found", "conflict", "unavailable"],
  }, async ({ body, exchange }) => {
    const [{ initiator, luns, closed }, known] = await Promise.all([
      o.pools.discover(parsePortal(body.portal) ?? ""),
      collect(o, exchange),
    ]);
    const items = luns.map(({ path, name, sizeMiB, refusal, fault }) => ({
      path,
      name: name === path ? "" : name,
      size: sizeMiB,
      refusal: fault?.reason ?? refusal ?? "",
      vms: known.luns.filter((lun) => lun.source === name || lun.path === path).flatMap(({ vms }) => vms),
    }));
    return respondJson(200, {
      host: o.hostUuid,
      initiator,
      items,
      closed: Array.from(closed, ([target, reason]) => ({ target, reason })),
      missing: known.missing,
    });
  });
}
