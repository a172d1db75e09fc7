// SPDX-License-Identifier: GPL-2.0-or-later
import { IMAGES_ROOT, isBelow, isOwn } from "./paths.ts";
import { pathProblem } from "./rules.ts";
import type { Vmdef } from "./vm.ts";

/** The VM that an OVA describes. Its disks have their files in the archive as their `source`. */
export interface OvaProposal {
  readonly vmdef: Vmdef;
  /** What the archive has and the definition lacks. */
  readonly warnings: readonly string[];
}

/** The problem with the path of an OVA, or undefined. */
export function ovaPathProblem(path: string): string | undefined {
  const isSound = isBelow(path, IMAGES_ROOT) && !isOwn(path) && path.endsWith(".ova");
  return pathProblem(path) ?? (isSound ? undefined : `must be an .ova file below ${IMAGES_ROOT}`);
}

/** Splits the source of a disk that is in an OVA: `/vms/ds/x.ova/disk1.vmdk`. Undefined for other sources. */
export function inOva(source: string): { readonly ova: string; readonly name: string } | undefined {
  const [, ova, name = ""] = /^(.*\.ova)\/([^/]+)$/.exec(source) ?? [];
  return ova === undefined ? undefined : { ova, name };
}
