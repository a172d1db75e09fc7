// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Admission } from "../../../../lib/api/pipeline/quota_claims.ts";
import { CLAIM_LISTS } from "../../../../lib/features/teams/schema/claims.ts";
import {
  SharedClaims,
  type SharedClaimsOptions,
} from "../../../../lib/features/teams/server/shared_claims.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { vcpus } from "../../../../lib/model/vm.ts";
import { ClusterObjects } from "../../../../lib/registry/cluster_objects.ts";
import { recordingLogger } from "../../../support/api_fixture.ts";
import { localTree } from "../../../support/local_tree.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const FULL = /the quota is used up/;

/** Hosts on one storage, which hear of no VM. A VM's name is also its UUID and its operation. */
async function site(limit: number) {
  const dir = await TempDir.create();
  const time = { now: 1_000_000 };
  const operations = new Map<string, object>();
  const existing = new Set<string>();
  const finish = (name: string, state = "completed") => {
    operations.set(name, { state, vm: name, host: "h", ended: time.now });
    if (state === "completed") existing.add(name);
  };
  const host = () => {
    const heard = new Set<string>();
    const entry = (name: string) => ({
      name,
      vcpus: vcpus(SMALL_VMDEF.cpudef),
      memory: SMALL_VMDEF.memory.total,
    });
    const claims = new SharedClaims({
      lists: new ClusterObjects(CLAIM_LISTS, { tree: localTree(dir.path) }),
      inventory: {
        vm: (name: string) => heard.has(name) ? entry(name) : undefined,
        vms: () => [...heard].map(entry),
      },
      endpoints: { onStorage: (_what: unknown, task: () => unknown) => task() },
      operationOf: (id: string) => Promise.resolve(operations.get(id)),
      definitionOf: ({ uuid: name }: { uuid: string }) =>
        existing.has(name)
          ? Promise.resolve({ ...SMALL_VMDEF, name })
          : Promise.reject(new VirtxError("not_found", "gone")),
      clock: () => time.now,
      log: recordingLogger([]),
    } as unknown as SharedClaimsOptions);
    const create = (name: string, status = 201, readsOnly = false, work: () => unknown = () => {}) => {
      const admit: Admission = (others) => {
        const names = new Set([...heard, ...others.map((claim) => Object(claim).name)]);
        if (names.size >= limit) return Promise.reject(new Error("the quota is used up"));
        const answer = async () => {
          await work();
          if (status === 202) operations.set(name, { state: "running" });
          else if (!readsOnly) finish(name, status === 201 ? "completed" : "failed");
          return new Response(null, { status, headers: { "x-virtx-operation": name } });
        };
        const after = { vms: 1, vcpus: 1, memory: 1, disk: 1 };
        return Promise.resolve({ claim: { kind: "vm", uuid: name, isNew: true, name, after }, answer });
      };
      return claims.answer("blue", { readsOnly, tracked: undefined }, admit);
    };
    return { heard, create };
  };
  return { time, existing, finish, host, [Symbol.asyncDispose]: () => dir[Symbol.asyncDispose]() };
}

Deno.test("a team's quota admits exactly its limit when six hosts ask at once, and hear of nothing", async () => {
  await using team = await site(5);
  const hosts = Array.from({ length: 6 }, team.host);
  const outcomes = await Promise.allSettled(
    hosts.flatMap((host, at) => [host.create(`a${at}`), host.create(`b${at}`)]),
  );
  assert.equal(team.existing.size, 5);
  for (const outcome of outcomes) {
    if (outcome.status === "rejected") assert.match(outcome.reason.message, FULL);
  }
});

Deno.test("a claim holds as long as its change runs in the background, and ends with its failure", async () => {
  await using team = await site(1);
  await team.host().create("slow", 202);
  team.time.now += 3_600_000;
  const other = team.host();
  await assert.rejects(other.create("second"), FULL);
  team.finish("slow", "failed");
  await other.create("second");
});

Deno.test("a dry run, a refusal and a deleted VM leave the room free", async () => {
  await using team = await site(1);
  const [one, two] = [team.host(), team.host()];
  await one.create("tried", 204, true);
  await one.create("refused", 422);
  await two.create("brief");
  await assert.rejects(one.create("tried", 204, true), FULL);
  team.existing.delete("brief");
  await one.create("next");
});

Deno.test("the claim of a host that has died lapses after a minute", async () => {
  await using team = await site(1);
  const stuck = Promise.withResolvers<void>();
  const begun = Promise.withResolvers<void>();
  const dead = team.host().create("lost", 422, false, () => (begun.resolve(), stuck.promise));
  await begun.promise;
  const other = team.host();
  await assert.rejects(other.create("next"), FULL);
  team.time.now += 61_000;
  await other.create("next");
  stuck.resolve();
  await dead;
});
