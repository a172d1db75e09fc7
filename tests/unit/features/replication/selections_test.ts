// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import type { Site } from "../../../../lib/features/replication/server/common/site.ts";
import type { Remotes } from "../../../../lib/features/replication/server/remotes/remotes.ts";
import { Selections } from "../../../../lib/features/replication/server/source/selections.ts";
import type { Senders } from "../../../../lib/features/replication/server/source/senders.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";

const HERE = numberedUuid(100);
const WEB = numberedUuid(1);

/** One VM that a selector matches, and whose enrolment ends with the error. */
function scene(error: VirtxError) {
  const inventory = new Inventory();
  inventory.putHost(hostEntry({ uuid: HERE }));
  inventory.putVm(vmInfo({ uuid: WEB, name: "web", host: HERE }));
  const remote = { name: "far", selections: [{ selector: { name: "web" }, exclude: [], settings: {} }] };
  const replicated = new Map();
  let enrolling: Promise<unknown> | undefined;
  const site = {
    inventory,
    hostUuid: HERE,
    log: silentLogger,
    work: { awaited: (work: Promise<unknown>) => enrolling = work },
    remotes: { cached: new Map([["far", remote]]), of: () => Promise.resolve(remote) },
    replications: { cached: replicated, find: () => Promise.resolve({}) },
    vms: {
      find() {
        throw error;
      },
    },
  } as unknown as Site;
  const selections = new Selections(site, {} as Remotes, {} as Senders);
  async function problemAt(minutes: number) {
    using _now = replaced(performance, "now", () => minutes * 60_000);
    selections.enrolNew();
    await enrolling;
    return selections.faults.get(WEB)?.reason.toString();
  }
  return { problemAt, replicated };
}

Deno.test("enrolment by selector reports a failure at once", async () => {
  const { problemAt } = scene(new VirtxError("conflict", "its disk is a raw file"));
  assert.match(await problemAt(0) ?? "", /"web" matches a selector of remote "far", but: its disk is a raw/);
});

for (const code of ["vm_busy", "no_such_vm"] as const) {
  Deno.test(`enrolment by selector reports ${code} only once it is late`, async () => {
    const { problemAt, replicated } = scene(new VirtxError(code, "other work is in the way"));
    assert.equal(await problemAt(0), undefined);
    assert.equal(await problemAt(14), undefined);
    assert.match(await problemAt(15) ?? "", /but: other work is in the way/);
    replicated.set(WEB, {});
    assert.equal(await problemAt(16), undefined);
    replicated.delete(WEB);
    assert.equal(await problemAt(17), undefined, "a later wait starts anew");
  });
}
