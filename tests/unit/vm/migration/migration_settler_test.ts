// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { MigrationType } from "../../../../lib/model/enums.ts";
import { beginCopies } from "../../../../lib/vm/migration/disk_copies.ts";
import { MigrationRun, MigrationRuns } from "../../../../lib/vm/migration/migration_run.ts";
import {
  MigrationSettler,
  type MigrationSettlerOptions,
} from "../../../../lib/vm/migration/migration_settler.ts";
import type { Logger } from "../../../../lib/diagnostics/log.ts";
import { LagReport } from "../../../../lib/vm/mirrors/lag_report.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const [VM, TARGET] = [numberedUuid(1), numberedUuid(2000)];
const PATH = "/vms/ds/local.raw";

/** Takes any call, and does nothing. */
const IDLE = new Proxy({}, { get: () => () => Promise.resolve() });

for (const isAbandoned of [false, true]) {
  const title = isAbandoned
    ? "the local disks of a VM stay if its target has died before the guest ran there"
    : "the local disks that a guest has left go to the trash";
  Deno.test(title, async () => {
    await using host = await VmHost.start();
    const { storage, shared } = host;
    await Deno.writeTextFile(shared.at(PATH), "data");
    const disk = { path: PATH, target: "vda", bytes: 4, thick: false, neededMiB: 1 };
    const run = new MigrationRun({
      vm: VM,
      source: numberedUuid(1000),
      target: TARGET,
      running: true,
      held: true,
      startedAt: 0,
      options: {
        host: TARGET,
        migration_type: MigrationType.live,
        deadline: 0,
        convergence: [],
        bandwidth: 0,
        connections: 0,
      },
      copies: await beginCopies(
        {
          arriving: IDLE as typeof storage.arriving,
          trash: storage.trash,
          disks: storage.disks,
        },
        VM,
        [disk],
      ),
    }, new LagReport({ log: IDLE as Logger }, VM));
    run.isAbandoned = isAbandoned;
    const own = { storage, vms: { nameOf: () => "web1" }, clock: Date.now, fault: undefined };
    const options = new Proxy(own, { get: (_, part) => part in own ? Reflect.get(own, part) : IDLE });
    const settler = new MigrationSettler(options as unknown as MigrationSettlerOptions, new MigrationRuns());
    await settler.step(run, { kind: "moved" });
    assert.equal(await storage.disks.mark(PATH) !== undefined, isAbandoned);
  });
}
