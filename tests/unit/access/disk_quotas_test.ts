// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { countsSnapshots, withSnapshotQuotas } from "../../../lib/access/disk_quotas.ts";
import type { AccessList } from "../../../lib/access/signed_list.ts";

const SETTINGS = {
  issuer: "",
  keys: "",
  client: "",
  claim: "",
  roles: { viewer: [], operator: [], admin: [] },
};

/** The list with groups that have these disk quotas. */
function withGroups(list: AccessList, quotas: Record<string, number>): AccessList {
  const groups = Object.entries(quotas)
    .map(([name, disk]) => ({ name, role: "operator" as const, scope: { name: "*", limits: { disk } } }));
  return { ...list, oidc: { ...SETTINGS, groups } };
}

Deno.test("a group's disk quota from 0.3 counts snapshots once it is resized, and a new one at once", () => {
  let list = withGroups({ number: 1, tokens: [], revoked: [] }, { blue: 10 });
  const countingAfter = (quotas: Record<string, number>) => {
    list = withSnapshotQuotas(list, withGroups(list, quotas));
    return ["blue", "red"].filter((group) => countsSnapshots(list, { name: "ada#1", group }));
  };
  assert.deepEqual(countingAfter({ blue: 10, red: 10 }), ["red"]);
  assert.deepEqual(countingAfter({ blue: 20, red: 10 }), ["blue", "red"]);
  assert.deepEqual(countingAfter({ blue: 20 }), ["blue"]);
  assert.ok(!countsSnapshots(list, { name: "blue" }));
});
