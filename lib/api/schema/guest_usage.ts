// SPDX-License-Identifier: GPL-2.0-or-later
import { byGuestFigure, type GuestFigure } from "../../model/guest_usage.ts";
import { int64, text, timestamp } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";

const MEANINGS: Readonly<Record<GuestFigure, string>> = {
  guestmemory: "MiB that a guest uses without its caches, if its balloon driver reports that",
  readiops: "Read requests per second of a guest",
  writeiops: "Write requests per second of a guest",
  readlatency: "Average milliseconds per read request, if there were any",
  writelatency: "Average milliseconds per write request, if there were any",
};

export const GUEST_USAGE_FIELDS = byGuestFigure((figure) => z.number().optional().describe(MEANINGS[figure]));

export const GUEST_COLUMN_FIELDS = byGuestFigure((figure) =>
  z.array(z.number().nullable()).optional().describe(MEANINGS[figure])
);

export const UpSince = timestamp("When its guest was started. A migration does not change it").optional();

export const GuestFileSystemSchema = z.object({
  mountpoint: text("Where it is mounted"),
  type: text("ext4, NTFS, …"),
  total: int64("MiB; 0: unknown"),
  used: int64("MiB"),
  disks: z.array(text("The path of a disk that holds it, as far as that is known")).optional(),
}).openapi("GuestFileSystem");

const { guestmemory: _ofWholeGuest, ...DISK_FIELDS } = GUEST_USAGE_FIELDS;

export const VmMetricsSchema = z.object({
  upsince: UpSince,
  ...GUEST_USAGE_FIELDS,
  disks: z.array(
    z.object({
      path: text("As in the definition"),
      target: text("Its name in libvirt and in Prometheus, such as vda"),
      ...DISK_FIELDS,
    }).openapi("DiskMetrics"),
  ),
  filesystems: z.array(GuestFileSystemSchema).optional().describe(
    "Up to 32 that can fill up, the fullest first. Missing if no guest agent answers",
  ),
}).openapi("VmMetrics");
