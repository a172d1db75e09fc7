// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "./read_if_any.ts";

/** The files of Debian, SUSE and Red Hat with all authorities that the machine trusts, also local ones. */
const TRUSTED = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/certs/ca-bundle.crt",
];

/**
 * A client for a server outside the cluster, which trusts the authorities that this machine trusts. By
 * itself, the runtime only knows public ones, and none if it was told to trust only those of the cluster.
 */
export async function outsideClient(): Promise<Deno.HttpClient> {
  for (const path of TRUSTED) {
    const text = await readIfAny(path);
    if (text !== undefined) return Deno.createHttpClient({ poolMaxIdlePerHost: 0, caCerts: [text] });
  }
  return Deno.createHttpClient({ poolMaxIdlePerHost: 0 });
}
