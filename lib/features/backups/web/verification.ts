// SPDX-License-Identifier: GPL-2.0-or-later
import type { Backup, BackupVerification } from "../../../model/api.gen.ts";
import { ApiError } from "../../../page/live/api.ts";
import { type Call, call } from "../../../page/live/calls.ts";

/** The operation completes for an intact backup that would not restore. For its user, that is a failure. */
export function verifying({ vm: uuid, name }: Backup): Call {
  const verification = call("POST /vms/{uuid}/backups/verify", { uuid, query: { name } });
  return {
    ...verification,
    async send(report) {
      const sent = await verification.send(report);
      const [refused] = (sent.result as BackupVerification | undefined)?.unrestorable ?? [];
      if (refused) throw new ApiError(`Backup ${refused.name} would not restore: ${refused.reason}`);
      return sent;
    },
  };
}
