// SPDX-License-Identifier: GPL-2.0-or-later
/** Brings a pruned VM back from the trash, instead of creating an empty one in its place. */
import { ifAnswered } from "../../client/optional.ts";
import { requestFor } from "../../client/routes.ts";
import type { VmDetails } from "../../client/vms.ts";
import type { TrashedVm } from "../../model/api.gen.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { stackOf } from "../../model/stack.ts";
import { listed } from "../../std/listed.ts";
import { instant } from "../output/human.ts";
import type { Action, Site, Step } from "./kind.ts";
import { settle } from "./settle.ts";
import type { VmStep } from "./vm_definition.ts";

/** The deleted VMs by name. */
export async function deletedVms(
  { cluster, stack, input }: Site,
): Promise<ReadonlyMap<string, readonly TrashedVm[]>> {
  const listing = cluster.call("GET /trash");
  // A stack cannot go on without knowing. openSUSE/virtx has no trash.
  const isNeeded = input.flag("restore") || stack !== undefined && !input.flag("no-restore");
  const { items = [] } =
    await (isNeeded ? listing.catch(ignoring("not_found", "unimplemented")) : ifAnswered(listing)) ?? {};
  return Map.groupBy(items.filter(({ definition }) => definition), ({ name }) => name);
}

/**
 * The entry that a file means, by the stack that its definition records.
 * @param namesakes the deleted VMs of its name, oldest first
 * @throws VirtxError conflict: that is not certain
 */
export function entryToRestore(
  site: Site,
  name: string,
  namesakes: readonly TrashedVm[],
): TrashedVm | undefined {
  const { warn } = site;
  const candidates = restorable(site, name, namesakes);
  const [entry, another] = candidates;
  if (entry === undefined) {
    if (namesakes.length > 0) {
      const entries = named(namesakes);
      // The provider always implies --no-restore, and has no flags.
      const hint = site.input.flag("no-restore") ? "" : " (see --restore)";
      warn(`vm/${name} gets new disks; the trash has an earlier one${hint}: ${entries}`);
    }
    return undefined;
  }
  const doubt = another ? "several times" : doubtAbout(entry, site);
  if (doubt === undefined) return entry;
  throw new VirtxError(
    "conflict",
    `the trash has it ${doubt}: ${named(candidates)}. Use virtx trash restore, or --no-restore for new disks`,
  );
}

/** The entries that apply may restore. Deleting a VM and applying its file is how users rebuild it. */
function restorable(
  { stack, input }: Site,
  name: string,
  namesakes: readonly TrashedVm[],
): readonly TrashedVm[] {
  if (input.flag("no-restore")) return [];
  const own = namesakes.filter(({ custom }) => custom && stackOf(name, custom) === stack);
  // Whoever asks for the old disks is told why those of a namesake do not qualify.
  if (input.flag("restore")) return own.length > 0 ? own : namesakes;
  if (stack === undefined) return [];
  const sinceDeletion = own.slice(own.findLastIndex(({ pruned }) => pruned === false) + 1);
  // Old trash entries do not say who deleted a VM. If it was pruned, new disks would let its data expire.
  return sinceDeletion.at(-1)?.pruned ? sinceDeletion.filter(({ pruned }) => pruned) : sinceDeletion;
}

function doubtAbout(
  { vm, name, custom, damage, busy, files }: TrashedVm,
  { stack, directory }: Site,
): string | undefined {
  const living = directory.vms.find(({ uuid }) => uuid === vm);
  const lost = files.find(({ state }) => state !== "kept");
  if (custom === undefined) return "without a record of its stack";
  const owner = stackOf(name, custom);
  if (owner !== stack) {
    return owner ? `as a VM of stack "${owner}", which the files do not name` : "as a VM of no stack";
  }
  if (living) return `although that VM exists again as "${living.name}"`;
  if (busy) return "in an entry that a host is working on";
  if (damage !== "") return `in a damaged entry (${damage})`;
  return lost && `without its disk ${lost.path}`;
}

function named(entries: readonly TrashedVm[]): string {
  return listed(entries.map(({ id, deleted }) => `${id} (deleted ${instant(deleted)})`));
}

/**
 * The trash does not show definitions, so the differences from the file are only planned after the restore.
 * @param creation the step that would create it, which has checked the file
 */
export function planRestore(
  site: Site,
  entry: TrashedVm,
  creation: VmStep,
  planRest: (restored: VmDetails) => Promise<Step>,
): VmStep {
  const { cluster, directory, input, newVms } = site;
  const { id, vm: uuid, name } = entry;
  newVms.set(name, uuid);
  // The host that deleted it has its passwords, and may have its TPM and its UEFI variables.
  const host = directory.hosts.some(({ uuid }) => uuid === entry.host) ? entry.host : creation.host ?? "";
  const request = { uuid: id, body: { host } };
  const restore: Action = async ({ tracker, context }) => {
    const { vm, warnings } = await tracker.request(
      `Restoring ${name}`,
      (signal) => cluster.call("POST /trash/{uuid}/restore", { ...request, signal }),
    );
    if (vm !== uuid) throw new VirtxError("conflict", `only its files are restored: ${warnings.join("; ")}`);
    await settle(async () => await ifAnswered(cluster.whereabouts(uuid)) !== undefined, context.signal);
    const rest = await planRest(await cluster.sizedVm(uuid)).catch((error) => {
      const issues = error instanceof VirtxError ? error.issues : [];
      const details = issues.map(({ field, message }) => `${field} ${message}`).join("; ");
      throw VirtxError.wrap(
        details ? new VirtxError("invalid", details) : error,
        "it is restored, but not updated",
      );
    });
    if (rest.removes?.length && !input.flag("yes")) {
      throw new VirtxError("conflict", `it is restored, but its file leaves out ${listed(rest.removes)}`);
    }
    step.changes.push(...rest.changes);
    Object.assign(step.phases, rest.phases);
    const said = ["restored from the trash", ...warnings].join("; ");
    return { vm: { uuid, name }, said, operation: undefined, state: "completed" };
  };
  const step: VmStep = {
    ...creation,
    action: "restore",
    uuid,
    host,
    changes: [{ field: "from the trash", before: "", after: `${id}, deleted ${instant(entry.deleted)}` }],
    check: () => cluster.dryRun(requestFor("POST /trash/{uuid}/restore", request)),
    phases: { restore },
  };
  return step;
}
