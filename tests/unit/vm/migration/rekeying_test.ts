// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { DomainJob } from "../../../../lib/libvirt/bindings/job.ts";
import { installedGnutls, rekeysSafely } from "../../../../lib/libvirt/migration/gnutls.ts";
import { MigrationType } from "../../../../lib/model/enums.ts";
import { COLD_MIGRATION, type MigrationVerdict, type VmMigrateOptions } from "../../../../lib/model/vm.ts";
import { Convergence } from "../../../../lib/vm/migration/convergence.ts";
import { isLimitedByRekeying, Rekeying } from "../../../../lib/vm/migration/rekeying.ts";
import type { TargetCheck } from "../../../../lib/wire/migrations.ts";

const GIB = 2 ** 30;
const LIVE: VmMigrateOptions = { ...COLD_MIGRATION, migration_type: MigrationType.live };
const POST_COPY: VmMigrateOptions = { ...LIVE, convergence: ["throttle", "postcopy"] };
const AFFECTED: MigrationVerdict = { host: "", name: "", fits: true, obstacles: [], load: 0 };
const FIXED: MigrationVerdict = { ...AFFECTED, rekeys: true };
const rekeying = new Rekeying();

function guest(gib: number, rekeys = false): TargetCheck {
  return { live: true, memoryMiB: gib * 1_024, tls: { rekeys, memoryMiB: gib * 1_024 } } as TargetCheck;
}

Deno.test("only a QEMU that is known to have loaded GnuTLS 3.8.11 or later survives new keys", () => {
  const survives = (version: string) => rekeysSafely({ version, installedAt: 1 }, 2);
  assert.deepEqual(["3.7.9", "3.7.11", "3.8.9", "3.8.10", "", "x"].filter(survives), []);
  assert.ok(["3.8.11", "3.8.13", "3.9.0", "3.10.1", "4.0.0"].every(survives));
  assert.ok(!rekeysSafely({ version: "3.8.11", installedAt: 3 }, 2), "it still has the earlier library");
  assert.ok(!rekeysSafely({ version: "3.8.11", installedAt: 1 }, undefined));
  assert.ok(!rekeysSafely(undefined, 2));
  assert.match(installedGnutls()?.version ?? "", /^3\.\d+\.\d+$/);
});

Deno.test("memory leaves the main connection unless both ends are fixed, or there is no TLS", () => {
  for (
    const [check, target] of [[guest(1), AFFECTED], [guest(1), FIXED], [guest(1, true), AFFECTED]] as const
  ) {
    const transport = rekeying.transport(LIVE, check, target);
    assert.deepEqual(transport, { options: { ...LIVE, connections: 1 } });
    assert.ok(!isLimitedByRekeying(transport));
  }
  const fixed = rekeying.transport(POST_COPY, guest(512, true), FIXED);
  assert.deepEqual(fixed, { options: POST_COPY, rekeysSafely: true });
  assert.ok(!isLimitedByRekeying(fixed));
  assert.deepEqual(rekeying.transport(LIVE, { ...guest(512), tls: undefined }, AFFECTED), { options: LIVE });
  assert.equal(rekeying.transport({ ...LIVE, connections: 4 }, guest(1), AFFECTED).options.connections, 4);
});

Deno.test("post-copy stays possible for guests of up to 16 GiB, and larger ones go without it", () => {
  assert.ok(isLimitedByRekeying(rekeying.transport(POST_COPY, guest(16), AFFECTED)));
  assert.deepEqual(rekeying.warnings(POST_COPY, guest(16), AFFECTED), []);
  assert.deepEqual(rekeying.transport(POST_COPY, guest(17), AFFECTED), {
    options: { ...LIVE, connections: 1, convergence: ["throttle", "giveup"] },
    lacksPostCopy: true,
  });
  assert.match(rekeying.warnings(POST_COPY, guest(17), AFFECTED)[0]?.message ?? "", /more than 16 GiB needs/);
});

Deno.test("a migration on the main connection ends before it can have sent 32 GiB", () => {
  const action = (options: VmMigrateOptions, sentGiB: number, postCopyRequests = 0) => {
    const job = { memoryTotal: 8 * GIB, memoryProcessed: sentGiB * GIB, postCopyRequests } as DomainJob;
    return new Convergence(options).next(job, 0, rekeying.headroom(options, job)).kind;
  };
  assert.deepEqual([17, 18, 21].map((sent) => action(POST_COPY, sent)), ["none", "postcopy", "giveup"]);
  assert.deepEqual([28, 29].map((sent) => action(LIVE, sent)), ["none", "giveup"]);
  assert.equal(action(POST_COPY, 21, 5), "none", "post-copy of an earlier process is left alone");
});
