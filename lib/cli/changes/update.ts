// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { fieldsOf } from "../../client/fields.ts";
import type { Named } from "../../client/resolve.ts";
import type { VmDetails } from "../../client/vms.ts";
import { OFF } from "../../model/desired_state.ts";
import { VirtxError } from "../../model/error.ts";
import { withRemovedSettings } from "../../model/settings.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { Fields } from "../../std/fields.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { diffDefinitions } from "../definition/diff.ts";
import { takenPaths } from "../definition/free_paths.ts";
import { sanitize } from "../output/sanitize.ts";
import { type Change, warningOf } from "./change.ts";
import { OUTCOME_VIEW } from "./outcome.ts";

/** The path of a request that creates or changes a VM, with what --allow-duplicate-name asks for. */
export function definitionPath(path: string, input: Input): string {
  return input.flag("allow-duplicate-name") ? `${path}?duplicate_name=allow` : path;
}

/** Replaces the definition of a VM, unless it has changed since it was read. */
export function updating(
  vm: Named,
  read: Pick<VmDetails, "tag" | "def" | "runstate">,
  def: Vmdef,
  input: Input,
  deletestorage = input.flag("storage"),
): Change {
  // Hosts of earlier versions refuse a request with `apply`, and can only change a VM that is off anyway.
  const byDefault = input.flag("compat") ? undefined : "now";
  const apply = OFF.includes(read.runstate) ? undefined : input.string("apply") ?? byDefault;
  const vmdef = withRemovedSettings(def, read.def);
  return {
    vm,
    title: `Changing ${vm.name}`,
    method: "PUT",
    path: definitionPath(`/vms/${vm.uuid}`, input),
    body: { vmdef, deletestorage, ...(apply && { apply }) },
    ifMatch: read.tag,
    // An immediate answer has all warnings in its result, an operation only some.
    done: (result, warning) =>
      `changed${warningOf(result)}${warningOf(result).includes(warning) ? "" : `; ${warning}`}`,
    details: () => ({ changes: diffDefinitions(read.def, def) }),
    begun: "changing",
  };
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
  const taken = await takenPaths(read.def, define, async (def) => {
    if (!read.tag) return []; // a host of the prototype would ignore dry_run and change the VM
    const { body } = updating(vm, read, def, input);
    const answer = await cluster.server.request("PUT", `/vms/${vm.uuid}?dry_run=true`, body).catch(
      (error) => {
        if (!(error instanceof VirtxError)) throw error; // the update itself reports the others
      },
    );
    const obstacles = answer ? fieldsOf(answer.body, "the verdict on the definition").list("obstacles") : [];
    return obstacles.map((obstacle) => ({ field: obstacle.text("field") }));
  });
  return await define(taken);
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
  context.out.line(`Meanwhile somebody else has changed ${name}:`);
  if (!showDifferences(context, read.def, now.def)) context.out.line("(and back again)");
  return now;
}

/** Prints the differences between two definitions. Returns whether there are any. */
export function showDifferences({ out, options }: Context, before: Vmdef, after: Vmdef): boolean {
  const differences = diffDefinitions(before, after);
  if (options.quiet) return differences.length > 0;
  const { colours } = out;
  for (const { field, before, after } of differences) {
    const from = colours.paint(sanitize(before), "red");
    const to = colours.paint(sanitize(after), "green");
    if (before === "") out.line(`${sanitize(field)}: added (${to})`);
    else if (after === "") out.line(`${sanitize(field)}: removed (${from})`);
    else out.line(`${sanitize(field)}: ${from} → ${to}`);
  }
  return differences.length > 0;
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
  { err, options, printer }: Context,
  cluster: Cluster,
  change: Pick<Change, "method" | "path" | "body"> & Partial<Pick<Change, "vm" | "details">>,
  { goesOn = false } = {},
): Promise<ExitCode> {
  const separator = change.path.includes("?") ? "&" : "?";
  const path = `${change.path}${separator}dry_run=true`;
  const { body } = await cluster.server.request(change.method, path, change.body);
  const verdict = fieldsOf(body, "the verdict on the definition");
  const host = sanitize(verdict.text("name"));
  const { colours } = err;
  const show = (issue: Fields, mark: string) => {
    const field = issue.text("field").replace(/^vmdef\./, "");
    err.line(`${mark} ${sanitize(field)}: ${sanitize(issue.text("message"))}`);
  };
  for (const step of verdict.raw("steps") === undefined ? [] : verdict.list("steps")) {
    const isNow = step.text("when") === "now";
    const mark = isNow ? colours.paint("now:", "green") : colours.paint("at the next start:", "yellow");
    err.line(
      `${mark} ${sanitize(step.text("what"))}${isNow ? "" : ` (${sanitize(step.textOr("why", ""))})`}`,
    );
  }
  const obstacles = verdict.list("obstacles");
  for (const obstacle of obstacles) show(obstacle, colours.paint("refused:", "red"));
  for (const warning of verdict.list("warnings")) show(warning, colours.paint("warning:", "yellow"));
  const fits = verdict.raw("fits") === true;
  if (change.vm !== undefined && !(goesOn && fits)) {
    const lists = ["steps", "obstacles", "warnings"].map((key) => [key, verdict.raw(key) ?? []]);
    const details = {
      ...change.details?.(undefined),
      dryrun: true,
      fits,
      host,
      ...Object.fromEntries(lists),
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
