// SPDX-License-Identifier: GPL-2.0-or-later
import { proxyFor } from "./proxy.ts";
import { readIfAny } from "./read_if_any.ts";

/** The files of Debian, SUSE and Red Hat with all authorities that the machine trusts, also local ones. */
const TRUSTED = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/pki/tls/certs/ca-bundle.crt",
];

/**
 * A client for a server outside the cluster, which trusts the authorities that this machine trusts. By
 * itself, the runtime only knows public ones, and none if it was told to trust only those of the cluster.
 * @param url decides whether the client uses the proxy, also for redirects
 * @param ca another authority to trust, as PEM
 * @param idleMax how many connections are kept for reuse. Only for idempotent requests
 */
export async function outsideClient(url: string, ca?: string, idleMax: number = 0): Promise<Deno.HttpClient> {
  const proxy = proxyFor(new URL(url));
  const options = { poolMaxIdlePerHost: idleMax, ...proxy !== undefined && { proxy: { url: proxy } } };
  return Deno.createHttpClient({ ...options, caCerts: await trustedAuthorities(ca) });
}

/** The authorities that this machine trusts, and `ca`, as PEM. */
export async function trustedAuthorities(ca?: string): Promise<string[]> {
  const more = ca === undefined ? [] : [ca];
  for (const path of TRUSTED) {
    const text = await readIfAny(path);
    if (text !== undefined) return [text, ...more];
  }
  return more;
}
