// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { createHmac, X509Certificate } from "node:crypto";
import { connectToDevice } from "../../../pki/device_tls.ts";
import { sendRequest } from "../../../http/node_messages.ts";
import { VirtxError } from "../../../model/error.ts";
import { outsideClient } from "../../../posix/outside_client.ts";
import { proxyFor } from "../../../posix/proxy.ts";
import { CA_AS_SERVER, NOT_TRUSTED, OTHER_NAMES, reasonOf } from "../../../posix/reason.ts";
import { unbracketed } from "../../../std/address.ts";
import { nodeHttps } from "../../../std/node_network.ts";
import type { NotifyTarget } from "../schema/targets.ts";
import { contentFor } from "./formats.ts";
import { type Batch, webhookPayload } from "./message.ts";

/**
 * Posts one request, signed as in the Standard Webhooks specification.
 * @param secret JSON with the key and the full URL, whose path is often a credential
 */
export async function sendWebhook(
  target: NotifyTarget,
  batch: Batch,
  { sender, secret, signal }: {
    readonly sender: string;
    readonly secret: string;
    readonly signal: AbortSignal;
  },
): Promise<undefined> {
  const { url, key } = JSON.parse(secret) as { url: string; key: string };
  const { format = "generic" } = target;
  const { id } = webhookPayload(batch, sender);
  const { body, headers: described } = contentFor(format, batch, sender);
  const timestamp = String(Math.floor(Date.now() / 1_000));
  const signature = createHmac("sha256", Buffer.from(key, "base64")).update(`${id}.${timestamp}.${body}`);
  const headers = {
    ...described,
    "webhook-id": id,
    "webhook-timestamp": timestamp,
    "webhook-signature": `v1,${signature.digest("base64")}`,
  };
  const status = await post(url, { headers, body, signal }, target.ca).catch((error) => {
    throw new VirtxError("unreachable", reasonOf(error).replaceAll(url, target.url));
  });
  if (status >= 200 && status < 300) return;
  const hint = status === 400 && format === "generic" ? "; a chat service needs its --format" : "";
  throw new VirtxError("unreachable", `it answers with status ${status}${hint}`);
}

interface Post {
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
  readonly signal: AbortSignal;
}

/** Returns the status. @param trusted a CA, or the receiver's own certificate */
async function post(url: string, request: Post, trusted: string | undefined): Promise<number> {
  using client = await outsideClient(url, trusted);
  try {
    const response = await fetch(url, { ...request, method: "POST", redirect: "manual", client });
    await response.body?.cancel();
    return response.status;
  } catch (error) {
    // The handshake has failed, so nothing was sent.
    const mayBePinned = [NOT_TRUSTED, OTHER_NAMES, CA_AS_SERVER].includes(reasonOf(error));
    if (trusted === undefined || !mayBePinned || proxyFor(new URL(url)) !== undefined) throw error;
    const status = await postToPinned(new URL(url), request, trusted);
    if (status === undefined) throw error;
    return status;
  }
}

/**
 * Posts to a receiver that shows exactly this certificate; undefined if it shows another. fetch refuses what
 * `openssl req -x509` makes by default: a CA's certificate without alternative names.
 */
async function postToPinned(
  url: URL,
  { headers, body, signal }: Post,
  pem: string,
): Promise<number | undefined> {
  const at = { hostname: unbracketed(url.hostname), port: Number(url.port || 443) };
  const fingerprint = new X509Certificate(pem).fingerprint256;
  const socket = await connectToDevice(at, { fingerprint }, signal).catch((error) => {
    if (error instanceof VirtxError && error.kind === "conflict") return undefined;
    throw error;
  });
  if (socket === undefined) return undefined;
  try {
    const request = nodeHttps().request(url, { method: "POST", headers, createConnection: () => socket });
    return (await sendRequest(request, body, signal)).status;
  } finally {
    socket.destroy();
  }
}
