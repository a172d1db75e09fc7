// SPDX-License-Identifier: GPL-2.0-or-later
import { confirm } from "../../cli/changes/prompt.ts";
import { ExitCode } from "../../cli/core/exit_code.ts";
import { reportFailure } from "../../cli/core/failure.ts";
import { sanitize } from "../../cli/output/sanitize.ts";
import { type Terminal, terminalOf } from "../../cli/output/terminal.ts";
import { listed } from "../../std/listed.ts";
import { Report } from "../report.ts";
import { parseUninstallArguments, uninstallHelp, type UninstallOptions } from "./arguments.ts";
import type { Dependency } from "./dependency.ts";
import type { Finding } from "./findings.ts";
import { isObstacle, uninstall } from "./uninstall.ts";

const PROGRAM = "virtxd uninstall";
const NAMES_SHOWN = 10;

const HEADINGS: Readonly<Record<Finding["kind"], string>> = {
  obstacle: "Resolve these first:",
  warning: "Be aware of these:",
  trace: "To be removed:",
};

/** `virtxd uninstall`. Returns the exit code. */
export async function uninstallCommand(
  args: readonly string[],
  dependencies: readonly Dependency[],
): Promise<ExitCode> {
  const out = terminalOf(Deno.stdout, false);
  const err = terminalOf(Deno.stderr, !Deno.env.get("NO_COLOR"));
  const request = parseUninstallArguments(args);
  if (request.kind === "mistake") {
    err.line(`${PROGRAM}: ${request.message}; see ${PROGRAM} --help`);
    return ExitCode.usage;
  }
  try {
    let isPossible = true;
    if (request.kind === "help") out.write(uninstallHelp());
    else isPossible = await run(request, dependencies, { out, err });
    if (out.failure !== undefined) throw out.failure;
    return isPossible ? ExitCode.ok : ExitCode.refused;
  } catch (error) {
    return reportFailure(error, PROGRAM, err);
  }
}

/** Returns whether it is done, or in a dry run whether it could be. */
async function run(
  { destination, isDryRun, yes, json }: UninstallOptions,
  dependencies: readonly Dependency[],
  { out, err }: Readonly<Record<"out" | "err", Terminal>>,
): Promise<boolean> {
  const isForLibvirt = destination === "libvirt";
  let hasObstacle = false;
  const review = async (findings: readonly Finding[]): Promise<boolean> => {
    hasObstacle = findings.some(isObstacle);
    if (json) out.write(JSON.stringify({ destination, findings }, undefined, 2) + "\n");
    else explain(findings, out);
    if (isDryRun || hasObstacle) return false;
    const question = isForLibvirt ? "Remove virtxd from this host?" : `Prepare this host for ${destination}?`;
    return await confirm({ err, signal: new AbortController().signal }, question, yes);
  };
  if (await uninstall({ destination, dependencies, report: new Report(out), review })) {
    out.line(
      isForLibvirt
        ? "The VMs are libvirt's alone now. Keep /vms mounted, and remove virtxd's package or executable."
        : `Now install ${destination}, and restart virtxd.`,
    );
    return true;
  }
  if (!json) out.line(`${hasObstacle ? "" : "There is no obstacle. "}Nothing was changed.`);
  return isDryRun && !hasObstacle;
}

function explain(findings: readonly Finding[], out: Terminal): void {
  for (const [kind, heading] of Object.entries(HEADINGS)) {
    const ofKind = findings.filter((finding) => finding.kind === kind);
    if (ofKind.length === 0) continue;
    out.line(heading);
    for (const { what, names, effect, todo } of ofKind) {
      out.line(sanitize(`  ${what}${names.length > 0 ? `: ${listed(names, NAMES_SHOWN)}` : ""}`));
      if (effect) out.line(sanitize(`    ${effect}`));
      if (todo) out.line(`    -> ${todo}`);
    }
    out.line();
  }
}
