// SPDX-License-Identifier: GPL-2.0-or-later
import { didYouMean } from "../../model/suggest.ts";
import type { DiskDraft } from "./disks.ts";

/** A disk with an image is as large as that, unless it has a size. @param sizes of all images, in MiB */
export function withImage(draft: DiskDraft, name: string, sizes: ReadonlyMap<string, number>): DiskDraft {
  const size = sizes.get(name);
  if (size === undefined) {
    const hint = didYouMean(name, [...sizes.keys()]) || "; see virtx image list";
    draft.field.refuse(`names the image ${JSON.stringify(name)}, which does not exist${hint}`);
  }
  return { ...draft, given: { size: size ?? 0, ...draft.given, image: name } };
}

/** The same for the disks of a file that have an image and no size. */
export function withImageSizes(
  drafts: readonly DiskDraft[],
  sizes: ReadonlyMap<string, number> | undefined,
): readonly DiskDraft[] {
  return drafts.map((draft) => {
    const { image, size } = draft.given;
    return sizes && image !== undefined && size === undefined ? withImage(draft, image, sizes) : draft;
  });
}
