// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { renderDetails } from "../../../cli/output/details.ts";
import { instant } from "../../../cli/output/human.ts";
import { findVm } from "../../../client/directory.ts";
import { family } from "../../../model/definition/cloud_init.ts";
import { VERDICT_WORDS } from "../model/rules.ts";
import { parseService } from "./firewall_rules.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";

/** `firewall explain`. */
export async function explain(context: Context, input: Input): Promise<ExitCode> {
  const { printer } = context;
  const service = parseService(input.required("service"));
  const from = input.required("from");
  const to = input.required("to");
  const cluster = await context.cluster();
  const end = async (text: string): Promise<string> =>
    family(text) !== 0 ? text : (await findVm(cluster, text)).uuid;
  const { paths } = await cluster.call("GET /firewall-explanation", {
    query: { from: await end(from), to: await end(to), ...service },
  });
  const allowed = paths.every(({ verdict }) => verdict === "allow");
  const sections = paths.map(({ family, source, destination, verdict, steps }) => ({
    heading: sanitize(
      `${family.replace("ip", "IP")}, ${source || from} to ${destination || to}: ${VERDICT_WORDS[verdict]}`,
    ),
    lines: steps.map(({ verdict, reason }) => [verdict, reason] as const),
  }));
  const view = {
    name: () => paths.find(({ verdict }) => verdict !== "allow")?.verdict ?? "allow",
    record: () => ({ allowed, paths }),
  };
  await printer.one(view, paths, () => renderDetails(sections, printer.terminal.colours));
  return allowed ? ExitCode.ok : ExitCode.refused;
}

/** `firewall log`. */
export async function log(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { uuid } = await findVm(cluster, input.required("vm"));
  const { nics, log } = await cluster.call("GET /vms/{uuid}/firewall", { uuid });
  for (const { problem } of nics) if (problem) context.err.line(sanitize(`Warning: ${problem}`));
  await context.printer.list({
    name: ({ source }) => source,
    columns: [
      { heading: "TIME", text: ({ ts }) => instant(ts) },
      { heading: "ACTION", text: ({ action }) => action },
      { heading: "DIRECTION", text: ({ direction }) => direction, spare: 1 },
      { heading: "FROM", text: ({ source }) => source },
      { heading: "TO", text: ({ destination }) => destination },
      { heading: "SERVICE", text: ({ protocol, port }) => port ? `${protocol}:${port}` : protocol },
      { heading: "RULE", text: ({ group, rule }) => rule ? `${group}: ${rule}` : "-" },
    ],
    record: ({ ts, ...entry }) => ({ time: instant(ts), ...entry }),
  }, log);
  return ExitCode.ok;
}
