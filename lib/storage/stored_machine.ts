// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Machine } from "../model/cluster/machine.ts";

/** The stored form of a machine. Unknown fields are ignored, so that later versions can add some. */
export const StoredMachine: z.ZodType<Machine> = z.object({
  installation: z.string().optional(),
  hardware: z.array(z.string()),
});
