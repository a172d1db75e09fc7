// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { VirtxError } from "../../model/error.ts";
import { outsideClient } from "../../posix/outside_client.ts";
import { reasonOf } from "../../posix/reason.ts";
import type { NotifyTarget } from "../../wire/notify.ts";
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
  const { id, body } = webhookPayload(batch, sender);
  const timestamp = String(Math.floor(Date.now() / 1_000));
  const signature = createHmac("sha256", Buffer.from(key, "base64")).update(`${id}.${timestamp}.${body}`);
  const headers = {
    "content-type": "application/json",
    "webhook-id": id,
    "webhook-timestamp": timestamp,
    "webhook-signature": `v1,${signature.digest("base64")}`,
  };
  using client = await outsideClient(url, target.ca);
  const response = await fetch(url, { method: "POST", headers, body, redirect: "manual", signal, client })
    .catch((error) => {
      throw new VirtxError("unreachable", reasonOf(error).replaceAll(url, target.url));
    });
  await response.body?.cancel();
  if (!response.ok) throw new VirtxError("unreachable", `it answers with status ${response.status}`);
}
