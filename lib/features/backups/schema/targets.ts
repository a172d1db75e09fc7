// SPDX-License-Identifier: GPL-2.0-or-later
import { KeepSchema } from "../../../wire/jobs.ts";
import { flag, int32, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";

/** What an administrator can change without the credentials. */
export const TargetSettingsSchema = z.object({
  keep: KeepSchema.openapi({ description: "For each VM and job; empty keeps everything" }),
  timezone: text("The IANA time zone of retention"),
  bandwidth: int32("Upload limit of each host in MiB/s; 0: unlimited", 1_000_000),
  appendonly: flag("Never delete anything but locks"),
  verifydays: int32("The daily checks read all data within this many days; 0: only metadata", 256),
  lockdays: int32("Days for which S3 Object Lock keeps what is deleted; 0 or absent: no lock", 3_650)
    .optional(),
});
type Settings = z.DataOf<typeof TargetSettingsSchema>;
export type TargetSettings = { readonly [Field in keyof Settings]?: Settings[Field] | undefined };

export const StoredTargetSchema = TargetSettingsSchema.extend({
  name: text("Its name"),
  url: text("The restic repository"),
  id: text("The ID of the repository").regex(/^[0-9a-f]{64}$/),
});
export type StoredTarget = z.DataOf<typeof StoredTargetSchema>;

const secret = (description: string, max: number) =>
  text(description).min(1).max(max).refine((value) => !value.includes("\0"), "must be text");

/** Stored as one secret, so that nobody can point the credentials at another URL. */
export const TargetLoginSchema = z.object({
  url: secret("s3:https://host/bucket, sftp:user@host:/path, rest:https://host/path, or a directory", 1_024),
  password: secret("The password of the repository", 1_024),
  user: secret("The S3 access key ID, or the REST user", 256).optional(),
  key: secret("The S3 secret key, the REST password, or the private SSH key", 8_192).optional(),
  trust: secret("The CA certificate for HTTPS, or the known_hosts lines for SFTP", 8_192).optional(),
  region: secret("The S3 region", 64).optional(),
});
export type TargetLogin = z.DataOf<typeof TargetLoginSchema>;
