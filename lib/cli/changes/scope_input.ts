// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { VirtxError } from "../../model/error.ts";
import type { VmScope } from "../../model/access/vm_scope.ts";
import type { Input } from "../core/input.ts";
import { sizeOf } from "../output/units.ts";
import { ANY } from "../../model/access/scope_defaults.ts";
import { eitherFlag } from "./either_flag.ts";
import { parseSelector } from "./selector.ts";
import { GRANT_RULE, parseGrant } from "../../model/access/network_grant.ts";

/** The scope and quotas of a token or a group. @throws VirtxError invalid; no_such_host */
export async function scopeIn(given: Input, cluster: Cluster): Promise<VmScope | undefined> {
  const input = withSelector(given), custom = input.string("custom");
  const at = custom?.indexOf("=") ?? 0;
  if (custom !== undefined && at < 1) {
    throw new VirtxError("invalid", `--tag must be like team=blue, not ${JSON.stringify(custom)}`);
  }
  const refs = input.strings("host");
  const known = refs.length > 0 ? await cluster.hosts() : [];
  const scope: VmScope = {
    name: input.string("vms"),
    custom: custom === undefined ? undefined : { name: custom.slice(0, at), value: custom.slice(at + 1) },
    hosts: refs.length > 0 ? (await cluster.findHosts(refs, known)).map(({ uuid }) => uuid) : undefined,
    limits: limitsIn(input),
    private: eitherFlag(input, "private", "no-private"),
    networks: listIn(input, "net")?.map(grantIn),
    firewalls: listIn(input, "firewall"),
    file_restore: input.flag("file-restore") ? input.string("file-restore") === "yes" : undefined,
  };
  return Object.values(scope).every((part) => part === undefined) ? undefined : scope;
}

/** @throws VirtxError invalid */
function limitsIn(input: Input): VmScope["limits"] {
  const limits = {
    vms: numberIn(input, "max-vms"),
    vcpus: numberIn(input, "max-vcpus"),
    memory: sizeOf(input.string("max-memory"), "--max-memory"),
    disk: sizeOf(input.string("max-disk"), "--max-disk"),
  };
  return Object.values(limits).every((limit) => limit === undefined) ? undefined : limits;
}

/** @throws VirtxError invalid */
function numberIn(input: Input, flag: string): number | undefined {
  const text = input.string(flag);
  if (text === undefined) return undefined;
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new VirtxError("invalid", `--${flag} must be a number, not ${JSON.stringify(text)}`);
}

function listIn(input: Input, flag: string): readonly string[] | undefined {
  if (!input.flag(flag)) return undefined;
  return [...new Set(input.strings(flag))].filter((one) => one !== "none").map((one) =>
    one === "any" ? ANY : one
  );
}

/** @throws VirtxError invalid */
function grantIn(text: string): string {
  const grant = text.replace(/^managed=/, "");
  if (grant === ANY || parseGrant(grant)) return grant;
  throw new VirtxError("invalid", `--net ${GRANT_RULE}, not ${JSON.stringify(text)}`);
}

/** Turns --selector into the flags that it stands for. */
function withSelector(input: Input): Input {
  if (!input.flag("selector")) return input;
  const { name, host, "custom.name": field, "custom.value": value, ...others } = parseSelector(
    input.strings("selector").join(","),
    (ref) => ref,
  );
  if (Object.keys(others).length > 0 || name?.includes("*")) {
    throw new VirtxError("invalid", "A scope's --selector only takes a tag, host, and name without *");
  }
  const flags = Object.entries({ vms: name && `*${name}*`, host, custom: value && `${field}=${value}` })
    .flatMap(([flag, text]) => text ? [[flag, [text]] as const] : []);
  const [twice] = flags.find(([flag]) => input.flag(flag)) ?? [];
  if (twice) throw new VirtxError("invalid", `--selector conflicts with --${twice}: use only one`);
  return input.withDefaults(new Map(flags));
}
