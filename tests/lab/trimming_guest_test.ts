// SPDX-License-Identifier: GPL-2.0-or-later
import { trimmingWalk } from "./support/trimming_walk.ts";

Deno.test("a guest that trims on every bus survives a backup, a merge and a live restore", (t) =>
  trimmingWalk(t, { isShort: true }));
