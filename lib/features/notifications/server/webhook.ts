// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { type DeviceRequest, requestDevice } from "../../../http/device_request.ts";
import { VirtxError } from "../../../model/error.ts";
import { certificatesIn } from "../../../pki/bundle.ts";
import { callOutside } from "../../../posix/outside_call.ts";
import { outsideClient } from "../../../posix/outside_client.ts";
import { proxyFor } from "../../../posix/proxy.ts";
import { CA_AS_SERVER, NOT_TRUSTED, OTHER_NAMES, reasonOf } from "../../../posix/reason.ts";
import type { NotifyTarget } from "../schema/targets.ts";
import { contentFor } from "./formats.ts";
import { type Batch, webhookPayload } from "./message.ts";

const SILENCE_MS = 30_000;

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
  const status = await statusOf(target, url, { method: "POST", headers, body }, signal);
  if (status >= 200 && status < 300) return;
  const hint = status === 400 && format === "generic" ? "; a chat service needs its --format" : "";
  throw new VirtxError("unreachable", `it answers with status ${status}${hint}`);
}

/** Gets the URL. Healthchecks takes any method, but Uptime Kuma 1 only this one. */
export async function sendHeartbeat(
  target: NotifyTarget,
  { secret, signal }: { readonly secret: string; readonly signal: AbortSignal },
): Promise<undefined> {
  const { url } = JSON.parse(secret) as { url: string };
  const status = await statusOf(target, url, { method: "GET", headers: {} }, signal);
  if (status < 200 || status >= 300) throw new VirtxError("unreachable", `it answers with status ${status}`);
}

type Request = Omit<DeviceRequest, "body" | "signal"> & { readonly body?: string };

async function statusOf(
  target: NotifyTarget,
  url: string,
  request: Request,
  signal: AbortSignal,
): Promise<number> {
  using client = await outsideClient(url, target.ca);
  const { status } = await callOutside({
    send: (signal) => send(client, url, { ...request, signal }, target.ca),
    isIdempotent: false, // a chat would show it twice; the notifier tries again later
    silenceMs: SILENCE_MS,
    maxBytes: 0,
    signal,
  }).catch((error) => {
    throw new VirtxError("unreachable", reasonOf(error).replaceAll(url, target.url));
  });
  return status;
}

/** @param trusted a CA, or the receiver's own certificate */
async function send(
  client: Deno.HttpClient,
  url: string,
  request: Request & { readonly signal: AbortSignal },
  trusted: string | undefined,
): Promise<Response> {
  try {
    return await fetch(url, { ...request, redirect: "manual", client });
  } catch (error) {
    // The handshake has failed, so nothing was sent.
    const mayBePinned = [NOT_TRUSTED, OTHER_NAMES, CA_AS_SERVER].includes(reasonOf(error));
    if (trusted === undefined || !mayBePinned || proxyFor(new URL(url)) !== undefined) throw error;
    // fetch refuses what `openssl req -x509` makes by default: a CA's certificate without alternative names.
    for (const { fingerprint256: fingerprint } of certificatesIn(trusted)) {
      try {
        return await requestDevice(url, { fingerprint }, { body: undefined, ...request });
      } catch (failure) {
        // Nothing is sent to a server that shows another certificate.
        if (!(failure instanceof VirtxError && failure.kind === "conflict")) throw failure;
      }
    }
    throw error;
  }
}
