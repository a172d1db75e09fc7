// SPDX-License-Identifier: GPL-2.0-or-later
import { SEVERITIES } from "../model/problem_codes.ts";
import { flag, text, timestamp, Uuid } from "./fields.ts";
import { Pem } from "./joining.ts";
import * as z from "./zod.ts";

export const CA_PROBLEMS = [
  "ca_unavailable",
  "ca_single_holder",
  "ca_expiring",
  "cluster_backup_missing",
  "cluster_backup_outdated",
] as const;

/** Each further holder is one more place to steal the key from. */
const HOLDERS_MAX = 9;

export const CaStatusSchema = z.object({
  mode: z.enum(["auto", "manual", "unset"]).openapi({
    description: "Who picks the holders. While it is `unset`, the cluster keeps its one holder",
  }),
  holders: z.array(
    z.object({
      uuid: Uuid,
      name: text("The host's name"),
      state: z.enum(["ready", "pending", "down"]).openapi({
        description: "`pending`: it lacks the key so far",
      }),
    }).openapi("CaHolder"),
  ),
  expires: timestamp("When the CA expires"),
  nextexpiry: z.object({
    host: text("The host whose certificate expires first, as far as the answering host knows"),
    expires: timestamp("When it expires"),
  }).openapi("CaNextExpiry"),
  backup: z.object({
    made: timestamp("When the last cluster backup was made"),
    current: flag("Whether it has the newest CA"),
  }).openapi("CaBackup").optional(),
  problems: z.array(
    z.object({
      code: z.enum(CA_PROBLEMS),
      severity: z.enum(SEVERITIES),
      reason: text("What is wrong"),
      remedy: text("What to do"),
    }).openapi("CaProblem"),
  ),
}).openapi("CaStatus");
export type CaStatus = z.DataOf<typeof CaStatusSchema>;

export const CaHoldersSchema = z.strictObject({
  auto: flag("Keep the present holders, and add hosts until there are three").optional(),
  hosts: z.array(Uuid).min(1).max(HOLDERS_MAX).optional().openapi({ description: "Exactly these hosts" }),
}).refine(({ auto = false, hosts }) => auto === (hosts === undefined), "needs either auto or hosts")
  .openapi("CaHolders");

export const CaCertificateSchema = z.object({
  certificate: Pem.openapi({ description: "The certificate of a CA, as PEM" }),
}).openapi("CaCertificate");

export const CaKeySchema = z.object({ key: Pem.openapi({ description: "PKCS #8, as PEM" }) }).openapi(
  "CaKey",
);

export const RevokedSerialsSchema = z.object({
  items: z.array(z.object({
    host: Uuid,
    serial: z.hex().min(2).max(40),
    issued: timestamp("When it was issued"),
    validUntil: timestamp("When it expires"),
  })),
}).openapi("RevokedSerials");

export const CA_KEY_PATH = "/cluster/ca/key";
export const CA_SERIALS_PATH = "/cluster/ca/revoked";
export const ACCESS_LIST_PATH = "/cluster/access-list";

export const AccessListQuerySchema = z.strictObject({
  after: z.string().regex(/^\d{1,15}$/).optional().openapi({
    description: "The number of the list that the asking host has",
  }),
});

export const SignedAccessListSchema = z.object({
  text: text("The list with the CA's signature. Missing if it is no later one").optional(),
}).openapi("SignedAccessList");
