// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_LIFE_DAYS } from "../../../model/access/token_expiry.ts";
import { fingerprintText } from "../../../client/authority.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { HostState } from "../../../model/enums.ts";
import { scopeIn } from "../../changes/scope_input.ts";
import { readCertificate } from "../../config/identity.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { instant } from "../../output/human.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";
import { parseDuration } from "../../output/units.ts";
import { tokenRecord } from "../../views/token_list.ts";

/** `token create`. Only the token goes to standard output. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { printer, err, options, now } = context;
  const cluster = await context.cluster();
  const file = input.string("certificate");
  const body = {
    name: input.required("name"),
    role: input.string("role") ?? "viewer",
    expires: now() + parseDuration(input.string("expires") ?? `${DEFAULT_LIFE_DAYS}d`, "--expires"),
    team: input.string("team"),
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

/** What somebody types to use the cluster from another machine. */
export async function loginCommand(cluster: Cluster): Promise<string> {
  const [hosts, authorities] = await Promise.all([cluster.hosts(), cluster.authorities()]);
  const host = hosts.find(({ cstate, api }) => cstate === HostState.active && api !== "");
  return `virtx login ${sanitize(host?.name ?? "HOST")} --fingerprint ${fingerprintText(authorities)}`;
}
