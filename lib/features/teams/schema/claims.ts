// SPDX-License-Identifier: GPL-2.0-or-later
/** What a team's changes under way claim of its quota. */
import * as z from "zod";
import { BY_NAME, type ObjectKind } from "../../../registry/cluster_objects.ts";

const Amounts = z.object({ vms: z.number(), vcpus: z.number(), memory: z.number(), disk: z.number() });

const StoredClaim = z.object({
  id: z.string(),
  /** When it lapses, unless its operation is found to be running. UTC milliseconds. */
  until: z.number(),
  operation: z.string().optional(),
  claim: z.discriminatedUnion("kind", [
    z.object({
      kind: z.literal("vm"),
      uuid: z.string(),
      isNew: z.boolean(),
      name: z.string(),
      after: Amounts,
    }),
    z.object({ kind: z.literal("file"), path: z.string(), sizeMiB: z.number() }),
    z.object({ kind: z.literal("snapshot"), uuid: z.string(), sizeMiB: z.number() }),
    z.object({ kind: z.enum(["backup", "image"]), request: z.string().optional(), leftMiB: z.number() }),
  ]),
});
export type StoredClaim = z.output<typeof StoredClaim>;

const ClaimList = z.object({
  /** The ID of the team. */
  name: z.string(),
  /** Counts the claims that were ever added. A check only holds if this has not changed since it began. */
  added: z.number(),
  claims: z.array(StoredClaim),
});
export type ClaimList = z.output<typeof ClaimList>;

export const CLAIM_LISTS: ObjectKind<ClaimList | undefined> = {
  name: "quota-claims",
  called: "the record of the team's quota",
  schema: ClaimList,
  absent: undefined,
  naming: BY_NAME,
};
