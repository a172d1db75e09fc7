// SPDX-License-Identifier: GPL-2.0-or-later
/** Which VM a file's replication means. The lab's tests apply such files to real clusters. */
import assert from "node:assert/strict";
import type { Site, Step } from "../../../../lib/cli/apply/kind.ts";
import { Input } from "../../../../lib/cli/core/input.ts";
import { KINDS } from "../../../../lib/features/replication/cli/apply.ts";
import { DEFAULT_SETTINGS } from "../../../../lib/features/replication/model/settings.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const OLD = numberedUuid(1);
const NEW = numberedUuid(2);
type Vm = { name: string; uuid: string };

/** Opens a kind on a cluster with these VMs, of which those in `sources` are replicated. */
function opened(kind: string, vms: Vm[], sources: Vm[], newVms = new Map<string, string>()) {
  const selections = ["gold", "iron"].map((name) => ({
    name,
    selector: { name },
    exclude: [],
    settings: DEFAULT_SETTINGS,
  }));
  const reads: string[] = [];
  const checked: string[] = [];
  const lists: Record<string, () => unknown[]> = {
    "GET /replicas": () => sources.map((vm) => ({ ...vm, ...DEFAULT_SETTINGS, role: "source", remote: "b" })),
    "GET /remotes": () => [{ name: "b", selections }],
    "GET /stack-members": () => [],
  };
  const cluster = {
    call(route: string) {
      reads.push(route);
      return Promise.resolve({ items: lists[route]?.() });
    },
    dryRun: ({ path }: { path: string }) => Promise.resolve(checked.push(path)),
  };
  const directory = { vms, hosts: [], exactVm: (name: string) => vms.find((vm) => vm.name === name) };
  const input = new Input("apply", new Map(), new Map());
  const site = { cluster, directory, input, newVms, remoteVms: [], planned: new Map() } as unknown as Site;
  const { open } = KINDS.find(({ name }) => name === kind) ?? assert.fail(kind);
  return { objects: open(site), reads, checked };
}

/** The path of the first request that a step sends. */
async function sentBy({ phases }: Step): Promise<string> {
  const stop = new Error("sent");
  let sent = "";
  const change = ({ path }: { path: string }) => {
    sent = path;
    return Promise.reject(stop);
  };
  const tracker = { track: (_title: string, run: (task: object) => unknown) => run({}) };
  const options = { cluster: { change }, tracker, context: { signal: new AbortController().signal } };
  await assert.rejects((phases.create ?? phases.change ?? assert.fail())(options as never), stop);
  return sent;
}

Deno.test("a VM does not inherit the replication of a deleted one with its name", async () => {
  const deleted = [{ name: "web", uuid: OLD }];
  const { objects, checked } = opened("replication", [{ name: "web", uuid: NEW }], deleted);
  const step = await objects.plan("web", { remote: "b" });
  await step.check?.();
  assert.deepEqual([step.action, checked], ["create", [`/vms/${NEW}/replication`]]);
  assert.deepEqual(await objects.names(), [OLD]);

  const actionFor = async (uuid: string) =>
    (await opened("replication", [], deleted, new Map([["web", uuid]])).objects.plan("web", { remote: "b" }))
      .action;
  assert.equal(await actionFor(NEW), "create");
  assert.equal(await actionFor(OLD), "none", "it returns from the trash");
});

Deno.test("a step acts on the VM that was compared, although its name has passed on", async () => {
  const sources = [{ name: "web", uuid: OLD }];
  const vms = [...sources];
  const { objects } = opened("replication", vms, sources);
  const update = await objects.plan("web", { remote: "b", keep: 7 });
  for (const list of [vms, sources]) {
    list.splice(0, 1, { name: "web", uuid: NEW }, { name: "www", uuid: OLD });
  }
  assert.equal(await sentBy(update), `/vms/${OLD}/replication`);
  assert.equal(await sentBy(await objects.planDeletion("web")), `/replicas/${OLD}`);
});

Deno.test("the remotes are read once, however many selectors are pruned", async () => {
  const { objects, reads } = opened("replication-selector", [], []);
  for (const name of ["gold", "iron"]) {
    assert.equal(await sentBy(await objects.planDeletion(name)), "/remotes/b");
  }
  assert.deepEqual(reads, ["GET /remotes"]);
});
