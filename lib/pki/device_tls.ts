// SPDX-License-Identifier: GPL-2.0-or-later
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { VirtxError } from "../model/error.ts";
import type { FenceDevice } from "../model/cluster/fence.ts";
import { connectTls, isVersion3, peerCertificate } from "./peer_certificate.ts";
import { NO_TLS, reasonOf } from "../posix/reason.ts";
import type { SocketAddress } from "../std/address.ts";
import { isIP, nodeTls } from "../std/node_network.ts";

type Trust = Pick<FenceDevice, "fingerprint" | "authority">;

/**
 * Connects to a device, and resolves when it has shown a certificate that is trusted. Nothing is sent before.
 * A pinned certificate counts whatever its names and dates are: devices make their own, and keep it.
 * @param transport an open connection to use
 * @throws VirtxError unreachable; conflict: it is not trusted; the signal's reason
 */
export async function connectToDevice(
  { hostname, port }: SocketAddress,
  trust: Trust,
  signal: AbortSignal,
  transport?: Duplex,
): Promise<TLSSocket> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let isChainChecked = false;
  const socket = connectTls({
    host: hostname,
    port,
    ...transport && { socket: transport },
    ...(isIP(hostname) === 0 && { servername: hostname }),
    ca: trust.authority ?? [],
    rejectUnauthorized: trust.authority !== undefined,
    checkServerIdentity: (name, certificate) => {
      isChainChecked = true;
      return trust.authority === undefined ? undefined : nodeTls().checkServerIdentity(name, certificate);
    },
  });
  const abort = () => reject(signal.reason);
  signal.addEventListener("abort", abort);
  socket.on("error", (error) => {
    const reason = reasonOf(error); // http:// is no remedy for a fence device
    reject(new VirtxError("unreachable", reason === NO_TLS ? "it does not speak TLS on that port" : reason));
  });
  socket.once("close", () => reject(new VirtxError("unreachable", "it hung up")));
  socket.once("secureConnect", resolve);
  try {
    await promise;
    const why = objection(socket, trust, isChainChecked);
    if (why !== undefined) throw new VirtxError("conflict", why);
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

function objection(socket: TLSSocket, { fingerprint, authority }: Trust, isChainChecked: boolean) {
  const certificate = peerCertificate(socket);
  // For any other, the runtime does not check whether the device has the key.
  if (certificate === undefined || !isVersion3(certificate)) {
    return "its certificate is not X.509 version 3; replace it";
  }
  if (authority !== undefined) return isChainChecked ? undefined : "its certificate could not be checked";
  const shown = certificate.fingerprint256;
  if (shown.replaceAll(":", "") === fingerprint?.replaceAll(":", "").toUpperCase()) return undefined;
  return `its certificate is not ${fingerprint === undefined ? "known" : "the pinned one"}; ` +
    `if the device itself shows the same, set it with the fingerprint ${shown}`;
}
