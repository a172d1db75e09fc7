// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { StackMembers } from "../model/api.gen.ts";
import type { ObjectKind } from "./cluster_objects.ts";

/** The stack of each object that `virtx apply` has created. VMs have it in a custom field instead. */
export const STACKS: ObjectKind<StackMembers> = {
  name: "stacks",
  called: "the stacks",
  schema: z.object({ items: z.array(z.object({ name: z.string(), stack: z.string() })) }),
  absent: { items: [] },
  isPolled: true,
};
