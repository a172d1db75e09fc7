// SPDX-License-Identifier: GPL-2.0-or-later
/** What the routes for single files in a backup or a snapshot share. */
import { int64, text, timestamp } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { TeamAccess } from "../../pipeline/operation.ts";

/** It takes an administrator's consent: the appliance that parses the guest's file systems runs as root. */
export const WITH_FILE_RESTORE: TeamAccess = {
  admits: ({ file_restore }) => file_restore === true,
  needs: "a scope for which an administrator has allowed file restores",
};

export const GuestPathQuery = z.strictObject({
  path: text("A path in the guest").max(1_024).regex(/^\/[^\0]*$/, "must begin with /, also for Windows"),
  filesystem: text("The device to mount as /; by default the guest's own mounts").min(1).optional(),
});

export const GuestFilesSchema = z.object({
  items: z.array(
    z.object({
      name: text("Its name in the directory"),
      type: z.enum(["file", "directory", "link", "other"]).openapi({ description: "What it is" }),
      bytes: int64("Its size"),
      modified: timestamp("When it was last written"),
    }).openapi("GuestFile"),
  ),
  filesystems: z.array(
    z.object({ device: text("Such as /dev/sda1"), type: text("Such as ext4") }).openapi("BackupFilesystem"),
  ),
}).openapi("BackupFiles");
