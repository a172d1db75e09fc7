// SPDX-License-Identifier: GPL-2.0-or-later
import { fingerprintText } from "../../client/authority.ts";
import type { Cluster } from "../../client/cluster.ts";
import { HostState } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import type { VmScope } from "../../model/vm_scope.ts";
import { readCertificate } from "../config/identity.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { instant } from "../output/human.ts";
import { isForPeople } from "../output/format.ts";
import { sanitize } from "../output/sanitize.ts";
import { parseDuration, sizeOf } from "../output/units.ts";
import { tokenRecord } from "../views/token_list.ts";

/** `token create`. Only the token goes to standard output. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { printer, err, options, now } = context;
  const cluster = await context.cluster();
  const file = input.string("certificate");
  const body = {
    name: input.required("name"),
    role: input.string("role") ?? "viewer",
    expires: now() + parseDuration(input.string("expires") ?? "30d", "--expires"),
    scope: await scopeIn(input, cluster),
    certificate: file === undefined ? undefined : await readCertificate(file),
  };
  const created = await cluster.call("POST /tokens", { body });
  const { name, role, expires, token } = created;
  await printer.one(
    { name: () => token ?? name, record: () => ({ ...tokenRecord(created), token: token ?? null }) },
    created,
    () => token === undefined ? "" : `${token}\n`,
  );
  if (isForPeople(options.format) && !options.quiet) {
    err.line(
      `${sanitize(name)} has the role ${sanitize(role)} until ${instant(expires)}. On another machine:`,
    );
    err.line(`  ${await loginCommand(cluster)}${file === undefined ? "" : " --certificate FILE --key FILE"}`);
  }
  return ExitCode.ok;
}

/** @throws VirtxError invalid; no_such_host */
async function scopeIn(input: Input, cluster: Cluster): Promise<VmScope | undefined> {
  const custom = input.string("custom");
  const at = custom?.indexOf("=") ?? 0;
  if (custom !== undefined && at < 1) {
    throw new VirtxError("invalid", `--custom must be like team=blue, not ${JSON.stringify(custom)}`);
  }
  const refs = input.strings("host");
  const known = refs.length > 0 ? await cluster.hosts() : [];
  const scope: VmScope = {
    name: input.string("vms"),
    custom: custom === undefined ? undefined : { name: custom.slice(0, at), value: custom.slice(at + 1) },
    hosts: refs.length > 0 ? (await cluster.findHosts(refs, known)).map(({ uuid }) => uuid) : undefined,
    limits: limitsIn(input),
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

/** What somebody types to use the cluster from another machine. */
export async function loginCommand(cluster: Cluster): Promise<string> {
  const [hosts, authorities] = await Promise.all([cluster.hosts(), cluster.authorities()]);
  const host = hosts.find(({ cstate, api }) => cstate === HostState.active && api !== "");
  return `virtx login ${sanitize(host?.name ?? "HOST")} --fingerprint ${fingerprintText(authorities)}`;
}
