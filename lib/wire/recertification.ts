// SPDX-License-Identifier: GPL-2.0-or-later
import { text, timestamp } from "./fields.ts";
import * as z from "./zod.ts";

/** What hosts and clients say while the cluster's authority is replaced by a new one. See trust.md. */

/** More than a few certificates have. */
const AUTHORITIES_MAX = 65_536;

export const RecertificationSchema = z.object({
  phase: z.enum(["none", "trust", "renew", "forget"]).openapi({
    description:
      "What all hosts have to do now: trust the new CA as well, get certificates of it, or forget the " +
      "earlier one",
  }),
  waiting: z.array(z.string()).openapi({ description: "Which hosts have not done that yet, and why" }),
  signsFrom: timestamp("When the new CA signs the first certificate, if all hosts trust it by then"),
  fingerprint: text("The SHA-256 of the new CA's certificate; empty if there is none"),
}).openapi("Recertification");
export type RecertificationState = z.DataOf<typeof RecertificationSchema>;

export const AuthoritiesSchema = z.object({
  authorities: z.string().max(AUTHORITIES_MAX).openapi({
    description:
      "The certificates of all CAs that a host has to trust now, as PEM. That of the one which signs comes " +
      "first",
  }),
}).openapi("Authorities");

/** The paths of the operations; see api/routes/cluster/recertifying.ts. */
export const RECERTIFICATION_PATH = "/cluster/recertification";
export const AUTHORITIES_PATH = "/cluster/authorities";
