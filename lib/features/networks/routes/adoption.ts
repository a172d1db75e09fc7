// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { flag, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Adoption } from "../server/adoption.ts";
import { asking, type NetworkRoutes } from "./common.ts";

const Options = z.strictObject({
  guard: flag("Whether the networks have anti-spoofing. Default: true").optional(),
}).openapi("NicAdoptionOptions");
const Adopted = z.object({
  nics: z.array(z.object({
    mac: z.string(),
    bridge: text("The plain bridge that it was on"),
    network: text("The managed network that it is defined on now"),
  })).describe("Empty if all NICs were on managed networks already"),
  created: z.array(z.string()).describe("The networks that were created for it"),
  warning: text("What waits for the next start, and where a new network is not in force").optional(),
}).openapi("NicAdoption");

/** The operation that moves a VM from plain bridges to managed networks. */
export function addAdoptionOperation({ endpoints, o }: NetworkRoutes, { tracking, vms }: RouteContext): void {
  const adoptionOf = async (vm: string, { guard = true }: z.DataOf<typeof Options>): Promise<Adoption> => {
    const { Adoption } = await import("../server/adoption.ts");
    return new Adoption({
      vms,
      vm,
      guard,
      networks: o.networks.objects.networks,
      administration: await o.networks.administration(asking(o)),
      hostName: o.inventory.host(o.hostUuid)?.def.name ?? "",
    });
  };

  endpoints.add({
    id: "VmAdoptNics",
    access: "admin",
    method: "post",
    path: "/vms/{uuid}/adopt-nics",
    tag: "Networks",
    summary: "Adopt the NICs of a VM",
    description:
      "Moves each NIC from its plain bridge to a managed network on that bridge, which is created if there " +
      "is none. Nothing is created or changed unless all NICs can move. A running guest moves at its next start.",
    body: { schema: Options, optional: true, example: { guard: true } },
    answers: { 200: { description: "Done", schema: Adopted, headers: { Warning: "As in the body" } } },
    at: "vm",
    tracked: true,
    failures: ["stale", "duplicate", "conflict", "refused", "unavailable", "timeout", "storage"],
    dryRun: async ({ uuid, body }) => await (await adoptionOf(uuid, body)).check(),
  }, (input) =>
    tracking.answer(input, {
      run: async (uuid, control) => await (await adoptionOf(uuid, input.body)).run(control),
      needsStorage: true,
      answer: (adopted) => addWarning(respondJson(200, adopted), adopted.warning),
    }));
}
