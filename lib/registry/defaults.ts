// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Defaults } from "../model/api.gen.ts";
import type { ObjectKind } from "./cluster_objects.ts";

/** The name of a cluster's only object of this kind. */
export const CLUSTER_DEFAULTS = "00000000-0000-0000-0000-000000000000";

/** The presets, the catalogue and the offers. */
export const DEFAULTS: ObjectKind<Defaults> = {
  name: "defaults",
  called: "the defaults",
  schema: z.object({
    presets: z.array(z.object({ name: z.string(), flags: z.record(z.string(), z.array(z.string())) })),
    catalogue: z.string(),
    offers: z.array(z.string()).optional(),
  }),
  absent: { presets: [], catalogue: "" },
  allowsUnsigned: true,
};
