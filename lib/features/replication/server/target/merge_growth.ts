// SPDX-License-Identifier: GPL-2.0-or-later
import type { Content } from "../../../../storage/content.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { differences } from "../../model/pieces.ts";
import type { Images } from "../../../../storage/nbd/images.ts";

const WINDOW_BYTES = 16 * 2 ** 30;

/** The space that the merge of a replica's layer takes: that of the blocks which the lower one lacks. */
export async function mergeGrowthMiB(images: Images, upper: Content, lower: Content): Promise<number> {
  await using layer = await images.open(upper, { access: "read" });
  await using base = await images.open(lower, { access: "read" });
  let growth = 0;
  for (let offset = 0; offset < layer.bytes; offset += WINDOW_BYTES) {
    const [written = [], present = []] = await Array.fromAsync(
      [layer, base],
      (image) => image.data({ offset, length: Math.max(0, Math.min(WINDOW_BYTES, image.bytes - offset)) }),
    );
    for (const { action, length } of differences(written, present)) if (action === "fill") growth += length;
  }
  return toMiB(growth);
}
