// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import type { TargetLogin } from "../../../../lib/features/backups/schema/targets.ts";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { jobSite } from "../../../unit/features/backups/server/job_site.ts";

export const hostname = "127.0.0.1";
export const password = "correct horse";
export const target = "far";
export const pool = "/vms";

/** A host with one VM, for a target on this machine. @param packages those of its server */
export async function targetSite(...packages: readonly string[]) {
  await ensureOnly(silentProgress, ["restic", ...packages]);
  const site = await jobSite(), offsite = await site.backupService.offsite(), vm = await site.create("web");
  return {
    ...site,
    vm,
    offsite,
    add: (login: TargetLogin, more = {}) =>
      offsite.targets.add(target, login, { keep: { last: 1 }, ...more }, ""),
    check: (prune: boolean) => offsite.targets.check(target, { all: true, prune }),
    /** Uploads a new backup, deletes it here, and compares what comes back. */
    async roundTrip(): Promise<void> {
      const data = randomBytes(4 << 20);
      await Deno.writeFile(site.host.shared.at("/vms/ds/web.raw"), data);
      const { name } = await site.backups.take(vm, { pool, full: true, exclude: [], deadline: 1 });
      await offsite.upload({ target, vm, name });
      await site.backups.delete(vm, name);
      await offsite.fetch({ target, vm, name, pool });
      assert.ok(
        data.equals(
          (await site.backups.read({ vm, name, disk: 0 }, { offset: 0, length: data.length })).bytes,
        ),
      );
    },
  };
}
