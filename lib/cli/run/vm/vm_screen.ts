// SPDX-License-Identifier: GPL-2.0-or-later
import { dialScreen } from "../../../client/console.ts";
import { findVm } from "../../../client/directory.ts";
import type { ConsoleStream } from "../../../http/console_stream.ts";
import { closeQuietly } from "../../../http/ws.ts";
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { IS_WINDOWS } from "../../../posix/platform.ts";
import { reasonOf } from "../../../posix/reason.ts";
import { isOwnConnection } from "../../../posix/socket_owner.ts";
import { inBackground } from "../../../std/background.ts";
import { writeAll } from "../../../std/bytes.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

const LOOPBACK = "127.0.0.1";

/** `vm screen`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { printer, err, options, signal, program } = context;
  const say = (text: string) => options.quiet || err.line(`${program}: ${sanitize(text)}`);
  if (IS_WINDOWS) {
    throw new VirtxError(
      "unimplemented",
      "On Windows, a local VNC port would be open to other users; open the console with virtx ui",
    );
  }
  const wanted = portOf(input.string("port") ?? "0");
  const cluster = await context.cluster();
  const { uuid, name } = await findVm(cluster, input.required("vm"));
  const { server } = cluster;
  const dial = async () => {
    await cluster.whereabouts(uuid); // may renew the token
    return await dialScreen({ ...server.connection, uuid, isViewOnly: input.flag("view-only"), signal });
  };
  (await dial()).close(); // a viewer could not show why there is no screen

  const listener = listen(wanted);
  signal.addEventListener("abort", () => listener.close(), { once: true });
  const { port } = listener.addr;
  const url = `vnc://${LOOPBACK}:${port}`;
  await printer.one({ name: () => url, record: () => ({ name, uuid, url, port }) }, url, () => `${url}\n`);
  await printer.finish(true); // the caller needs the port while this runs
  say(
    `Connect a VNC viewer to see the VNC console of ${name}: vncviewer ${LOOPBACK}::${port}. Ctrl-C stops.`,
  );
  const serve = async (viewer: Deno.TcpConn) => {
    try {
      // The screen asks for no password, and all users of this machine reach the port.
      if (!await isOwnConnection({ from: viewer.remoteAddr.port, to: port })) {
        return say("Refused a connection from another local user");
      }
      const reason = await relay(viewer, await dial());
      if (reason !== "") say(`${reason}. The port stays open.`);
    } catch (error) {
      if (!signal.aborted) say(errorMessage(error));
    } finally {
      closeQuietly(viewer);
    }
  };
  for await (const viewer of listener) inBackground(serve(viewer));
  return ExitCode.ok;
}

function portOf(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw new VirtxError("invalid", `--port must be a number up to 65535, not "${text}"`);
}

function listen(port: number): Deno.TcpListener {
  try {
    return Deno.listen({ hostname: LOOPBACK, port });
  } catch (cause) {
    throw new VirtxError("conflict", `Cannot listen on port ${port}: ${reasonOf(cause)}`, { cause });
  }
}

/** Passes bytes both ways until one end closes. Returns the server's reason, or "" if the viewer has left. */
async function relay(viewer: Deno.TcpConn, screen: ConsoleStream): Promise<string> {
  viewer.setNoDelay();
  const type = async () => {
    for await (const bytes of viewer.readable) await screen.write(bytes);
  };
  const show = async () => {
    for (let bytes = await screen.read(); bytes !== undefined; bytes = await screen.read()) {
      await writeAll(viewer, bytes);
    }
  };
  await Promise.race([type(), show()]).catch(() => {}); // the viewer has gone
  screen.close();
  const { code, reason } = await screen.ended;
  return code === 1000 ? "" : reason;
}
