// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { mock } from "node:test";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { WORK_NAMESPACES } from "../../../lib/domain_xml/metadata.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { delay } from "../../../lib/std/delay.ts";
import { DiskRecovery } from "../../../lib/vm/disk_recovery.ts";

/** A host with one VM that always has a backup's mark, and whose first cleanup fails with an error. */
function hostWhoseCleanupFails(error: VirtxError, isLeftOver = false, merge?: () => void) {
  const xml = merge ? `<data-snapshots xmlns="${WORK_NAMESPACES.snapshots}" temporary="yes"/>` : "<domain/>";
  const domain = { uuid: crypto.randomUUID(), xml, summary: {} };
  const health = new Health();
  let attempts = 0;
  const cleanup = {
    isNeeded: () => true,
    needsOtherPools: true,
    run: () => ++attempts === 1 ? Promise.reject(error) : undefined,
  };
  const recovery = new DiskRecovery(
    {
      monitor: { domains: () => [domain], domain: () => domain },
      vms: { refresh() {} },
      work: { queued: (_uuid: string, _verb: string, _options: object, task: () => unknown) => task() },
      queue: { has: () => false, list: () => ({ waiting: [] }) },
      hooks: { diskCleanups: [cleanup] },
      temporarySnapshots: () => ({ recover: merge }),
      streams: { review() {} },
      owed: { attempted() {} },
      desired: { isLeftOver: () => Promise.resolve(isLeftOver) },
      log: silentLogger,
      health,
    } as unknown as ConstructorParameters<typeof DiskRecovery>[0],
  );
  return async function pass() {
    recovery.resumeAll();
    await delay(0);
    return { attempts, problems: health.entries.length };
  };
}

Deno.test("DiskRecovery reports nothing while virtxd is starting, and tries again at its next pass", async () => {
  const pass = hostWhoseCleanupFails(new VirtxError("starting", "not recovered yet"));
  assert.deepEqual(await pass(), { attempts: 1, problems: 0 });
  assert.deepEqual(await pass(), { attempts: 2, problems: 0 });
});

Deno.test("DiskRecovery ends its problem when a retry works, although the next backup has begun", async () => {
  const pass = hostWhoseCleanupFails(new VirtxError("conflict", "it is stuck"));
  assert.deepEqual(await pass(), { attempts: 1, problems: 1 });
  assert.deepEqual(await pass(), { attempts: 1, problems: 1 });
  const later = performance.now() + 61_000;
  const clock = mock.method(performance, "now", () => later);
  assert.deepEqual(await pass().finally(() => clock.mock.restore()), { attempts: 2, problems: 0 });
});

Deno.test("DiskRecovery adds no problem to that of a libvirt that is away", async () => {
  const pass = hostWhoseCleanupFails(new VirtxError("libvirt_unavailable", "libvirt is unreachable"));
  assert.deepEqual(await pass(), { attempts: 1, problems: 0 });
  assert.deepEqual(await pass(), { attempts: 2, problems: 0 });
});

Deno.test("DiskRecovery leaves a VM alone that another host has restarted", async () => {
  const pass = hostWhoseCleanupFails(new VirtxError("conflict", "another host has restarted it"), true);
  assert.deepEqual(await pass(), { attempts: 0, problems: 0 });
});

Deno.test("DiskRecovery merges temporary overlays although the pool of their backup hangs", async () => {
  const merge = mock.fn();
  const pass = hostWhoseCleanupFails(new VirtxError("storage_unavailable", "it hangs"), false, merge);
  assert.deepEqual(await pass(), { attempts: 1, problems: 1 });
  assert.equal(merge.mock.callCount(), 1);
});
