// SPDX-License-Identifier: GPL-2.0-or-later
const NAMES = ["http_proxy", "https_proxy", "all_proxy", "no_proxy"] as const;
const HIDDEN = "VIRTX_OUTSIDE_";

/** Renames the proxy variables. The runtime would apply them to the traffic within the cluster as well. */
export function hideProxyVariables(): void {
  for (const name of NAMES) {
    const value = Deno.env.get(name) || Deno.env.get(name.toUpperCase());
    if (value) Deno.env.set(HIDDEN + name, value);
    Deno.env.delete(name);
    Deno.env.delete(name.toUpperCase());
  }
}

/** The value that a variable had, in lower or upper case, before {@link hideProxyVariables}. */
export function proxyVariable(name: typeof NAMES[number]): string | undefined {
  return Deno.env.get(HIDDEN + name);
}
