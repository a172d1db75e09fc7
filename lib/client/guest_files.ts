// SPDX-License-Identifier: GPL-2.0-or-later
/** The routes for single files. Those of a backup and of a snapshot take and answer the same. */
export const GUEST_FILE_ROUTES = {
  backup: { list: "GET /vms/{uuid}/backups/files", fetch: "GET /vms/{uuid}/backups/file" },
  snapshot: { list: "GET /vms/{uuid}/snapshots/files", fetch: "GET /vms/{uuid}/snapshots/file" },
} as const;
