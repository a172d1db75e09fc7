// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { labelsIn } from "../../../model/placement_rules.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { overcommitOf, reserveOf } from "../../changes/memory_limits.ts";

/** `host set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [tags, failuredomain] = [input.string("tags"), input.string("failure-domain")];
  const migrationaddress = input.string("migration-address");
  const memoryreserve = reserveOf(input.string("memory-reserve"), "--memory-reserve");
  const memoryovercommit = overcommitOf(input.string("memory-overcommit"), "--memory-overcommit");
  const body = {
    tags: tags === undefined ? undefined : labelsIn(tags),
    failuredomain,
    migrationaddress,
    memoryreserve,
    memoryovercommit,
  };
  if (Object.values(body).every((value) => value === undefined)) {
    throw new VirtxError(
      "invalid",
      "Specify --tags, --failure-domain, --migration-address, --memory-reserve or --memory-overcommit",
    );
  }
  const cluster = await context.cluster();
  const { uuid, name, runs } = await cluster.findHost(input.required("host"));
  await cluster.call("PUT /hosts/{uuid}/settings", { uuid, body });
  const isIgnored = runs === "prototype" && typeof (memoryreserve ?? memoryovercommit) === "number";
  const note = isIgnored ? "; memory limits apply once it runs virtxd" : "";
  context.printer.done({ name, uuid, ...body }, `${name}: changed${note}`);
  return ExitCode.ok;
}
