// SPDX-License-Identifier: GPL-2.0-or-later
/** What an update would take from a VM, although its caller has not agreed to that. */
import { removedDisks } from "../../model/definition/same_devices.ts";
import type { Effect } from "../../model/effect.ts";
import { protectionLosses } from "../../model/losses.ts";
import { mention, type Message, msg } from "../../model/message.ts";
import { backupRuleOf } from "../../model/storage/backup.ts";
import { supports } from "../../model/storage/disk_ref.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import type { UpdateRequest } from "../interfaces/use_cases.ts";

export interface PlannedUpdate {
  readonly old: Vmdef;
  readonly def: Vmdef;
  /** The paths of the disks that it deletes. */
  readonly deleted: readonly string[];
  readonly effects: readonly Effect[];
}

export function unacceptedLosses(
  { consent = "all" }: Pick<UpdateRequest, "consent">,
  update: PlannedUpdate,
): readonly Message[] {
  if (consent === "all") return [];
  return [...consent === "none" ? omissions(update) : [], ...consequences(update)];
}

/**
 * What an old definition removes. `deletestorage` only says what becomes of such disks, not which are meant.
 * Settings need no check: those that it does not mention are kept.
 */
function omissions(update: PlannedUpdate): readonly Message[] {
  const { old, def, deleted, effects } = update;
  const volumes = destroyedVolumes(update);
  const disks = removedPaths(update).filter((path) => !volumes.includes(path));
  const losesSchedule = backupRuleOf(old.custom) !== undefined && backupRuleOf(def.custom) === undefined;
  const losesTeam = effects.some(({ change, kind }) => change === "loses" && kind === "team");
  return [
    ...disks.map((path) =>
      deleted.includes(path)
        ? msg`disk "${mention.path(path)}" would be deleted`
        : msg`disk "${mention.path(path)}" would be detached`
    ),
    ...losesSchedule ? [msg`its backup schedule would end`] : [],
    ...losesTeam ? [msg`it would leave its team`] : [],
  ];
}

/** What no definition shows. */
function consequences(update: PlannedUpdate): readonly Message[] {
  return [
    ...destroyedVolumes(update).map((path) =>
      msg`volume "${mention.path(path)}" would be deleted permanently, as its pool has no trash`
    ),
    ...protectionLosses(effectsOfSelection(update), () => msg`it`),
  ];
}

/** The effects that selectors may cause. Otherwise the request itself has removed a NIC or its groups. */
function effectsOfSelection({ old, def, effects }: PlannedUpdate): readonly Effect[] {
  const keepsTags = old.custom.every((field) => def.custom.some((other) => isSameData(field, other)));
  if (old.name !== def.name || old.vlanid !== def.vlanid || !keepsTags) return effects;
  // No selector asks for the absence of a tag, so a further one is safe even if they cannot be read.
  return isSameData(old.custom, def.custom) ? [] : effects.filter(({ change }) => change !== "unknown");
}

function destroyedVolumes(update: PlannedUpdate): readonly string[] {
  return removedPaths(update).filter((path) => update.deleted.includes(path) && supports(path, "destroy"));
}

function removedPaths({ old, def }: PlannedUpdate): readonly string[] {
  return removedDisks(allDisks(old), allDisks(def)).map(({ path }) => path);
}
