// SPDX-License-Identifier: GPL-2.0-or-later
/** No Debian release has the libvirt that fails every offline migration, so a stand-in gives its error. */
import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/libvirt/bindings/constants.ts";
import type { Domain } from "../../../lib/libvirt/bindings/domain.ts";
import { migrate } from "../../../lib/libvirt/migration/migration.ts";
import { VirtxError } from "../../../lib/model/error.ts";

function failingMigration(code: number, { isAtTarget = false } = {}) {
  const libvirt = { code, domain: 10, level: 2, message: "operation failed: domain is no longer running" };
  const domain = {
    isActive: () => Promise.resolve(false),
    isPersistent: () => Promise.resolve(true),
    migratableXml: () => Promise.resolve("<domain/>"),
    migrate: () => Promise.reject(new VirtxError("refused", libvirt.message, { libvirt })),
  } as unknown as Domain;
  const defined: string[] = [];
  const outcome = migrate(
    domain,
    { address: "127.0.0.1", rewrite: (xml) => `${xml} rewritten` },
    {
      secured: false,
      signal: undefined,
      abort: () => Promise.resolve(),
      defineAtTarget: (xml) => Promise.resolve(!isAtTarget && defined.push(xml) > 0),
      targetQemuVersion: () => assert.fail("no disk is copied"),
    },
  );
  return { outcome, defined };
}

Deno.test("an offline migration that libvirt cannot make defines the VM on the target", async () => {
  const { outcome, defined } = failingMigration(ErrorCode.operationFailed);
  assert.equal(await outcome, "completed");
  assert.deepEqual(defined, ["<domain/> rewritten"]);
});

Deno.test("an offline migration still fails for other errors, or if the target has the VM", async () => {
  const refused = failingMigration(ErrorCode.operationInvalid);
  await assert.rejects(refused.outcome, VirtxError);
  assert.deepEqual(refused.defined, []);
  await assert.rejects(failingMigration(ErrorCode.operationFailed, { isAtTarget: true }).outcome, VirtxError);
});
