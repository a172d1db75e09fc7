// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { labelsIn } from "../../../model/placement_rules.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `host set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [tags, failuredomain] = [input.string("tags"), input.string("failure-domain")];
  const migrationaddress = input.string("migration-address");
  if (tags === undefined && failuredomain === undefined && migrationaddress === undefined) {
    throw new VirtxError("invalid", "Specify --tags, --failure-domain or --migration-address");
  }
  const cluster = await context.cluster();
  const { uuid, name } = await cluster.findHost(input.required("host"));
  const body = { tags: tags === undefined ? undefined : labelsIn(tags), failuredomain, migrationaddress };
  await cluster.call("PUT /hosts/{uuid}/settings", { uuid, body });
  context.printer.done({ name, uuid, ...body }, `${name}: changed`);
  return ExitCode.ok;
}
