// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostIds } from "../../../lib/lease/host_ids.ts";
import { until } from "../../../scripts/lab/until.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { localTree } from "../../support/local_tree.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { hostEntry, numberedUuid } from "../../support/vm_info.ts";

Deno.test("a host tells the lockid that another one has claimed since they met", async () => {
  await using shared = await SharedStorage.create();
  const [here, there] = [numberedUuid(1), numberedUuid(2)];
  const { inventory, call } = apiFixture({ hostUuid: here, leases: shared.storage().leases });
  const ids = new HostIds(localTree(shared.root, shared.libc));
  inventory.putHost({ ...hostEntry({ uuid: here }), lockid: await ids.claim(here) });
  inventory.putHost(hostEntry({ uuid: there }));
  const told = async () => (await (await call("GET", `/hosts/${there}`)).json()).lockid;
  assert.equal(await told(), 0);
  await ids.claim(there);
  assert.equal(await until("the id", async () => await told() || undefined, 60_000), 2);
});
