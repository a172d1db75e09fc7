// SPDX-License-Identifier: GPL-2.0-or-later
import { WIPE_MODES } from "../model/wipe.ts";
import { flag, hostWish, int32 } from "./fields.ts";
import * as z from "./zod.ts";

/** Requests about LUNs as JSON. */

export const WipeModeSchema = z.enum(WIPE_MODES).openapi({
  description: "discard gives the blocks of a LUN back to its storage system, which may keep their data; " +
    "zero makes all of them read as zeros",
});

export const WipeRateSchema = int32("Wipe rate limit, MiB/s; 0: no limit");

export const WipeOptionsSchema = z.strictObject({
  mode: WipeModeSchema,
  rate: WipeRateSchema.default(0),
  partitioned: flag("Also wipe it if it has a partition table").default(false),
  host: hostWish("The host that wipes it. Empty: the one that is asked"),
}).openapi("StorageWipeOptions");
