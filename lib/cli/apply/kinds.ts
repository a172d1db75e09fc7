// SPDX-License-Identifier: GPL-2.0-or-later
import type { Kind } from "./kind.ts";
import { clusterObject, namedObject } from "./objects.ts";
import { PRESET } from "./presets.ts";
import { IMAGE, POOL } from "./storage.ts";
import { openVms } from "./vms.ts";
import { inserted, type Positioned } from "../../std/inserted.ts";
import { SECRET } from "./secrets.ts";

const CORE_KINDS: readonly Kind[] = [
  SECRET,
  namedObject("pool", POOL),
  namedObject("image", IMAGE),
  clusterObject("preset", "/defaults/presets", PRESET),
  { name: "vm", open: openVms },
];

/** Loads the kinds of a feature. */
export type KindSource = () => Promise<readonly Positioned<Kind>[]>;

/** What files can declare. Each kind may depend on those before it. */
export async function kindsOf(
  features: readonly { readonly applyKinds?: KindSource }[],
): Promise<readonly Kind[]> {
  const additions = await Promise.all(features.map(({ applyKinds }) => applyKinds?.() ?? []));
  return inserted(CORE_KINDS, additions.flat(), ({ name }) => name);
}
