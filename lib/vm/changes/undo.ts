// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import type { TrashUndo } from "../../model/api.gen.ts";
import type { Mode } from "../../model/dry_run.ts";
import { errorDetail, VirtxError } from "../../model/error.ts";
import { inNetworkPool, supports } from "../../model/storage/disk_ref.ts";
import { mention, type MessageLike, msg, safe, withListFields } from "../../model/message.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { type MachineState, partsOf } from "../../storage/state_copies.ts";
import { isStateCopy, stateNames } from "../../storage/state_files.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";
import type { TrashInfo } from "../../storage/trash_info.ts";
import {
  type ChangeOutcome,
  outcomeWarning,
  type VmChecks,
  type VmUseCases,
} from "../interfaces/use_cases.ts";
import { OperationHandle } from "../operations/operation_handle.ts";
import { UnsettledChange } from "../operations/unsettled_change.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { definitionTag } from "../local/definition_tag.ts";
import type { UpdateSource } from "../interfaces/update_source.ts";
import { planUndo, type UndoPlan } from "./undo_plan.ts";
import { retainedIn } from "../../domain_xml/copies/claimed_disks.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { quoteIfNeeded } from "../../std/quote.ts";
import { allDisks } from "../../model/vm.ts";
import { type LeftDiskRecords, whyNotLeftBy } from "./left_disks.ts";
import { relinkOverlays } from "./deleted_overlays.ts";
import {
  type EarlierChain,
  type EarlierChainOptions,
  earlierChains,
  overlaysOnMovedFiles,
  withEarlierChains,
} from "./earlier_chains.ts";

/** Dependencies of {@link undo}. */
export interface UndoOptions extends EarlierChainOptions {
  readonly storage: Pick<Storage, "disks" | "layers" | "paths" | "states" | "trash">;
  readonly updates: Pick<VmUseCases, "update"> & {
    readonly check: VmChecks["update"];
    definitionWhileOff(vm: string): Promise<string>;
  };
  readonly lastOwners?: LeftDiskRecords | undefined;
  readonly log: Logger;
}

/**
 * Gives a VM of this host the disks and state that a restore in place has replaced. The files return as in
 * any restore from the trash, and one update swaps them in. After a crash, the journal settles that update,
 * and the trash takes the files back unless the VM has them.
 * @throws VirtxError conflict
 */
export async function undo(o: UndoOptions, entry: TrashEntry, { isDryRun }: Mode): Promise<TrashUndo> {
  const { storage: { layers, states, trash }, updates, log } = o;
  const { id, info } = entry;
  const refuse = (error: unknown): never => {
    throw VirtxError.wrap(error, msg`Cannot undo trash entry ${id}`);
  };
  if (!info?.replaced && !info?.leftover) {
    return refuse(new VirtxError("conflict", entry.damage || msg`no restore in place has made it`));
  }
  const paths = await freePaths(o, id, info);
  const target = { paths, isUndo: true } as const;
  await trash.checkRestore(id, target);
  const state = await stateOf(o, entry, info).catch(refuse);
  const xml = await updates.definitionWhileOff(info.vm);
  const { def: present } = showDomain(info.vm, xml);
  await requireRetained(o, info, xml).catch(refuse);
  const { def, disks } = await Promise.try(() => planUndo(present, info.replaced, paths)).catch(refuse);
  await requireEarlier(o, entry, disks, paths).catch(refuse);
  await requireOwnFiles(o, info, { def, disks }, paths).catch(refuse);
  const chains = await earlierChains(o, entry, present, disks, paths).catch(refuse);
  // A host without a trash would delete the present disks for good.
  const deletestorage = trash.graceMs > 0;
  const request = { vmdef: def, deletestorage };
  const precondition = (tag: string): boolean => tag === definitionTag(present);
  const returning = entry.files.map(({ path }) => paths[path] ?? path);
  const checked = await updates.check(
    info.vm,
    { ...request, source: undoSource(state, chains, returning) },
    precondition,
  );
  const warnings: MessageLike[] = deletestorage
    ? []
    : [msg`this host has no trash, so the present disks are only detached`];
  const report = { vm: info.vm, disks, state: stateNames(partsOf(state).map(([part]) => part)) };
  if (isDryRun) {
    return { ...report, entry: "", ...withListFields("warnings", [...warnings, ...checked.warnings ?? []]) };
  }
  let outcome: ChangeOutcome = {};
  const control = new OperationHandle(); // collects warnings, and is never cancelled
  const swap = async (_: TrashInfo, back: readonly string[]) => {
    const options = { ...request, source: undoSource(state, chains) };
    outcome = await updates.update(info.vm, options, control, precondition).catch((error) => {
      // The files must stay until it is known whether the VM has them.
      if (error instanceof UnsettledChange) return error.settled as Promise<ChangeOutcome>;
      throw error;
    });
    // The VM has the files now, so nothing may fail any more.
    await states.remove(back.filter(isStateCopy)).catch((error) => warnings.push(errorDetail(error)));
  };
  await trash.restore(id, swap, undefined, target);
  warnings.push(...await relinkOverlays(layers, overlaysOnMovedFiles(chains), paths));
  log.info("undid a restore", { entry: id, vm: info.vm, replaced: outcome.trash?.id });
  warnings.push(...[control.warningDetail, outcomeWarning(outcome)].filter((text) => text !== undefined));
  return { ...report, entry: outcome.trash?.id ?? "", ...withListFields("warnings", warnings) };
}

/** The disks and the state that a restore in place has moved to the trash. */
function undoSource(
  state: MachineState,
  chains: readonly EarlierChain[],
  returningDisks: readonly string[] = [],
): UpdateSource {
  return {
    goesBack: "undo",
    replacesDisks: true,
    returningDisks,
    foreignDisks: chains.flatMap(({ top, bases }) => [top, ...bases].map(({ file }) => file)),
    edit: (xml) => withEarlierChains(xml, chains),
    machineState: () => Promise.resolve({ by: "undo", state }),
  };
}

/** Other paths for the disks whose own have new files. */
async function freePaths(
  { storage }: UndoOptions,
  id: string,
  { files }: TrashInfo,
): Promise<Readonly<Record<string, string>>> {
  const paths: Record<string, string> = {};
  const suffix = `restored-${id.slice(-4)}`;
  for (const { path, mark } of files.filter(({ path }) => !isStateCopy(path))) {
    const found = await storage.disks.mark(path);
    if (found === undefined || found.inode === mark.inode) continue;
    paths[path] = inNetworkPool(path)
      ? path.replace(/(restored-[0-9a-f]{4}\.)?(disk\d+)?$/, `${suffix}.$2`).replace(/\.$/, "")
      : path.replace(/(\.restored-[0-9a-f]{4})?(\.\w+)$/, `.${suffix}$2`);
  }
  return paths;
}

/** @throws VirtxError conflict: a part is lost, or cannot be decrypted */
async function stateOf(
  { storage }: UndoOptions,
  { stateFiles }: TrashEntry,
  { vm, files }: TrashInfo,
): Promise<MachineState> {
  let state: MachineState = {};
  for (const { path } of files.filter(({ path }) => isStateCopy(path))) {
    const file = stateFiles?.get(path);
    const part = file === undefined ? {} : await storage.states.load(vm, path, file).catch((error) => {
      throw VirtxError.wrap(error, msg`its copy ${mention.path(quoteIfNeeded(path))} is unusable`);
    });
    if (partsOf(part).length === 0) throw lost(path);
    state = { ...state, ...part };
  }
  return state;
}

/** Makes sure that the earlier disks which stayed with their snapshots are as the restore left them. */
async function requireRetained(
  { storage }: UndoOptions,
  { replaced }: TrashInfo,
  xml: string,
): Promise<void> {
  const earlier = replaced && disksOf(replaced.oldXml) || [];
  for (const [path, { entry }] of Object.entries(retainedIn(replaced?.newXml ?? ""))) {
    const now = retainedIn(xml)[path];
    if (!earlier.includes(path) || now?.entry === entry) continue;
    if (now || disksOf(xml)?.includes(path)) {
      throw new VirtxError("conflict", msg`the VM has used disk "${path}" again since, as after a revert`);
    }
    if ((await storage.trash.list()).every(({ id }) => id !== entry)) continue;
    throw new VirtxError(
      "conflict",
      msg`disk "${path}" went to the trash with its last snapshot; run [virtx trash restore ${
        mention.value(entry)
      }]
        first`,
    );
  }
}

/** Makes sure that each earlier disk is in the entry, or has stayed in its place. */
async function requireEarlier(
  { storage }: UndoOptions,
  { files, info }: TrashEntry,
  disks: TrashUndo["disks"],
  paths: Readonly<Record<string, string>>,
): Promise<void> {
  for (const { earlier } of disks.filter(({ earlier }) => earlier !== "")) {
    const file = files.find(({ path }) => (paths[path] ?? path) === earlier);
    if (file?.state === "kept") continue;
    if (file?.state === "foreign") throw lost(earlier);
    const mark = await storage.disks.mark(earlier);
    const volumes = supports(earlier, "destroy") ? info?.replaced?.volumes : undefined;
    if (volumes) requireSameVolume(earlier, volumes[earlier], mark?.inode);
    if (mark === undefined) throw lost(earlier);
  }
}

/** Makes sure that no other file has taken the place of an earlier disk that stayed outside the trash. */
async function requireOwnFiles(
  { lastOwners }: UndoOptions,
  info: TrashInfo,
  plan: UndoPlan,
  paths: Readonly<Record<string, string>>,
): Promise<void> {
  const trashed = info.files.map(({ path }) => paths[path] ?? path);
  for (const disk of allDisks(plan.def)) {
    const { path } = disk;
    const returns = plan.disks.some(({ earlier }) => earlier !== "" && earlier === path);
    if (!returns || trashed.includes(path)) continue;
    const why = lastOwners && await whyNotLeftBy(lastOwners, { uuid: info.vm, def: plan.def }, disk);
    if (why) {
      throw new VirtxError("conflict", msg`the file that the VM had at "${mention.path(path)}" ${safe(why)}`);
    }
  }
}

/** Compares the identity that a restore has recorded with that of the volume which has the path now. */
export function requireSameVolume(
  path: string,
  recorded: string | undefined,
  found: string | undefined,
): void {
  if (found !== undefined && found === recorded) return;
  throw new VirtxError(
    "conflict",
    found !== undefined && recorded === undefined
      ? msg`volume "${path}" was unavailable during the restore, so it may be a different one now;
        check it, and attach it to the VM yourself`
      : msg`the volume that the VM had at "${mention.path(path)}" has been deleted`,
  );
}

function lost(path: string): VirtxError {
  return new VirtxError(
    "conflict",
    msg`the trash does not have "${mention.path(path)}"; --files-only restores what it has`,
  );
}
