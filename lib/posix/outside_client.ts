// SPDX-License-Identifier: GPL-2.0-or-later
import { proxyFor } from "./proxy.ts";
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
 * @param url decides whether the client uses the proxy, also for redirects
 */
export async function outsideClient(url: string): Promise<Deno.HttpClient> {
  const proxy = proxyFor(new URL(url));
  const options = { poolMaxIdlePerHost: 0, ...proxy !== undefined && { proxy: { url: proxy } } };
  for (const path of TRUSTED) {
    const text = await readIfAny(path);
    if (text !== undefined) return Deno.createHttpClient({ ...options, caCerts: [text] });
  }
  return Deno.createHttpClient(options);
}
