// SPDX-License-Identifier: GPL-2.0-or-later
/** What `apply` makes of lists that it cannot read. */
import assert from "node:assert/strict";
import { checkState } from "../../../../lib/features/networks/cli/apply_checks.ts";
import { VirtxError } from "../../../../lib/model/error.ts";

const PRUNE = { kind: "firewall", name: "old", action: "delete" };
const rules = (remote: string) => ({ rules: [{ remote }] });
const create = (remote: string) => ({
  kind: "firewall",
  name: "new",
  action: "create",
  wanted: rules(remote),
});

/** The reasons for refusing a step. Each route answers with its items, or fails; the others have none. */
async function refusals(step: object, answers: Record<string, object[] | VirtxError> = {}) {
  const call = (route: string) => {
    const answer = answers[route] ?? [];
    return answer instanceof VirtxError ? Promise.reject(answer) : Promise.resolve({ items: answer });
  };
  const site = { cluster: { call }, planned: new Map() };
  const reasons: string[] = [];
  await checkState([{ ...step, after: [] }] as never, new Set(), site as never, (_step, _field, reason) => {
    reasons.push(reason);
  });
  return reasons;
}

Deno.test("nothing is pruned unless all that might need it can be listed", async () => {
  assert.deepEqual(await refusals(PRUNE), []);
  assert.deepEqual(await refusals(PRUNE, { "GET /firewalls": [{ name: "web", ...rules("group:old") }] }), [
    "firewall/web needs it, but it would not exist",
  ]);
  const lists = ["/firewalls/{name}/vms", "/networks", "/firewalls", "/address-sets", "/port-forwards"];
  for (const kind of ["denied", "storage", "timeout"] as const) {
    const error = new VirtxError(kind, "no list");
    for (const path of lists) await assert.rejects(refusals(PRUNE, { [`GET ${path}`]: error }), error, path);
    const network = { ...PRUNE, kind: "network" };
    await assert.rejects(refusals(network, { "GET /networks/{name}/vms": error }), error);
  }
  // openSUSE/virtx lacks these routes, and so has no such objects. Any server with a group can list its VMs.
  for (const kind of ["not_found", "unimplemented"] as const) {
    const error = new VirtxError(kind, "no such route");
    for (const path of lists.slice(1)) {
      assert.deepEqual(await refusals(PRUNE, { [`GET ${path}`]: error }), []);
    }
    await assert.rejects(refusals(PRUNE, { "GET /firewalls/{name}/vms": error }), error);
  }
});

Deno.test("a new object may name one that the user may not list", async () => {
  const step = create("set:office");
  assert.deepEqual(await refusals(step), ["needs address-set/office, which would not exist"]);
  const denied = { "GET /address-sets": new VirtxError("denied", "your scope is private") };
  assert.deepEqual(await refusals(step, denied), []);
  assert.deepEqual(await refusals(create("group:db"), denied), ["needs firewall/db, which would not exist"]);
  const failure = new VirtxError("storage", "Input/output error");
  await assert.rejects(refusals(step, { "GET /address-sets": failure }), failure);
});
