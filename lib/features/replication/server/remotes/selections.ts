// SPDX-License-Identifier: GPL-2.0-or-later
/** Changes the selectors that a remote has. ../source/selections.ts acts on them. */
import { VirtxError } from "../../../../model/error.ts";
import { isSameData } from "../../../../std/json.ts";
import type * as z from "../../../../wire/zod.ts";
import { DEFAULT_SETTINGS, withChange } from "../../model/settings.ts";
import type { RemoteUpdateOptions } from "../../schema/api.ts";
import type { Remote, Selection } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";

const SELECTIONS_MAX = 32;

/** A selector is its own identity: selecting the same VMs again changes its settings. @throws VirtxError */
export function changedSelections(
  { name, peer, selections = [] }: Remote,
  { select, deselect }: Pick<z.DataOf<typeof RemoteUpdateOptions>, "select" | "deselect">,
): readonly Selection[] {
  const kept = selections.filter(({ selector }) => !isSameData(selector, deselect));
  if (deselect && kept.length === selections.length) {
    throw new VirtxError("not_found", `Remote "${name}" has no such selector; see virtx remote list`);
  }
  if (select === undefined) return kept;
  if (peer === undefined) {
    throw new VirtxError("conflict", `Remote "${name}" has not accepted its invitation`);
  }
  const old = kept.find(({ selector }) => isSameData(selector, select.selector));
  if (old === undefined && kept.length >= SELECTIONS_MAX) {
    throw new VirtxError(
      "conflict",
      `Remote "${name}" already has ${SELECTIONS_MAX} selectors; remove one first`,
    );
  }
  const changed = {
    ...old,
    selector: select.selector,
    exclude: select.exclude ?? old?.exclude ?? [],
    settings: withChange(old?.settings ?? DEFAULT_SETTINGS, select),
  };
  return old ? kept.with(kept.indexOf(old), changed) : [...kept, changed];
}

/** Keeps all selectors from replicating a VM again, after somebody has ended its replication. */
export async function excludeFromSelections({ remotes }: Pick<Site, "remotes">, vm: string): Promise<void> {
  const without = (selection: Selection): Selection => ({
    ...selection,
    exclude: [...new Set([...selection.exclude, vm])],
  });
  for (const { name, selections } of (await remotes.all(() => undefined)).values()) {
    if (!selections?.length) continue;
    await remotes.change(name, (now) => now && { ...now, selections: now.selections?.map(without) });
  }
}
