// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { StartQueue } from "../../../lib/placement/start_queue.ts";
import { overcommitOf, reserveOf } from "../../../lib/cli/changes/memory_limits.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { admitMemory } from "../../../lib/scheduler/memory_admission.ts";
import { recordPresentOvercommit } from "../../../lib/scheduler/present_overcommit.ts";
import type { HostSettings } from "../../../lib/model/cluster/host_settings.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { VmHost } from "../../support/vm_host.ts";
import * as fc from "fast-check";

Deno.test("starts see each other, and one that does not fit is refused unless it is forced", async () => {
  await using vms = await VmHost.start();
  const { memory } = vms.host.monitor;
  memory.measure(1_000, { availableMiB: 1_000, mergedMiB: 0, swappedMiB: 0 });
  const warnings: string[] = [];
  const admit = (name: string, ignoresMemory: boolean = false): Disposable | undefined =>
    admitMemory(vms.host, { uuid: name, name, memoryMiB: 600, hugepages: false }, ignoresMemory, {
      warn: () => warnings.push(name),
    });
  const first = admit("first");
  assert.throws(() => admit("second"), {
    code: "host_refused",
    message: /600 MiB needed, 390 MiB available/,
  });
  admit("forced", true)?.[Symbol.dispose]();
  first?.[Symbol.dispose]();
  admit("second");
  assert.deepEqual(warnings, ["forced"]);
});

Deno.test("the ratio that a host has at first is recorded once, and never over a setting", async () => {
  const recorded = async (ratios: readonly number[], settings: HostSettings = {}) => {
    await using dir = await TempDir.create();
    const hostSettings = {
      change: (_host: string, edit: (now: HostSettings) => HostSettings) =>
        Promise.resolve(settings = edit(settings)),
    };
    for (const ratio of ratios) {
      const ledger = { presentRatio: () => ratio };
      await recordPresentOvercommit({
        hostUuid: "a",
        ledger,
        hostSettings,
        markPath: dir.at("mark"),
        log: silentLogger,
      });
    }
    return settings;
  };
  assert.deepEqual(await recorded([1.53, 3], { tags: ["ssd"] }), { tags: ["ssd"], memoryOvercommit: 1.7 });
  assert.deepEqual(await recorded([0.9, 3]), {});
  assert.deepEqual(await recorded([40]), { memoryOvercommit: 10 });
  assert.deepEqual(await recorded([2], { memoryReserve: 0 }), { memoryReserve: 0 });
});

Deno.test("a start that may not fit waits for those before it, even if they fail", async () => {
  const queue = new StartQueue([{ uuid: "a", memoryheadroom: 1_000 }]);
  const { promise, reject } = Promise.withResolvers<void>();
  const begun: boolean[] = [];
  const starts = [500, 500, 1].map((memory) =>
    queue.run({ host: "a", memory }, (isTight) => {
      begun.push(isTight);
      return promise;
    })
  );
  await new Promise((resolve) => setTimeout(resolve));
  assert.deepEqual(begun, [false, false]);
  reject(new Error("no disk"));
  await Promise.allSettled(starts);
  assert.deepEqual(begun, [false, false, true]);
});

Deno.test("a typed limit is valid, the default, or a clear error", async () => {
  assert.deepEqual([reserveOf("2GiB", ""), reserveOf("0", ""), reserveOf("", "")], [2_048, 0, null]);
  assert.deepEqual([overcommitOf("1.5", ""), overcommitOf("", "")], [1.5, null]);
  await fc.assert(
    fc.property(
      fc.oneof(
        fc.string({ minLength: 1 }),
        fc.integer({ min: -9, max: 150 }).map((n) => `${n / 10}`),
      ),
      (text) => {
        try {
          return overcommitOf(text, "") === Number(text) && Number(text) >= 1 && Number(text) <= 10;
        } catch (error) {
          return error instanceof VirtxError && error.message.includes("from 1 to 10");
        }
      },
    ),
    { seed: 1 },
  );
});
