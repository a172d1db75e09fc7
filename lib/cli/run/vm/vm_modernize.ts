// SPDX-License-Identifier: GPL-2.0-or-later
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import { changeEach } from "../../changes/bulk.ts";
import { type Selection, selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** A line of the preview. */
interface Finding {
  readonly vm: string;
  readonly kind: "step" | "obstacle" | "warning" | "none";
  readonly text: string;
}

/** `vm modernize`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  return await takeSteps(context, input, await selectVms(context, input), {
    route: "POST /vms/{uuid}/modernize",
    title: "Modernizing",
    begun: "being modernized",
  });
}

/** Sends the request for each VM, or with --dry-run lists its steps. */
export async function takeSteps(
  context: Context,
  input: Input,
  { cluster, vms }: Selection,
  { route, title, begun }: {
    readonly route: "POST /vms/{uuid}/modernize" | "POST /vms/{uuid}/secure-boot/enroll";
    readonly title: string;
    readonly begun: string;
  },
): Promise<ExitCode> {
  if (!input.flag("dry-run")) {
    return await changeEach({ context, input, cluster, vms }, (vm) => ({
      vm,
      title: `${title} ${vm.name}`,
      ...requestFor(route, { uuid: vm.uuid }),
      done(result) {
        const { steps, warnings } = readAs("Modernization", result);
        const did = steps.length === 0 ? "up to date" : `done: ${steps.map(({ what }) => what).join("; ")}`;
        return [did, ...warnings].join("; ");
      },
      details: (result) => ({ steps: result === undefined ? null : readAs("Modernization", result).steps }),
      begun,
    }));
  }
  const findings: Finding[] = [];
  for (const { uuid, name: vm } of vms) {
    const { steps, obstacles, warnings } = await cluster.call(`${route}?dry_run=true`, {
      uuid,
    });
    if (steps.length === 0) findings.push({ vm, kind: "none", text: "it is up to date" });
    for (const { what } of steps) findings.push({ vm, kind: "step", text: what });
    for (const text of obstacles) findings.push({ vm, kind: "obstacle", text });
    for (const text of warnings) findings.push({ vm, kind: "warning", text });
  }
  await context.printer.list<Finding>({
    name: ({ vm }) => vm,
    columns: [
      { heading: "VM", text: ({ vm }) => vm },
      { heading: "FINDING", text: ({ kind }) => kind },
      { heading: "WHAT", text: ({ text }) => text },
    ],
    record: (finding) => ({ ...finding }),
  }, findings);
  return findings.some(({ kind }) => kind === "obstacle") ? ExitCode.refused : ExitCode.ok;
}
