// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { resolve } from "../../client/resolve.ts";
import { VirtxError } from "../../model/error.ts";
import { newNameProblem } from "../../model/validate.ts";
import type { VmCreateOptions } from "../../model/vm.ts";
import { carryOut, type ChangeOptions, isNoWait } from "../changes/change.ts";
import { definitionFile, definitionFlags, hasAny } from "../changes/definition_input.ts";
import { withPoolPaths } from "../changes/disk_pools.ts";
import { hostForNewVm } from "../changes/host_choice.ts";
import { type Outcome, OUTCOME_VIEW, outcomeLine, outcomeLineWithOperation } from "../changes/outcome.ts";
import { starting } from "../changes/power.ts";
import { Tracker } from "../changes/tracker.ts";
import { definitionPath, dryRun } from "../changes/update.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { definitionFromFlags } from "../definition/flags.ts";
import { printDefinition } from "../definition/print.ts";
import { isForPeople } from "../output/format.ts";

/** `vm create`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  // The file can be a template or the definition of another VM. Then new disks are named after the new VM.
  const name = input.string("name");
  const copied = (from: string) => {
    const what = "with empty disks, MAC addresses and a generation id of its own";
    if (!context.options.quiet) context.err.line(`${name} is made like ${from}, ${what}.`);
  };
  const file = await definitionFile(input, { name, copied });
  const flags = await withPoolPaths(definitionFlags(input), () => context.cluster());
  if (file === undefined && !hasAny(flags)) {
    throw new VirtxError("invalid", "Describe the VM by --file, or by at least --name, --memory and --disk");
  }
  const vmdef = definitionFromFlags(flags, file);
  const problem = newNameProblem(vmdef.name);
  if (problem !== undefined) {
    throw new VirtxError("invalid", `The name ${JSON.stringify(vmdef.name)} ${problem}`);
  }
  const cluster = await context.cluster();
  const wanted = input.string("host");
  const chosen = wanted === undefined ? await hostForNewVm(cluster, vmdef) : undefined;
  const host = wanted === undefined
    ? chosen?.host ?? ""
    : resolve(wanted, await cluster.hosts(), "host").uuid;
  if (input.flag("dry-run")) return await tryOut(context, cluster, { vmdef, host }, input);
  await using tracker = await Tracker.start(context, cluster, [vmdef.name]);
  const options = { context, cluster, tracker, noWait: isNoWait(input) };
  const created = await create({ vmdef, host }, chosen?.name, input, options);
  return input.flag("start") && created.state === "completed" ? await start(created, options) : ExitCode.ok;
}

/** Prints the definition, and whether the host could create it. */
async function tryOut(
  context: Context,
  cluster: Cluster,
  body: VmCreateOptions,
  input: Input,
): Promise<ExitCode> {
  const { out, options } = context;
  // Finds out whether a host of the prototype answers. It would ignore the parameter for dry runs and create
  // the VM.
  await cluster.vms({ name: body.vmdef.name });
  out.write(await printDefinition(body.vmdef, options.format.kind === "json" ? "json" : "yaml"));
  return await dryRun(context, cluster, { method: "POST", path: definitionPath("/vms", input), body });
}

/**
 * Creates the VM and prints the outcome.
 * @param chosen the name of its host, if the user has not named it
 */
async function create(
  { vmdef, host }: VmCreateOptions,
  chosen: string | undefined,
  input: Input,
  options: ChangeOptions,
): Promise<Outcome> {
  const { context, tracker } = options;
  let uuid = "";
  const created = await carryOut({
    vm: { uuid: "", name: vmdef.name },
    title: `Creating ${vmdef.name}`,
    method: "POST",
    path: definitionPath("/vms", input),
    body: { vmdef, host },
    done: (result, warning) => {
      uuid = String(result);
      return `created, ${uuid}${chosen ? `, on ${chosen}` : ""}${warning && `; ${warning}`}`;
    },
    begun: "creating",
  }, options);
  const outcome = { ...created, vm: { uuid, name: vmdef.name } };
  const { format, quiet } = context.options;
  if (!isForPeople(format)) await context.printer.list(OUTCOME_VIEW, [outcome]);
  else if (!quiet) tracker.print(outcomeLineWithOperation(outcome));
  else tracker.print(outcome.state === "running" ? outcome.operation ?? "" : uuid);
  return outcome;
}

/** Starts the new VM, unless Ctrl-C has ended the command. */
async function start(created: Outcome, options: ChangeOptions): Promise<ExitCode> {
  const { context, tracker } = options;
  await tracker.mayBegin(); // after Ctrl-C, the user may still be answering what to do
  if (tracker.interrupted) {
    tracker.printError(outcomeLine({ ...created, said: "created, and not started" }));
    return ExitCode.interrupted;
  }
  const started = await carryOut(starting(created.vm), options);
  if (!context.options.quiet) tracker.print(outcomeLine(started));
  return ExitCode.ok;
}
