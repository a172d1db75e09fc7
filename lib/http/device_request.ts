// SPDX-License-Identifier: GPL-2.0-or-later
import type { FenceDevice } from "../model/cluster/fence.ts";
import { VirtxError } from "../model/error.ts";
import { connectToDevice } from "../pki/device_tls.ts";
import { ConnectFailure } from "../posix/outside_policy.ts";
import { unbracketed } from "../std/address.ts";
import { httpsRequest, sendRequest } from "./node_messages.ts";

export interface DeviceRequest {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
  /** Closes the connection, so it has to abort in the end. */
  readonly signal: AbortSignal;
  /** Instead of connectToDevice. */
  readonly connect?: typeof connectToDevice;
}

/** Like fetch, for a server with a pinned certificate or its own CA. @throws as {@link connectToDevice} */
export async function requestDevice(
  url: string,
  trust: Pick<FenceDevice, "fingerprint" | "authority">,
  { method, headers, body, signal, connect = connectToDevice }: DeviceRequest,
): Promise<Response> {
  signal.throwIfAborted();
  const { hostname, port } = new URL(url);
  const at = { hostname: unbracketed(hostname), port: Number(port || 443) };
  const socket = await connect(at, trust, signal).catch((error) => {
    throw error instanceof VirtxError ? new ConnectFailure(error.code, error.message) : error;
  });
  signal.addEventListener("abort", () => socket.destroy(), { once: true });
  return await sendRequest(
    httpsRequest(url, { method, headers, createConnection: () => socket }),
    body,
    signal,
  );
}
