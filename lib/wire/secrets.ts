// SPDX-License-Identifier: GPL-2.0-or-later
import { canonicalPortal } from "../model/access/secret.ts";
import { text, timestamp } from "./fields.ts";
import * as z from "./zod.ts";

/** Where a host sends its key. */
export const SECRET_KEY_PATH = "/cluster/secret-key", TPM_KEY_PATH = "/cluster/tpm-key";

/** libiscsi cuts longer names and passwords. */
const CHAP_MAX_BYTES = 255;

function chapText() {
  return z.string().min(1)
    .refine(
      (given) => given.isWellFormed() && !/[\p{Cc}\uFFFE\uFFFF]/u.test(given),
      "must not have control characters",
    )
    .refine(
      (given) => new TextEncoder().encode(given).length <= CHAP_MAX_BYTES,
      `must have at most ${CHAP_MAX_BYTES} bytes`,
    );
}

const Chap = z.strictObject({
  portal: z.string()
    .refine(
      (given) => canonicalPortal(given) !== undefined,
      "must be a name or an address, with or without :port",
    )
    .openapi({ description: "The secret is sent only there, to disks that name it the same way" }),
  target: z.string()
    .regex(
      /^(iqn|eui|naa)\.[a-z0-9.:_-]{1,219}$/i,
      "must be the name of a target, such as iqn.2001-04.org.example:vms",
    )
    .optional()
    .openapi({
      description:
        "Without it, the secret is for discovery, and for all targets of the portal that have none",
      pattern: "^(iqn|eui|naa)\\.[A-Za-z0-9.:_-]{1,219}$",
    }),
  user: chapText().openapi({ description: "The CHAP name" }),
}).openapi("ChapBinding");

export const SecretSetOptionsSchema = z.strictObject({
  value: chapText().openapi({ description: "No answer ever has it", writeOnly: true }),
  chap: Chap,
}).openapi("SecretSetOptions");

/** Every host reads the list with all secrets again and again, so they are kept small. */
const DOCUMENT_MAX = 8_192;

export const CloudInitSecretSchema = z.strictObject({
  value: z.string().min(1).max(DOCUMENT_MAX).openapi({
    description: "A document as for user-data. No answer ever has it",
    writeOnly: true,
  }),
}).openapi("CloudInitSecret");

export const SecretListSchema = z.object({
  items: z.array(z.object({
    name: z.string(),
    chap: Chap.optional(),
    cloud_init: z.literal(true).optional().openapi({ description: "It is for cloud-init" }),
    changed: timestamp("When its value was set"),
    by: text("Who set it"),
    vms: z.array(z.string()).openapi({ description: "The names of the VMs that use it" }),
  })),
  lacking: z.array(z.string()).openapi({
    description: "The names of the hosts that cannot decrypt them yet",
  }),
}).openapi("SecretList");

export const SecretKeySchema = z.object({
  key: z.string().regex(/^[A-Za-z0-9_-]{43}$/).openapi({ description: "A public X25519 key, base64url" }),
}).openapi("SecretKey");
