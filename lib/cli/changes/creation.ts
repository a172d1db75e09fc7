// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { ifAnswered } from "../../client/optional.ts";
import { type ApiRequest, requestFor } from "../../client/routes.ts";
import { VirtxError } from "../../model/error.ts";
import { newNameProblem } from "../../model/definition/validate.ts";
import type { VmCreateOptions, Vmdef } from "../../model/vm.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { generatedDisks, withFreeNumbers } from "../../model/definition/free_paths.ts";
import { printDefinition } from "../definition/print.ts";
import { isForPeople } from "../output/format.ts";
import { carryOut, type Change, type ChangeOptions, isNoWait } from "./change.ts";
import { hostForNewVm } from "./host_choice.ts";
import { type Outcome, OUTCOME_VIEW, outcomeLine, outcomeLineWithOperation } from "./outcome.ts";
import { starting } from "./power.ts";
import { Tracker } from "./tracker.ts";
import { definitionQuery, dryRun } from "./update.ts";
import { carryOutUnlessPrototype } from "./workflow.ts";
import { type Handover, withKeptDisks } from "../../model/definition/kept_disks.ts";
import { sanitize } from "../output/sanitize.ts";
import { keptDisksOf } from "../../client/kept_disks.ts";

/** @throws VirtxError invalid: a new VM cannot have this name */
export function requireNewName(name: string): void {
  const problem = newNameProblem(name);
  if (problem !== undefined) throw new VirtxError("invalid", `The name ${JSON.stringify(name)} ${problem}`);
}

/** See {@link withKeptDisks}. Tells the user which disks the VM takes over. */
export async function asSuccessor(
  vmdef: Vmdef,
  context: Context,
  typed: readonly string[],
): Promise<Pick<Handover, "def" | "host">> {
  const cluster = await context.cluster();
  const { notes, ...successor } = await withKeptDisks(vmdef, keptDisksOf(cluster), typed);
  for (const note of notes) context.err.line(sanitize(`${vmdef.name}: ${note}`));
  return successor;
}

/** The UUID of the host for a new VM: that of --host, or the best one, which is then named as `chosen`. */
export async function placed(
  vmdef: Vmdef,
  cluster: Cluster,
  input: Input,
  withDisks: string = "",
): Promise<{ readonly host: string; readonly chosen?: string | undefined }> {
  const wanted = input.string("host");
  if (wanted !== undefined) return { host: (await cluster.findHost(wanted)).uuid };
  if (withDisks) return { host: withDisks };
  const best = await hostForNewVm(cluster, vmdef);
  return { host: best?.host ?? "", chosen: best?.name };
}

/**
 * Creates a VM as --dry-run, --start and --no-wait say, and prints the outcome.
 * @param o.chosen the name of its host, if the user has not named it
 * @param o.typed see {@link withFreeNumbers}
 */
export async function createVm(
  wanted: VmCreateOptions,
  { context, cluster, input, chosen, typed = input.strings("disk") }: {
    readonly typed?: readonly string[];
    readonly context: Context;
    readonly cluster: Cluster;
    readonly input: Input;
    readonly chosen?: string | undefined;
  },
): Promise<ExitCode> {
  // The listing detects the prototype, as in tryOut. The create itself reports errors.
  const similar = await ifAnswered(cluster.vms({ name: wanted.vmdef.name }));
  const renumbered = async (): Promise<VmCreateOptions> => ({
    ...wanted,
    vmdef: await withFreeNumbers(wanted.vmdef, typed, async (vmdef) => {
      if (similar === undefined) return undefined;
      return await ifAnswered(cluster.verdictOn(creating({ ...wanted, vmdef }, input)));
    }),
  });
  if (input.flag("dry-run")) return await tryOut(context, cluster, await renumbered(), input);
  const request = (body: VmCreateOptions): Promise<ExitCode> => {
    const starts = input.flag("start") || wanted.live === true;
    const withStart = starts ? creating(body, input, true) : undefined;
    return requestVm(body.vmdef.name, creating(body, input), {
      context,
      cluster,
      input,
      chosen,
      withStart,
      starts,
    });
  };
  // The route for imports does not renumber.
  if (wanted.ova !== undefined) return await request(await renumbered());
  const vmdef = await withFreeNumbers(wanted.vmdef, typed, () => Promise.resolve(undefined));
  const renumber = generatedDisks(vmdef, typed).map(({ path }) => path);
  return await request({ ...wanted, vmdef, ...renumber.length > 0 && { renumber } });
}

/**
 * Sends a request that creates a VM, and prints the outcome.
 * @param o.withStart the same request with the start, which openSUSE/virtx does not know
 */
export async function requestVm(
  name: string,
  request: ApiRequest & Pick<Change, "details">,
  { context, cluster, input, chosen, withStart, starts = input.flag("start") }: {
    readonly starts?: boolean | undefined;
    readonly withStart?: ApiRequest | undefined;
    readonly context: Context;
    readonly cluster: Cluster;
    readonly input: Input;
    readonly chosen?: string | undefined;
  },
): Promise<ExitCode> {
  await using tracker = await Tracker.start(context, cluster, [name]);
  const options = { context, cluster, tracker, noWait: isNoWait(input) };
  const { created, hasStart } = await create(name, request, withStart, chosen, options);
  let started = false;
  try {
    if (!starts || created.state !== "completed") return ExitCode.ok;
    const code = await start(created, options, hasStart);
    started = code === ExitCode.ok;
    return code;
  } finally {
    context.printer.collect(OUTCOME_VIEW, [{ ...created, details: { ...created.details, started } }]);
  }
}

/** Prints the definition, and whether the host could create it. */
async function tryOut(
  context: Context,
  cluster: Cluster,
  body: VmCreateOptions,
  input: Input,
): Promise<ExitCode> {
  // Finds out whether a host of the prototype answers. It would ignore the parameter for dry runs and create
  // the VM.
  await cluster.vms({ name: body.vmdef.name });
  await printDryDefinition(context, body.vmdef);
  return await dryRun(context, cluster, creating(body, input, input.flag("start") || body.live || undefined));
}

/** Prints the definition that a dry run has checked. */
export async function printDryDefinition({ printer, options }: Context, vmdef: Vmdef): Promise<void> {
  const text = await printDefinition(vmdef, options.format.kind === "json" ? "json" : "yaml");
  printer.raw().write(text);
}

/** @returns hasStart: whether the start was a step of the same operation */
async function create(
  name: string,
  request: ApiRequest & Pick<Change, "details">,
  withStart: ApiRequest | undefined,
  chosen: string | undefined,
  options: ChangeOptions,
): Promise<{ readonly created: Outcome; readonly hasStart: boolean }> {
  const { context, tracker } = options;
  let uuid = "";
  const change: Change = {
    vm: { uuid: "", name },
    title: `Creating ${name}`,
    ...request,
    done: (result, warning) => {
      uuid = String(result);
      return `created, ${uuid}${chosen ? `, on ${chosen}` : ""}${warning && `; ${warning}`}`;
    },
    begun: "creating",
  };
  const whole = withStart && await carryOutUnlessPrototype({ ...change, ...withStart }, options);
  const outcome = { ...whole ?? await carryOut(change, options), vm: { uuid, name } };
  // The prototype ignores the field, and has no operations.
  const made = { created: outcome, hasStart: whole?.operation !== undefined };
  const { format, quiet } = context.options;
  if (!isForPeople(format)) return made;
  if (!quiet) tracker.print(outcomeLineWithOperation(outcome));
  else tracker.print(outcome.state === "running" ? outcome.operation ?? "" : uuid);
  return made;
}

/** Reports the start of the new VM. For openSUSE/virtx it requests it, unless Ctrl-C came first. */
async function start(created: Outcome, options: ChangeOptions, hasStart: boolean): Promise<ExitCode> {
  const { context, tracker } = options;
  await tracker.mayBegin(); // after Ctrl-C, the user may still be answering what to do
  if (tracker.interrupted && (!hasStart || created.undone)) {
    tracker.printError(outcomeLine({ ...created, said: "created, and not started" }));
    return ExitCode.interrupted;
  }
  if (created.undone) throw created.undone;
  const started = hasStart ? { ...created, said: "started" } : await carryOut(starting(created.vm), options);
  if (isForPeople(context.options.format) && !context.options.quiet) tracker.print(outcomeLine(started));
  return ExitCode.ok;
}

function creating({ ova, ...wanted }: VmCreateOptions, input: Input, start?: true): ApiRequest {
  const body = { ...wanted, start };
  const query = definitionQuery(input);
  return ova === undefined
    ? requestFor("POST /vms", { query, body })
    : requestFor("POST /ova/import", { query, body: { ...body, ova } });
}
