// SPDX-License-Identifier: GPL-2.0-or-later
/** The off-site tests with the restic of each Debian release. */
import assert from "node:assert/strict";
import { must, run } from "../../../../scripts/command.ts";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { ROOT } from "../../../../scripts/paths.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { RESTIC } from "../../../../lib/features/backups/server/restic/restic.ts";
import { debianRestic } from "../../../long/support/debian_restic.ts";

const FILES = [
  "tests/unit/features/backups/server/restic_test.ts",
  "tests/unit/features/backups/server/offsite_test.ts",
  "tests/long/features/backups/offsite_owners_test.ts",
  "tests/long/features/backups/backup_targets_test.ts",
  "tests/platforms/features/backups/ceph_gateway_test.ts",
];

for (const suite of ["bookworm", "trixie", "sid"]) {
  Deno.test(`off-site backups work with the restic of ${suite}`, async (t) => {
    await ensureOnly(silentProgress, ["restic"]);
    const restic = await debianRestic(suite);
    const version = (await must([restic, "version"])).split(" ")[1];
    // virtxd runs restic only from its usual path, so the tests get a mount namespace of their own.
    const replacing = ["unshare", "--mount", "sh", "-c", `mount --bind "$0" ${RESTIC} && exec "$@"`, restic];
    assert.equal((await must([...replacing, RESTIC, "version"])).split(" ")[1], version);
    for (const file of FILES) {
      await t.step(`${version}: ${file}`, async () => {
        const { code, stdout, stderr } = await run(
          [...replacing, Deno.execPath(), "test", "--allow-all", "--no-check", file],
          { cwd: ROOT, timeoutMs: 1_800_000 },
        );
        assert.equal(code, 0, stdout + stderr);
      });
    }
  });
}
