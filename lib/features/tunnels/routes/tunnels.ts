// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { NO_WEBSOCKET } from "../../../api/routes/vms/consoles.ts";
import { EOF_TEXT } from "../../../http/console_protocol.ts";
import { respondJson } from "../../../http/respond.ts";
import { flag, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { PORT_MAX, TUNNEL } from "../model/protocol.ts";
import type { Tunnels } from "../server/tunnels.ts";

const TunnelQuery = z.strictObject({
  port: z.string()
    .refine(
      (port) => /^[1-9]\d{0,4}$/.test(port) && Number(port) <= PORT_MAX,
      `must be from 1 to ${PORT_MAX}`,
    )
    .optional().openapi({ description: "The guest's TCP port (default: 22)", example: "22" }),
});

const TunnelTarget = z.object({
  address: text("The guest's IP address"),
  overlay: flag("Whether it is on an overlay, where only the VM's host reaches it"),
}).openapi("TunnelTarget");

export function addTunnelOperations(
  { endpoints, gateway }: RouteContext,
  tunnels: () => Promise<Tunnels>,
): void {
  const failures = ["conflict", "refused", "unavailable", "unreachable", "timeout"] as const;

  endpoints.add({
    id: "VmTunnel",
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/tunnel",
    tag: "VMs",
    summary: "Open a TCP tunnel to a VM",
    description:
      `A WebSocket (RFC 6455) with the sub-protocol \`${
        TUNNEL.protocols[0]
      }\`, at any host. Binary messages ` +
      "of up to 1 MiB carry one TCP connection from the VM's host to the guest. Flow control and close codes " +
      `are those of VmConsole, with a window of ${TUNNEL.inputWindow} bytes.\n\n` +
      `Each side ends its direction with the text \`${EOF_TEXT}\`. The host acknowledges the client's as one ` +
      "more byte. The client closes the WebSocket when both directions have ended.",
    query: TunnelQuery,
    headers: { "Sec-WebSocket-Protocol": { description: "Optional", example: TUNNEL.protocols[0] } },
    streams: true,
    answers: { 101: { description: "The guest has accepted the connection" }, 426: NO_WEBSOCKET },
    failures: [...failures, "loop"],
  }, ({ uuid: vm, query: { port = "22" }, exchange }) => {
    exchange.note = `port ${port}`;
    return gateway.serve({
      kind: TUNNEL,
      vm,
      exchange,
      open: async () => await (await tunnels()).open(vm, Number(port)),
    });
  });

  endpoints.add({
    id: "VmTunnelTarget",
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/tunnel/target",
    tag: "VMs",
    summary: "Get the address that a tunnel to a VM would use",
    description: "It answers 409 if the VM's host cannot confirm that any address leads to this VM.",
    answers: { 200: { description: "The address", schema: TunnelTarget } },
    at: "vm",
    failures,
  }, async ({ uuid }) => {
    const { address, isOverlay } = await (await tunnels()).target(uuid);
    return respondJson(200, { address, overlay: isOverlay });
  });
}
