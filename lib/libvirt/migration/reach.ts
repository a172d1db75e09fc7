// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../model/error.ts";
import { Connection } from "../bindings/connection.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { cString } from "../bindings/memory.ts";
import type { Runtime } from "../bindings/runtime.ts";

/** The TCP port of libvirt daemons. */
const LIBVIRT_PORT = 16_509;
/**
 * The last port on which QEMU listens for incoming migrations, unless qemu.conf says otherwise. libvirt uses
 * the first free one. QEMU only accepts a single connection there, so a test must not connect to a port that
 * a migration may be using.
 */
const MIGRATION_PORT = 49_215;

/** How long a daemon may take to accept a connection and to answer the first request. */
export const KNOCK_MS = 3_000;
/** How long a daemon may take to open a connection. On a busy host the TLS handshake takes seconds. */
export const OPEN_MS = 10_000;

/**
 * The virNetMessageHeader of REMOTE_PROC_AUTH_LIST, the first request of every client: length, program,
 * version, procedure, type (call), serial, status.
 */
const AUTH_LIST = [28, 0x2000_8086, 1, 66, 0, 0, 0] as const;

/** How to configure a host, for error messages. */
const LISTENS = "systemctl enable --now libvirtd-tcp.socket (or virtproxyd-tcp.socket) makes it listen there";
const OPEN =
  'auth_tcp = "none" in /etc/libvirt/libvirtd.conf (or virtproxyd.conf) there accepts everyone who can reach it; ' +
  "otherwise this host's libvirt needs credentials in /etc/libvirt/auth.conf";

/**
 * Checks that a libvirt daemon accepts TCP connections and answers. virConnectOpen has no timeout, so it must
 * not be called if the daemon does not answer.
 *
 * @param port the daemon's port, for tests
 * @throws VirtxError unreachable, with advice on how to fix it
 */
export async function knock(hostname: string, port = LIBVIRT_PORT): Promise<void> {
  const signal = AbortSignal.timeout(KNOCK_MS);
  const at = `at ${hostname} port ${port}`;
  let connection: Deno.TcpConn;
  try {
    connection = await Deno.connect({ hostname, port, signal });
  } catch (error) {
    if (signal.aborted) {
      throw unreachable(`${at} nothing answers within ${KNOCK_MS / 1000} s; is there a firewall?`);
    }
    throw unreachable(`nothing listens ${at} (${errorMessage(error)}); ${LISTENS}`);
  }
  using daemon = connection;
  const close = () => daemon.close();
  signal.addEventListener("abort", close, { once: true });
  try {
    const call = new DataView(new ArrayBuffer(4 * AUTH_LIST.length));
    AUTH_LIST.forEach((word, index) => call.setUint32(4 * index, word));
    await daemon.write(new Uint8Array(call.buffer));
    if (await daemon.read(new Uint8Array(1)) === null) throw new Error("it closed the connection");
  } catch (error) {
    const why = signal.aborted
      ? `does not answer within ${KNOCK_MS / 1000} s`
      : `fails: ${errorMessage(error)}`;
    throw unreachable(`what listens ${at} ${why}; does libvirtd hang, or is it another program?`);
  } finally {
    signal.removeEventListener("abort", close);
  }
}

/**
 * Opens a connection to a daemon that answers, in the same way as this host's libvirt does for a migration:
 * with virConnectOpenAuth and the credentials from its configuration, without asking anyone.
 *
 * @param later receives the work that remains if the daemon hangs, because the call cannot be cancelled
 * @throws VirtxError unreachable, with libvirt's reason and advice on how to fix it
 */
export async function openRemote(
  runtime: Runtime,
  uri: string,
  later: (work: Promise<void>) => void,
): Promise<Connection> {
  const { libvirt } = runtime;
  const name = cString(uri);
  const auth = credentials();
  const close = async (connection: Deno.PointerValue) => {
    if (connection !== null) await libvirt.virConnectClose(connection);
  };
  let hangs = false;
  const opened = await runtime.openExclusively(async () => {
    const opening = libvirt.virConnectOpenAuth(name, auth, 0);
    if (await settlesWithin(OPEN_MS, opening)) return await opening;
    hangs = true;
    later(opening.then(close));
    return null; // so that other connections can be opened
  });
  if (hangs) throw unreachable(`${uri}: it has not accepted this host for ${OPEN_MS / 1000} s`);
  if (!("code" in opened)) return await Connection.of(runtime, opened);
  const isAuthentication = /authentica|sasl/i.test(opened.message);
  throw unreachable(`${uri}: ${opened.message}${isAuthentication ? `; ${OPEN}` : ""}`);
}

/**
 * struct virConnectAuth { int *credtype; unsigned int ncredtype; virConnectAuthCallbackPtr cb; void *cbdata;
 * }, as libvirt itself uses it for migrations: with a user (VIR_CRED_AUTHNAME) and a password
 * (VIR_CRED_PASSPHRASE), and no callback. The types are in the same buffer, so that they live as long.
 */
function credentials(): BigUint64Array<ArrayBuffer> {
  const auth = new BigUint64Array(5);
  const typesAt = 4 * auth.BYTES_PER_ELEMENT;
  const types = new Int32Array(auth.buffer, typesAt);
  types.set([2, 5]);
  auth[0] = Deno.UnsafePointer.value(Deno.UnsafePointer.of(auth)) + BigInt(typesAt);
  auth[1] = BigInt(types.length);
  return auth;
}

/**
 * Whether connections to a port are accepted or refused in time, instead of being dropped by a firewall.
 * Nothing listens on a migration port until there is a migration.
 */
export async function isLetThrough(hostname: string, port = MIGRATION_PORT): Promise<boolean> {
  const signal = AbortSignal.timeout(KNOCK_MS);
  try {
    using _connection = await Deno.connect({ hostname, port, signal });
    return true;
  } catch (error) {
    return error instanceof Deno.errors.ConnectionRefused;
  }
}

/** The error that the libvirt of another host cannot be reached. */
export function unreachable(why: string): VirtxError {
  return new VirtxError("unreachable", `its libvirt cannot be reached from here: ${why}`);
}
