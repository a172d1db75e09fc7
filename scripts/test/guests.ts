// SPDX-License-Identifier: GPL-2.0-or-later
/** Builds the guests that the tests in the lab start, unless they are cached. */
import { guestImage } from "../guest/image.ts";
import { ROOT } from "../paths.ts";
import { printedProgress } from "../progress.ts";

for (const hasServices of [false, true]) {
  await guestImage(`${ROOT}/.lab/cache`, printedProgress, { hasServices });
}
