// SPDX-License-Identifier: GPL-2.0-or-later
/** The rights that an effect grants, in words. access/widening.ts finds them. */
import { listed } from "../std/listed.ts";
import { formatSize } from "./sizes.ts";

const HOLDERS: ReadonlyMap<string, string> = new Map([
  ["group", "SSO group"],
  ["remote", "each user of remote"],
]);
const QUOTAS: ReadonlyMap<string, string> = new Map([
  ["vms-quota", "VM"],
  ["vcpus-quota", "vCPU"],
  ["memory-quota", "memory"],
  ["disk-quota", "disk"],
]);

/** @param names those of one holder's effects of one kind */
export function rightsSentence(holder: string, kind: string, names: readonly string[]): string {
  const [, noun = "", name = ""] = /^(\w+):(.*)/s.exec(holder) ?? [];
  const anybody = holder === "sso" ? "any SSO user" : "anybody with a token";
  const who = noun === "" ? anybody : `${HOLDERS.get(noun) ?? noun} "${name}"`;
  return `${who} ${rightText(kind, names)}`;
}

function rightText(kind: string, names: readonly string[]): string {
  const [name = ""] = names;
  const isAll = names.includes("");
  const quota = QUOTAS.get(kind);
  if (quota !== undefined) {
    const limit = ["memory", "disk"].includes(quota) ? formatSize(Number(name)) : name;
    return isAll ? `no longer has a ${quota} quota` : `gets a higher ${quota} quota: ${limit}`;
  }
  switch (kind) {
    case "role":
      return `gets the role ${name}`;
    case "vms":
      return isAll ? "may change VMs of any name and tag" : `may change the VMs with ${name}`;
    case "view":
      return isAll ? "may see the VMs of others" : `may see the VMs with ${name}`;
    case "hosts":
      return "is no longer limited to certain hosts";
    case "more-hosts":
      return "gets access to further hosts";
    case "network":
      return isAll
        ? "may connect VMs to every bridge, including the hosts' own LAN"
        : `may connect VMs to ${listed(names.map((one) => `"${one}"`))}`;
    case "firewall-group":
      return isAll ? "may use every firewall group" : `may use the firewall groups ${listed(names)}`;
    case "file-restore":
      return "may restore single files, which hosts read from backups as root";
    case "web-ui":
      return "may use the web UI without a second factor";
    case "granting":
      return "of the role admin may grant access, without a recent login";
    case "sso-login":
      return "may log in with less proof of a second factor";
    default:
      return `gains a right of the kind ${kind}`;
  }
}
