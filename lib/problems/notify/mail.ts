// SPDX-License-Identifier: GPL-2.0-or-later
import { once } from "node:events";
import { createTransport } from "nodemailer";
import { trustedAuthorities } from "../../posix/outside_client.ts";
import { nodeNet } from "../../std/node_network.ts";
import type { NotifyTarget } from "../../wire/notify.ts";
import { type Batch, mailText, summaryOf } from "./message.ts";

/** Sends one mail. Returns a warning if the server refused some of the recipients. */
export async function sendMail(
  { url, to, from, user, plaintext = false, ca }: NotifyTarget,
  batch: Batch,
  { sender, secret, signal }: {
    readonly sender: string;
    readonly secret: string;
    readonly signal: AbortSignal;
  },
): Promise<string | undefined> {
  const server = new URL(url), secure = server.protocol === "smtps:";
  const host = server.hostname.replace(/^\[|\]$/g, "");
  const port = Number(server.port || (secure ? 465 : plaintext ? 25 : 587));
  const trusted = await trustedAuthorities(ca);
  // Our own socket uses the system's resolver, and can be aborted.
  const connection = nodeNet().connect({ host, port }).on("error", () => {});
  try {
    await once(connection, "connect", { signal });
    const sending = createTransport({
      connection,
      host,
      port,
      secure,
      name: sender,
      requireTLS: !plaintext,
      ignoreTLS: plaintext,
      ...trusted.length > 0 && { tls: { ca: trusted } },
      ...user !== undefined && { auth: { user, pass: secret } },
    }).sendMail({
      from: { name: "virtxd", address: from ?? to[0] ?? "" },
      to: to.map((address) => ({ name: "", address })),
      subject: literal(summaryOf(batch)),
      text: mailText(batch, sender),
      headers: { "Auto-Submitted": "auto-generated" },
    });
    const aborted = once(signal, "abort").then(() => Promise.reject(signal.reason));
    const { rejected } = await Promise.race([sending, aborted]);
    return rejected.length > 0 ? `the mail server refused ${rejected.join(", ")}` : undefined;
  } finally {
    connection.destroy();
  }
}

/** Mail readers would decode a name that looks like an encoded word (RFC 2047). */
function literal(subject: string): string {
  return subject.replaceAll("=?", "= ?");
}
