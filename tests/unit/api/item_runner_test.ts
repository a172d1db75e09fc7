// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ItemRunner } from "../../../lib/api/batches/item_runner.ts";
import { Ledger } from "../../../lib/api/batches/ledger.ts";
import { BatchRequests } from "../../../lib/api/batches/requests.ts";
import type { Batch } from "../../../lib/api/schema/batches.ts";
import type { VmEntry } from "../../../lib/cluster/inventory/inventory.ts";
import { START_ROUTE } from "../../../lib/model/batch.ts";
import { Runstate } from "../../../lib/model/enums.ts";

/** The requests that start a VM on the host "named". */
async function requestsFor(vm: Partial<VmEntry> | undefined): Promise<readonly string[]> {
  const item = { uuid: "web", route: START_ROUTE, host: "named" } as const;
  const sent: string[] = [];
  const requests = new BatchRequests(async (request) => {
    if (request.method === "GET") return Response.json({ items: [] });
    sent.push(`${request.url.split("/").pop()} ${(await request.json())?.host ?? "in place"}`);
    return new Response(null, { status: 204 });
  }, new AbortController().signal);
  const ledger = new Ledger({ items: [item] } as Batch, [], Date.now, () => Promise.resolve());
  const vmOf = () => vm && { uuid: item.uuid, custom: [], ...vm } as VmEntry;
  await new ItemRunner({ id: "batch", ledger, requests, vmOf })
    .whenReady(0, item, async (carryOut) => void await carryOut());
  return sent;
}

Deno.test("a batch starts a VM on the named host, even if its state is unknown here", async () => {
  assert.deepEqual(await requestsFor(undefined), ["migrate named"]);
  for (const runstate of [Runstate.poweroff, Runstate.none]) {
    assert.deepEqual(await requestsFor({ host: "other", runstate }), ["migrate named"]);
    assert.deepEqual(await requestsFor({ host: "named", runstate }), ["boot in place"]);
  }
});
