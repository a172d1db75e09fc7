// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { unbracketed } from "../std/address.ts";
import { isIP, nodeNet } from "../std/node_network.ts";
import { proxyVariable } from "./proxy_variables.ts";

const LOOPBACK = ["localhost", "127.0.0.0/8", "::1"];

/**
 * The proxy for a URL outside the cluster, by the variables that curl reads. Loopback is always direct.
 * @throws VirtxError invalid, without the variable's value, which may have a password
 */
export function proxyFor(url: URL, variable: typeof proxyVariable = proxyVariable): string | undefined {
  const own = url.protocol === "https:" ? "https_proxy" : "http_proxy";
  const name = variable(own) ? own : "all_proxy", value = variable(name)?.trim();
  const direct = [...LOOPBACK, ...variable("no_proxy")?.toLowerCase().match(/[^\s,]+/g) ?? []];
  if (!value || direct.some((entry) => covers(entry, url))) return undefined;
  const proxy = URL.parse(value.includes("://") ? value : `http://${value}`);
  if (proxy && /^(https?|socks5h?):$/.test(proxy.protocol)) return proxy.href;
  throw new VirtxError("invalid", `${name.toUpperCase()} is not an http, https or socks5 URL`);
}

/** An entry of NO_PROXY is `*`, a subnet, or an address or domain with an optional port. */
function covers(entry: string, url: URL): boolean {
  if (entry === "*") return true;
  const port = `:${url.port || (url.protocol === "https:" ? 443 : 80)}`;
  const name = isIP(entry) === 0 && entry.endsWith(port) ? entry.slice(0, -port.length) : entry;
  const host = unbracketed(url.hostname), version = isIP(host);
  if (version === 0) return `.${host}`.endsWith(name.replace(/^(\*?\.)?/, "."));
  const [family, width] = version === 4 ? ["ipv4", 32] as const : ["ipv6", 128] as const;
  const [address = "", bits = `${width}`] = unbracketed(name).split("/");
  if (isIP(address) !== version || address.includes("%") || !/^\d+$/.test(bits) || Number(bits) > width) {
    return false;
  }
  const subnet = new (nodeNet().BlockList)();
  subnet.addSubnet(address, Number(bits), family);
  return subnet.check(host, family);
}
