// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { notesIn } from "../../client/operations.ts";
import { ifAnswered } from "../../client/optional.ts";
import type { Named } from "../../client/resolve.ts";
import { type ApiRequest, type QueryOf, requestFor } from "../../client/routes.ts";
import type { VmDetails } from "../../client/vms.ts";
import type { DefinitionIssue, DefinitionVerdict } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { VirtxError } from "../../model/error.ts";
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { undoCommand } from "../../model/storage/trash.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { diffDefinitions, type Difference } from "../definition/diff.ts";
import { takenPaths } from "../../model/definition/free_paths.ts";
import { instant, instantOrNull } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import { fieldLabel } from "../core/field_labels.ts";
import { type Change, warningOf } from "./change.ts";
import { OUTCOME_VIEW } from "./outcome.ts";
import { hasSameFirmware, secureBootConsent } from "../../model/definition/firmware.ts";

/** The query of a request that creates or changes a VM, with what --allow-duplicate-name asks for. */
export function definitionQuery(input: Input): QueryOf<"POST /vms"> {
  return { duplicate_name: input.flag("allow-duplicate-name") ? "allow" : undefined };
}

/** Replaces the definition of a VM, unless it has changed since it was read. */
export function updating(
  vm: Named,
  read: Pick<VmDetails, "tag" | "def" | "runstate">,
  def: Vmdef,
  input: Input,
  deletestorage = input.flag("storage"),
): Change {
  // openSUSE/virtx does not know `apply`, and can only change a VM that is off.
  const apply = OFF.includes(read.runstate) ? undefined : input.string("apply") ?? "now";
  const vmdef = withRemovedSettings(def, read.def);
  const trashed = (result: unknown): string =>
    hasSameFirmware(def, read.def) ? trashOf(result, "the removed disks are in the trash") : undoOf(result);
  return {
    vm,
    title: `Changing ${vm.name}`,
    ...requestFor("PUT /vms/{uuid}", {
      uuid: vm.uuid,
      query: definitionQuery(input),
      body: {
        vmdef,
        deletestorage,
        ...(apply && { apply }),
        ...input.flag("drop-snapshots") && { dropsnapshots: true },
        ...input.flag("force-eject") && { forceeject: true },
        ...secureBootConsent(def, read.def),
      },
    }),
    ifMatch: read.tag,
    // An immediate answer has all warnings in its result, an operation only some.
    done: (result, warning) =>
      `changed${trashed(result)}${warningOf(result)}${
        warningOf(result).includes(warning) ? "" : `; ${warning}`
      }`,
    details: (result) => ({
      changes: diffDefinitions(read.def, def),
      trashuntil: instantOrNull(notesIn(result).trashUntil ?? 0),
    }),
    begun: "changing",
  };
}

/** Names the command that undoes a restore in place, if the result of the change has its entry. */
export function undoOf(result: unknown): string {
  const { undo, trashUntil = 0 } = notesIn(result);
  return undo === undefined ? "" : `; to undo that until ${instant(trashUntil)}: ${undoCommand(undo).text}`;
}

/** Says until when deleted disks are kept, if the result of the change has that. */
export function trashOf(result: unknown, what: string): string {
  const until = notesIn(result).trashUntil;
  return until === undefined ? "" : `; ${what} until ${instant(until)}`;
}

/** Builds the definition for an update so that its new disks get paths that are free on the storage. */
export async function withFreePaths(
  { cluster, input, vm, read }: {
    readonly cluster: Cluster;
    readonly input: Input;
    readonly vm: Named;
    readonly read: VmDetails;
  },
  define: (taken: ReadonlySet<string>) => Promise<Vmdef>,
): Promise<Vmdef> {
  let last: { readonly taken: ReadonlySet<string>; readonly def: Vmdef } | undefined;
  const remembering = async (taken: ReadonlySet<string>): Promise<Vmdef> => {
    last = { taken, def: await define(taken) };
    return last.def;
  };
  const taken = await takenPaths(read.def, remembering, async (def) => {
    if (!read.tag) return undefined; // a host of the prototype would ignore dry_run and change the VM
    // The update itself reports errors.
    return await ifAnswered(cluster.verdictOn(updating(vm, read, def, input)));
  }, read.former_paths);
  // The set is the same unless the search gave up. Building a definition is the main cost of a plan.
  return last?.taken === taken ? last.def : await define(taken);
}

/**
 * Handles a change that failed because somebody else changed the definition first: prints the other changes,
 * and returns the VM as it is now. Returns undefined after any other error.
 */
export async function showOtherChanges(
  error: unknown,
  { uuid, name }: Named,
  read: VmDetails,
  { context, cluster }: { readonly context: Context; readonly cluster: Cluster },
): Promise<VmDetails | undefined> {
  if (!(error instanceof VirtxError) || error.kind !== "stale") return undefined;
  const now = await cluster.vm(uuid);
  context.out.line(`Someone else has changed ${name}:`);
  if (!showDifferences(context, read.def, now.def)) context.out.line("(and back again)");
  return now;
}

/** Prints the differences between two definitions. Returns whether there are any. */
export function showDifferences({ out, options }: Context, before: Vmdef, after: Vmdef): boolean {
  const differences = diffDefinitions(before, after, "people");
  if (options.quiet) return differences.length > 0;
  printDifferences(out, differences);
  return differences.length > 0;
}

export function printDifferences(out: Context["out"], differences: readonly Difference[], indent = ""): void {
  const { colours } = out;
  for (const { field, before, after, action } of differences) {
    const from = colours.paint(sanitize(before), "red");
    const to = colours.paint(sanitize(after), "green");
    if (action) out.line(indent + sanitize(action));
    else if (before === "") out.line(`${indent}${sanitize(field)}: added (${to})`);
    else if (after === "") out.line(`${indent}${sanitize(field)}: removed (${from})`);
    else out.line(`${indent}${sanitize(field)}: ${from} → ${to}`);
  }
}

/** Tells programs that an update has nothing to do. */
export function reportUnchanged({ printer }: Context, { name, uuid }: Named, input: Input): void {
  const verdict = input.flag("dry-run") &&
    { dryrun: true, fits: true, steps: [], obstacles: [], warnings: [] };
  printer.done({ name, uuid, result: "unchanged", warning: null, changes: [], ...verdict });
}

/**
 * Asks the host whether it could create or change a VM, and prints the answer on standard error.
 * @param options goesOn: the change may follow, so it is not said that nothing was done
 * @returns ok if it could, otherwise refused
 */
export async function dryRun(
  context: Context,
  cluster: Cluster,
  change: ApiRequest & Partial<Pick<Change, "vm" | "details" | "ifMatch">>,
  options: { readonly goesOn?: boolean } = {},
): Promise<ExitCode> {
  const { err } = context;
  // With the ETag, only the losses remain that the real request would be asked about.
  const ifMatch = options.goesOn ? undefined : change.ifMatch;
  const verdict = await cluster.verdictOn(change, ifMatch ? { headers: { "if-match": ifMatch } } : {});
  for (const loss of ifMatch ? verdict.losses ?? [] : []) {
    err.line(`${err.colours.paint("to confirm:", "yellow")} ${sanitize(loss)}`);
  }
  return showVerdict(context, verdict, change, options);
}

/** The same for an answer that is at hand. */
export function showVerdict(
  { err, options, printer }: Context,
  { name, fits, steps = [], obstacles, warnings, effects = [] }: DefinitionVerdict,
  change: Partial<Pick<Change, "vm" | "details">> = {},
  { goesOn = false } = {},
): ExitCode {
  const host = sanitize(name);
  const { colours } = err;
  const show = ({ field, message }: DefinitionIssue, mark: string) =>
    err.line(`${mark} ${sanitize(fieldLabel(field))}: ${sanitize(message)}`);
  for (const step of steps) {
    const isNow = step.when === "now";
    const mark = isNow ? colours.paint("now:", "green") : colours.paint("at the next start:", "yellow");
    err.line(`${mark} ${sanitize(step.what)}${isNow ? "" : ` (${sanitize(step.why ?? "")})`}`);
  }
  for (const obstacle of obstacles) show(obstacle, colours.paint("refused:", "red"));
  for (const warning of warnings) show(warning, colours.paint("warning:", "yellow"));
  printer.effects.show(err, effects);
  if (change.vm !== undefined && !(goesOn && fits)) {
    const details = {
      ...change.details?.(undefined),
      dryrun: true,
      fits,
      host,
      steps,
      obstacles,
      warnings,
      effects,
    };
    const said = fits ? "would be changed" : "would be refused";
    printer.collect(OUTCOME_VIEW, [{ vm: change.vm, said, operation: undefined, state: "unbegun", details }]);
  }
  if (!fits) {
    err.line(`Host ${host} would refuse this.`);
    return ExitCode.refused;
  }
  if (!options.quiet && !goesOn) err.line(`Host ${host} can do this; nothing was done.`);
  return ExitCode.ok;
}
