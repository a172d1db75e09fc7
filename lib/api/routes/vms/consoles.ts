// SPDX-License-Identifier: GPL-2.0-or-later
import { ProblemSchema } from "../../../wire/problem.ts";
import * as z from "../../../wire/zod.ts";
import {
  CONSOLE_CLOSE,
  CONSOLE_CLOSE_MEANINGS,
  CONSOLE_PROTOCOL,
  INPUT_WINDOW,
  SCREEN,
  SERIAL,
} from "../../../http/console_protocol.ts";
import { SERIAL_LOG_BYTES } from "../../../host/serial_logs.ts";
import { BYTES_TYPE, PNG_TYPE, respond } from "../../../http/respond.ts";
import { RfbInput } from "../../../http/rfb_input.ts";
import type { ConsoleUseCases, VmConsole } from "../../../vm/guest/consoles.ts";
import type { ScreenUseCases } from "../../../vm/guest/screens.ts";
import type { ConsoleGateway } from "../../console/console_gateway.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { PROBLEM_JSON } from "../../../http/problem.ts";

const ConsoleQuery = z.strictObject({
  force: z.enum(["true", "false"]).optional().openapi({
    description: "true: take the console from the user who has it",
  }),
});

const codes = Object.entries(CONSOLE_CLOSE)
  .map(([name, code]) => `- ${code}: ${CONSOLE_CLOSE_MEANINGS[name as keyof typeof CONSOLE_CLOSE]}`)
  .join("\n");

const ScreenQuery = z.strictObject({
  view: z.enum(["only"]).optional().openapi({
    description: "only: the host drops the keys, the pointer and all else that could change the guest",
  }),
});

export const NO_WEBSOCKET = {
  description: "The request does not ask for a WebSocket",
  schema: ProblemSchema,
  type: PROBLEM_JSON,
};
const Bytes = z.string().openapi({ format: "binary" });

/** The operations on serial consoles. Their output can have passwords, so even the log is for operators. */
export function addConsoleOperations(
  endpoints: Endpoints,
  gateway: ConsoleGateway,
  consoles: ConsoleUseCases,
): void {
  endpoints.add({
    id: "VmConsole",
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/console",
    tag: "VMs",
    summary: "Open the serial console of a VM",
    description:
      `A WebSocket (RFC 6455) with the sub-protocol \`${CONSOLE_PROTOCOL}\`, at any host. Binary messages carry the guest's output ` +
      "from now on, and the user's input, in pieces of any size. One user at a time has the console.\n\n" +
      `The guest takes input at the speed of a serial line with 115,200 baud. A client may send ${INPUT_WINDOW} bytes ahead. To ` +
      'send more, it has to read the host\'s texts: `{"taken": n}` is the number of bytes that were taken since the beginning. ' +
      "The guest never waits for a client: one that is 1 MiB behind is disconnected.\n\n" +
      `At the end there is a close code with a reason. 1001: virtxd stops; connect again, to any host.\n${codes}`,
    query: ConsoleQuery,
    headers: {
      "Sec-WebSocket-Protocol": { description: "Optional", example: CONSOLE_PROTOCOL },
    },
    streams: true,
    answers: {
      101: { description: "The console is open" },
      426: NO_WEBSOCKET,
    },
    failures: ["conflict", "refused", "unavailable", "unreachable", "timeout", "loop"],
  }, ({ uuid: vm, query, exchange }) => {
    const open = () => consoles.open(vm, { force: query.force === "true" });
    return gateway.serve({ kind: SERIAL, vm, exchange, open });
  });

  endpoints.add({
    id: "VmConsoleLog",
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/console/log",
    tag: "VMs",
    summary: "Get what a VM has printed on its serial console",
    description:
      `The last ${SERIAL_LOG_BYTES / 1024} KiB that its guests have printed on its present host, even if ` +
      "it is off. Output is kept if virtxd has started the guest. The guest chooses the bytes, including " +
      "control sequences.",
    answers: { 200: { description: "The output, which may be empty", schema: Bytes, type: BYTES_TYPE } },
    at: "vm",
    failures: ["unavailable", "unreachable", "timeout"],
  }, async ({ uuid }) => respond(200, await consoles.log(uuid), BYTES_TYPE));
}

/** The operations on screens. */
export function addScreenOperations(
  endpoints: Endpoints,
  gateway: ConsoleGateway,
  screens: ScreenUseCases,
): void {
  endpoints.add({
    id: "VmScreen",
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/screen",
    tag: "VMs",
    summary: "Open the VNC console of a VM",
    description:
      `A WebSocket (RFC 6455) with the sub-protocol \`${SCREEN.protocols.join("` or `")}\`, at any host. ` +
      "Binary messages carry VNC (RFC 6143) without a password, as noVNC expects it. Several viewers " +
      `share the VNC console. A viewer may send ${INPUT_WINDOW} bytes at once.\n\n` +
      "While the VM migrates, its viewers stay, but new ones get 503. The close codes are those of " +
      "VmConsole.",
    query: ScreenQuery,
    headers: { "Sec-WebSocket-Protocol": { description: "Optional", example: SCREEN.protocols[0] } },
    streams: true,
    answers: { 101: { description: "The VNC console is open" }, 426: NO_WEBSOCKET },
    failures: ["conflict", "refused", "unavailable", "unreachable", "timeout", "loop"],
  }, ({ uuid: vm, query, exchange }) => {
    const open = async () =>
      filtered(await screens.open(vm), new RfbInput({ isViewOnly: query.view === "only" }));
    return gateway.serve({ kind: SCREEN, vm, exchange, open });
  });

  endpoints.add({
    id: "VmScreenshot",
    access: "operator",
    method: "get",
    path: "/vms/{uuid}/screenshot",
    tag: "VMs",
    summary: "Take a screenshot of a VM",
    answers: { 200: { description: "What its screen shows now", schema: Bytes, type: PNG_TYPE } },
    at: "vm",
    failures: ["conflict", "refused", "unavailable", "unreachable", "timeout"],
  }, async ({ uuid }) => respond(200, await screens.picture(uuid), PNG_TYPE));
}

function filtered(screen: VmConsole, input: RfbInput): VmConsole {
  return { ...screen, write: (bytes) => screen.write(input.filter(bytes)) };
}
