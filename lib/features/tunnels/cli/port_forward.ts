// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { dialPath } from "../../../client/console.ts";
import { findVm } from "../../../client/directory.ts";
import type { ConsoleStream } from "../../../http/console_stream.ts";
import { closeQuietly } from "../../../http/ws.ts";
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { IS_WINDOWS } from "../../../posix/platform.ts";
import { reasonOf } from "../../../posix/reason.ts";
import { isOwnConnection } from "../../../posix/socket_owner.ts";
import { inBackground } from "../../../std/background.ts";
import { writeAll } from "../../../std/bytes.ts";
import { copy, splice } from "../client/splice.ts";
import { stdio } from "../client/stdio.ts";
import { TUNNEL } from "../model/protocol.ts";
import { parsePorts, type PortPair } from "./arguments.ts";

const LOOPBACK = "127.0.0.1";
const DIRECT_MS = 1_000;

/** `vm port-forward`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const pairs = input.words("ports").map(parsePorts);
  const [first, second] = pairs;
  const vm = input.required("vm");
  if (input.flag("stdio")) {
    if (!first || second) throw new VirtxError("invalid", "--stdio takes one port");
    await Promise.race([
      forwardStdio(context, vm, first.guest, input.string("direct")),
      aborted(context.signal),
    ]);
    context.signal.throwIfAborted();
  } else if (input.flag("direct")) throw new VirtxError("invalid", "--direct needs --stdio");
  else await forwardPorts(context, vm, pairs, input.flag("all-users"));
  return ExitCode.ok;
}

async function forwardStdio(
  context: Context,
  vm: string,
  port: number,
  direct: string | undefined,
): Promise<void> {
  context.printer.raw();
  const local = stdio();
  using socket = direct === undefined
    ? undefined
    : await Deno.connect({ hostname: direct, port, signal: AbortSignal.timeout(DIRECT_MS) }).catch(() =>
      undefined
    );
  if (socket === undefined) {
    const uuid = isUuid(vm) ? vm : (await findVm(await context.cluster(), vm)).uuid;
    return await splice(local, await dial(context, uuid, port));
  }
  socket.setNoDelay();
  // The other direction reports a broken connection.
  inBackground(
    copy(local, (bytes) => writeAll(socket, bytes)).then(() => socket.closeWrite()).catch(() => {}),
  );
  await copy(socket, (bytes) => writeAll(local, bytes)).catch((cause) => {
    throw new VirtxError("unreachable", `Lost the connection to ${direct}: ${reasonOf(cause)}`, { cause });
  });
}

async function forwardPorts(
  context: Context,
  vm: string,
  pairs: readonly PortPair[],
  servesAllUsers: boolean,
): Promise<void> {
  const { printer, err, signal, program } = context;
  if (IS_WINDOWS && !servesAllUsers) {
    throw new VirtxError(
      "invalid",
      "On Windows, the ports are open to all local users; --all-users accepts that",
    );
  }
  const cluster = await context.cluster();
  const { uuid, name } = await findVm(cluster, vm);
  await cluster.call("GET /vms/{uuid}/tunnel/target", { uuid }); // a local client could not show the reason

  using listeners = new DisposableStack();
  const forwards = pairs.map(({ local, guest }) => {
    const listener = listeners.use(listen(local));
    return { listener, local: listener.addr.port, guest };
  });
  const view: View<PortPair> = {
    columns: [],
    name: ({ local }) => `${LOOPBACK}:${local}`,
    record: ({ local, guest }) => ({ name, uuid, address: LOOPBACK, local_port: local, port: guest }),
  };
  printer.collect(view, forwards);
  for (const { local, guest } of forwards) {
    context.out.line(sanitize(`Forwarding ${LOOPBACK}:${local} to ${name}:${guest}`));
  }
  await printer.finish(true); // the caller needs the ports while this runs

  const serve = async (client: Deno.TcpConn, port: number): Promise<void> => {
    try {
      // The tunnel has this user's rights, and reaches guests that the others cannot.
      const ports = { from: client.remoteAddr.port, to: client.localAddr.port };
      if (!servesAllUsers && !await isOwnConnection(ports)) {
        return err.line(`${program}: Refused a connection from another local user; --all-users lets them in`);
      }
      client.setNoDelay();
      await splice(client, await dial(context, uuid, port));
    } catch (error) {
      if (!signal.aborted) err.line(sanitize(`${program}: ${errorMessage(error)}`));
    } finally {
      closeQuietly(client);
    }
  };
  const accepting = forwards.map(async ({ listener, guest }) => {
    for await (const client of listener) inBackground(serve(client, guest));
  });
  await Promise.race([...accepting, aborted(signal)]);
}

async function dial(context: Context, uuid: string, port: number): Promise<ConsoleStream> {
  const cluster = await context.cluster();
  await cluster.whereabouts(uuid); // may renew the token
  const options = { ...cluster.server.connection, uuid, signal: context.signal };
  return await dialPath(options, TUNNEL, `/vms/${uuid}/tunnel?port=${port}`);
}

function listen(port: number): Deno.TcpListener {
  try {
    return Deno.listen({ hostname: LOOPBACK, port });
  } catch (cause) {
    throw new VirtxError(
      "conflict",
      `Cannot listen on port ${port}: ${reasonOf(cause)}; choose another with LOCAL:PORT`,
      { cause },
    );
  }
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) =>
    signal.aborted ? resolve() : signal.addEventListener("abort", () => resolve())
  );
}
