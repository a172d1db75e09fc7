// SPDX-License-Identifier: GPL-2.0-or-later
import { trimmingWalk } from "../lab/support/trimming_walk.ts";

Deno.test("a guest that trims on every bus survives every job on its disks", (t) =>
  trimmingWalk(t, { isShort: false }));
