// SPDX-License-Identifier: GPL-2.0-or-later
import { once } from "node:events";
import type { PeerCertificate } from "node:tls";
import { createTransport } from "nodemailer";
import type { SummaryMail } from "../../../api/pipeline/feature_ports.ts";
import { certificatesIn } from "../../../pki/bundle.ts";
import { trustedAuthorities } from "../../../posix/outside_client.ts";
import { isIP, nodeNet, nodeTls } from "../../../std/node_network.ts";
import { oneLine } from "../../../std/one_line.ts";
import type { NotifyTarget } from "../schema/targets.ts";
import { type Batch, mailText, summaryOf } from "./message.ts";

/** Sends one mail. Returns a warning if the server refused some of the recipients. */
export async function sendMail(
  { url, to, from, user, plaintext = false, ca }: NotifyTarget,
  content: Batch | SummaryMail,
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
      name: heloName(sender, connection.localAddress ?? ""),
      requireTLS: !plaintext,
      ignoreTLS: plaintext,
      tls: { ...trusted.length > 0 && { ca: trusted }, checkServerIdentity: identityCheck(ca) },
      ...user !== undefined && { auth: { user, pass: secret } },
    }).sendMail({
      from: { name: "virtxd", address: from ?? to[0] ?? "" },
      to: to.map((address) => ({ name: "", address })),
      ..."notices" in content
        ? { subject: literal(summaryOf(content)), text: mailText(content, sender) }
        : { ...content, subject: literal(oneLine(content.subject)) },
      headers: { "Auto-Submitted": "auto-generated" },
    });
    const aborted = once(signal, "abort").then(() => Promise.reject(signal.reason));
    const { rejected } = await Promise.race([sending, aborted]);
    return rejected.length > 0 ? `the mail server refused ${rejected.join(", ")}` : undefined;
  } finally {
    connection.destroy();
  }
}

/** RFC 5321 §2.3.5 and §4.1.3: a fully qualified name, or else the address of this end of the connection. */
function heloName(hostName: string, address: string): string {
  if (/^([a-z\d]([a-z\d-]*[a-z\d])?\.)+[a-z]([a-z\d-]*[a-z\d])?$/i.test(hostName)) return hostName;
  return isIP(address) === 6 ? `[IPv6:${address.replace(/%.*/, "")}]` : `[${address}]`;
}

/** A server that shows a certificate which the user has given is the right one, whatever its names. */
function identityCheck(
  given: string | undefined,
): (name: string, shown: PeerCertificate) => Error | undefined {
  return (name, shown) =>
    certificatesIn(given ?? "").some(({ raw }) => raw.equals(shown.raw))
      ? undefined
      : nodeTls().checkServerIdentity(name, shown);
}

/** Mail readers would decode a name that looks like an encoded word (RFC 2047). */
function literal(subject: string): string {
  return subject.replaceAll("=?", "= ?");
}
