// SPDX-License-Identifier: GPL-2.0-or-later
import { changeEach } from "../../../cli/changes/bulk.ts";
import { allWarnings } from "../../../cli/changes/change.ts";
import { OUTCOME_VIEW } from "../../../cli/changes/outcome.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import { selectVms } from "../../../cli/changes/select.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { nameList } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { type ApiRequest, requestFor } from "../../../client/routes.ts";
import { warningIn } from "../../../http/warning_text.ts";
import { VirtxError } from "../../../model/error.ts";
import { handOverChange } from "../model/hand_over.ts";

/** `vm hand-over`. All VMs are checked before the first is changed. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { err, printer, options } = context;
  const name = input.string("team");
  if (name === undefined) throw new VirtxError("invalid", "Specify the team with --team");
  const { cluster, vms } = await selectVms(context, input);
  const team = await cluster.call("GET /teams/{name}", { name });
  const { items: teams } = await cluster.call("GET /teams");
  const warn = (text: string | undefined): void => {
    if (text) err.line(`${err.colours.paint("warning:", "yellow")} ${sanitize(text)}`);
  };

  const planned: { readonly uuid: string; readonly name: string; readonly request: ApiRequest }[] = [];
  for (const vm of vms) {
    const { def } = await cluster.call("GET /vms/{uuid}", { uuid: vm.uuid });
    const body = handOverChange({ ...vm, customs: def.custom }, team, teams);
    const request = requestFor("POST /vms/{uuid}/tags", { uuid: vm.uuid, body });
    const warning = warningIn((await cluster.dryRun(request)).headers);
    warn(warning && `${vm.name}: ${warning}`);
    planned.push({ uuid: vm.uuid, name: vm.name, request });
  }
  const body = { vms: vms.map(({ uuid }) => uuid) };
  for (const text of (await cluster.call("POST /teams/{name}/plan", { name, body })).warnings) warn(text);

  if (input.flag("dry-run")) {
    const said = `would go to team ${name}`;
    if (isForPeople(options.format)) context.out.line(sanitize(`${nameList(vms)} ${said}`));
    else {
      await printer.list(
        OUTCOME_VIEW,
        vms.map((vm) => ({ vm, said, operation: undefined, state: "unbegun" })),
      );
    }
    return ExitCode.ok;
  }
  const question = sanitize(`Hand ${nameList(vms)} to team ${name}?`);
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  cluster.server.acceptsLosses = true; // the question has shown the effects
  return await changeEach({ context, input, cluster, vms: planned }, (vm) => ({
    vm,
    title: `Handing over ${vm.name}`,
    ...vm.request,
    done: (result, warning) => [`belongs to team ${name}`, ...allWarnings(result, warning)].join("; "),
    begun: "being handed over",
  }));
}
