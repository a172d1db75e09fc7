// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import { errorMessage, ignoring, VirtxError } from "../../model/error.ts";
import { concatBytes, writeAll } from "../../std/bytes.ts";

/** How long a daemon may take to read its certificates. */
const UPDATE_MS = 10_000;
/** Longer than any answer. */
const ANSWER_MAX_BYTES = 64 * 1024;

/** libvirtd's socket for administration. With the modular daemons, virtproxyd has it. */
const ADMIN_SOCKET = "libvirt-admin-sock";

/** From libvirt's admin_protocol.x. */
const ADMIN_PROGRAM = 0x0690_0690, ADMIN_VERSION = 1;
const Procedure = {
  connectOpen: 1,
  connectListServers: 4,
  serverListClients: 8,
  clientGetInfo: 10,
  clientClose: 11,
  serverUpdateTlsFiles: 18,
} as const;
/** Length, program, version, procedure, type, serial and status, of 32 bits each (virNetMessageHeader). */
const HEADER_BYTES = 28, STATUS_OFFSET = 24;

/** A client is the name of its server, and then its id, since when it is connected, and its transport. */
const CLIENT_BYTES = 20, SINCE_OFFSET = 8, TRANSPORT_OFFSET = 16;
/** VIR_CLIENT_TRANS_TLS */
const TLS = 2;
/** How long it takes until every libvirt refuses a host that was removed, and how much clocks may differ. */
const REMOVAL_MS = 60_000;

/** When each host was removed from the cluster, in UTC milliseconds, by UUID. */
type Removed = ReadonlyMap<string, number>;

/**
 * Makes this host's libvirt read its certificates again, as virAdmServerUpdateTlsFiles does. Open connections
 * continue, except those of hosts that were removed. If the new certificates are invalid, libvirt keeps those
 * that it has.
 *
 * The calls are made here, because libvirt-admin.so crashes in a process that uses libvirt.so as well:
 * both have the same types of GObject.
 *
 * @param directory where libvirt's sockets are
 * @param timeoutMs how long a daemon may take, for tests
 * @throws VirtxError
 * - `refused`: libvirt does not accept TLS connections, or not these certificates
 * - `timeout`, `unavailable`
 */
export async function updateTlsFiles(
  directory: string,
  timeoutMs = UPDATE_MS,
  removed: Removed = new Map(),
): Promise<void> {
  let daemon = "libvirt";
  let isLate = false;
  using held = new DisposableStack();
  try {
    const connection = held.use(
      await Deno.connect({ transport: "unix", path: `${directory}/${ADMIN_SOCKET}` }),
    );
    const timer = setTimeout(() => {
      isLate = true;
      connection.close();
    }, timeoutMs);
    held.defer(() => clearTimeout(timer));
    const flags = new Uint8Array(4);
    await call(connection, Procedure.connectOpen, flags);
    daemon = await serverName(connection);
    await call(connection, Procedure.serverUpdateTlsFiles, concatBytes([xdrString(daemon), flags]));
    if (removed.size > 0) await disconnect(connection, daemon, removed);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) {
      throw new VirtxError(
        "unavailable",
        "No daemon of libvirt has a socket for administration: enable libvirtd-admin.socket " +
          "(or virtproxyd-admin.socket)",
      );
    }
    const what = `${daemon} does not use the certificates`;
    if (isLate) throw new VirtxError("timeout", `${what}: it has not answered within ${timeoutMs / 1000} s`);
    if (isDefect(error)) throw error;
    const kind = error instanceof VirtxError ? error.kind : "unavailable";
    throw new VirtxError(kind, `${what}: ${adviceOn(errorMessage(error), daemon)}`);
  }
}

function adviceOn(reason: string, daemon: string): string {
  if (!reason.includes("no tls service")) return reason;
  return `it does not accept TLS connections: systemctl stop ${daemon}, then systemctl enable --now ` +
    `${daemon}-tls.socket and systemctl start ${daemon}`;
}

/** virAdmConnectListServers: a daemon has the server "admin", and one with its own name. */
async function serverName(connection: Deno.UnixConn): Promise<string> {
  const resultsAndNoFlags = new Uint8Array([0, 0, 0, 1, 0, 0, 0, 0]);
  const servers = await call(connection, Procedure.connectListServers, resultsAndNoFlags);
  return new TextDecoder().decode(servers).includes("virtproxyd") ? "virtproxyd" : "libvirtd";
}

/**
 * Ends connections that removed hosts have opened before. libvirt looks at certificates only at the
 * beginning.
 */
async function disconnect(connection: Deno.UnixConn, daemon: string, removed: Removed): Promise<void> {
  const server = xdrString(daemon);
  const flags = new Uint8Array(4);
  const needsResults = new Uint8Array([0, 0, 0, 1]);
  const list = await call(
    connection,
    Procedure.serverListClients,
    concatBytes([server, needsResults, flags]),
  );
  const bytes = server.length + CLIENT_BYTES;
  const count = new DataView(list.buffer, list.byteOffset).getUint32(0);
  for (let n = 0; n < count; n++) {
    const client = list.subarray(4 + n * bytes, 4 + (n + 1) * bytes);
    const view = new DataView(client.buffer, client.byteOffset + server.length);
    if (view.getUint32(TRANSPORT_OFFSET) !== TLS) continue;
    const since = Number(view.getBigInt64(SINCE_OFFSET)) * 1_000;
    const args = concatBytes([client, flags]);
    // The info has the name in the certificate, once the client has sent its first request.
    const info = await call(connection, Procedure.clientGetInfo, args).catch(ignoring("refused"));
    const name = info && new TextDecoder("latin1").decode(info);
    const isOut = removed.entries().some(([host, until]) =>
      since <= until + REMOVAL_MS && (name === undefined || name.includes(`CN=${host}`))
    );
    if (isOut) await call(connection, Procedure.clientClose, args).catch(ignoring("refused"));
  }
}

/**
 * Returns the body of the answer.
 * @throws VirtxError refused with libvirt's reason; unavailable if the connection breaks
 */
async function call(
  connection: Deno.UnixConn,
  procedure: number,
  body: Uint8Array,
): Promise<Uint8Array<ArrayBuffer>> {
  const header = new DataView(new ArrayBuffer(HEADER_BYTES));
  [HEADER_BYTES + body.length, ADMIN_PROGRAM, ADMIN_VERSION, procedure]
    .forEach((word, index) => header.setUint32(4 * index, word));
  await writeAll(connection, concatBytes([new Uint8Array(header.buffer), body]));

  let answer = new Uint8Array();
  const view = () => new DataView(answer.buffer);
  while (answer.length < HEADER_BYTES || answer.length < view().getUint32(0)) {
    const piece = new Uint8Array(4096);
    const count = await connection.read(piece);
    if (count === null || answer.length > ANSWER_MAX_BYTES) {
      throw new VirtxError("unavailable", "it closed the connection");
    }
    answer = concatBytes([answer, piece.subarray(0, count)]);
  }
  if (view().getUint32(STATUS_OFFSET) !== 0) throw new VirtxError("refused", reasonIn(answer));
  return answer.subarray(HEADER_BYTES);
}

/** The message of a virNetMessageError: code, domain, whether there is a message, its length, the text. */
function reasonIn(answer: Uint8Array<ArrayBuffer>): string {
  const lengthAt = HEADER_BYTES + 12;
  const view = new DataView(answer.buffer);
  if (answer.length < lengthAt + 4 || view.getUint32(lengthAt - 4) === 0) return "libvirt gave no reason";
  const message = answer.subarray(lengthAt + 4, lengthAt + 4 + view.getUint32(lengthAt));
  return new TextDecoder().decode(message);
}

/** RFC 4506 §4.11 */
function xdrString(text: string): Uint8Array {
  const bytes = new TextEncoder().encode(text);
  const padded = new Uint8Array(4 + Math.ceil(bytes.length / 4) * 4);
  new DataView(padded.buffer).setUint32(0, bytes.length);
  padded.set(bytes, 4);
  return padded;
}
