// SPDX-License-Identifier: GPL-2.0-or-later
import type { Exchange } from "../../../api/pipeline/exchange.ts";
import { ETAG, tagged } from "../../../api/pipeline/object_change.ts";
import { respondJson } from "../../../http/respond.ts";
import type { User } from "../../../model/access/principal.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import { text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { ForwardName, ForwardSchema } from "../schema/networks.ts";
import { FORWARDS } from "../server/objects.ts";
import { type NetworkRoutes, READING, Replacing, valid } from "./common.ts";

const Shown = ForwardSchema.extend({
  vm_name: text("Empty if the VM does not exist"),
  addresses: z.array(z.string()).describe("Where it leads. Empty while the VM has no NIC on the network"),
}).openapi("PortForward");
const Options = ForwardSchema.omit({ name: true }).partial({ listen: true, target_port: true }).strict()
  .openapi("PortForwardOptions");

/** Operations on port forwards. Any host answers. */
export function addForwardOperations(routes: NetworkRoutes): void {
  const { endpoints, administer, stored, o: { networks, inventory } } = routes;
  const path = "/port-forwards/{name}";
  const description = "Operators are limited to the network's `forward_ports`, without a listen address. " +
    "A scoped token also needs the VM and the network.";

  endpoints.add({
    ...READING,
    id: "PortForwardList",
    path: "/port-forwards",
    summary: "List the port forwards",
    answers: { 200: { description: "Sorted by name", schema: z.object({ items: z.array(Shown) }) } },
  }, async () => {
    const { size } = await stored(() => networks.objects.forwards.all());
    return respondJson(200, { items: size > 0 ? await administer(({ forwards }) => forwards.list()) : [] });
  });

  endpoints.add({
    ...READING,
    id: "PortForwardGet",
    path,
    summary: "Get a port forward",
    answers: { 200: { description: "The forward", schema: Shown, headers: ETAG } },
  }, ({ name }) =>
    administer(async ({ forwards }) => {
      const forward = await forwards.get(name);
      const [shown = forward] = await forwards.shown([forward]);
      return tagged(forward, shown);
    }));

  // Forwards checks the network and the ports, and a replaced forward within its compare-and-set.
  const isNotForeign = (uuid: string, { scope = {} }: User): boolean => {
    const vm = inventory.vm(uuid);
    return !vm || isInScope(vm, scope);
  };
  for (
    const [method, id, verb] of [["post", "Create", "Create"], ["put", "Set", "Create or replace"]] as const
  ) {
    routes.addChange(
      {
        id: `PortForward${id}`,
        kind: FORWARDS,
        access: "operator",
        method,
        path,
        summary: `${verb} a port forward`,
        description,
        query: Replacing,
        body: {
          schema: Options,
          example: {
            network: "lan",
            protocol: "tcp",
            ports: "443",
            vm: "3f2b8c1e-5d47-4a9b-8e60-7c1d2f3a4b5c",
          },
        },
        isOwn: ({ body }, user) =>
          Promise.resolve(inventory.vm(body.vm) !== undefined && isNotForeign(body.vm, user)),
      },
      ({ forwards }, { name, body: { listen = "", target_port = 0, ...rest }, exchange }, how) =>
        forwards.set(
          { name: valid(ForwardName, name), ...rest, listen, target_port },
          how,
          operatorIn(exchange),
        ),
    );
  }
  routes.addChange({
    id: "PortForwardDelete",
    kind: FORWARDS,
    access: "operator",
    method: "delete",
    path,
    summary: "Delete a port forward",
    description,
    async isOwn({ name }, user) {
      const forward = await stored(() => networks.objects.forwards.of(name));
      return forward !== undefined && isNotForeign(forward.vm, user);
    },
  }, ({ forwards }, { name, exchange }, how) => forwards.delete(name, how, operatorIn(exchange)));
}

/** The sender, unless that is an administrator. */
function operatorIn({ principal }: Exchange): User | undefined {
  return principal?.kind === "user" && (principal.role !== "admin" || principal.scope)
    ? principal
    : undefined;
}
