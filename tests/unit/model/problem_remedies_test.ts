// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { trashInPool } from "../../../lib/client/pool_trash.ts";
import type { TrashedVm } from "../../../lib/model/api.gen.ts";
import { mention, msg } from "../../../lib/model/message.ts";
import { PROBLEM_CODES, type ProblemCode } from "../../../lib/model/problem_codes.ts";
import {
  naming,
  remedyForUnreachable,
  remedyInCluster,
} from "../../../lib/model/remedies/problem_remedies.ts";
import { suggestionsIn } from "../../../lib/model/remedies/suggestions.ts";
import { fullPoolRemedy } from "../../../lib/model/storage/full_pool.ts";

const UUID = "6b1d3a52-0c1e-4f6a-9a55-0d6f6f0a7c11";
const SSD = { path: "/vms/ds/ssd" };
const FULL = { capacity: 100_000, free: 10 };

/** These take at least two hosts to arise. */
const ONLY_IN_CLUSTERS: readonly ProblemCode[] = [
  "ca_single_holder",
  "clock_skew",
  "ha_no_capacity",
  "peer_data_invalid",
  "replication_unguarded",
  "snapshot_job_incomplete",
  "storage_mismatch",
];

Deno.test("no remedy on a single server speaks of other hosts", () => {
  const otherHosts =
    /\bhosts\b|\b(add a|another|larger|other|a) host\b|holder|\bmigrate\b|\bmove (or|the VM|VMs|load)/i;
  const wrong = (Object.keys(PROBLEM_CODES) as ProblemCode[]).filter((code) =>
    !ONLY_IN_CLUSTERS.includes(code) &&
    otherHosts.test(remedyInCluster(code, PROBLEM_CODES[code][2], false).text)
  );
  assert.deepEqual(wrong, []);
});

Deno.test("busy CPUs suggest a migration only in a cluster, and only if a guest takes them", () => {
  const ofGuest = msg`Limit VM "${mention.vm("web", UUID)}"`;
  assert.match(remedyInCluster("host_cpu_busy", ofGuest, true).text, /migrate VMs to other hosts$/);
  assert.equal(remedyInCluster("host_cpu_busy", ofGuest, false), ofGuest);
  assert.equal(remedyInCluster("host_cpu_busy", msg`Find the process`, true).text, "Find the process");
});

Deno.test("only a host that may be gone is offered for removal", () => {
  assert.equal(remedyForUnreachable({ down: true }), undefined);
  for (const host of [{}, { down: true, isMachineUp: true }, { down: true, isInMaintenance: true }]) {
    assert.deepEqual(remedyForUnreachable(host)?.commands, []);
  }
});

Deno.test("a remedy names its subject in each command, and declares it for the privacy filter", () => {
  const web = { kind: "vm", name: "web", uuid: UUID };
  const remedy = naming(web, PROBLEM_CODES.vm_crashed[2]);
  assert.equal(remedy.text, "Run virtx vm start web, or keep it off with virtx vm stop web");
  assert.deepEqual(remedy.subjects, [web]);
  const replica = naming({ kind: "object", name: "replicas/db" }, msg`Run [virtx replica promote]`);
  assert.equal(replica.text, "Run virtx replica promote db");
});

Deno.test("a named remedy has the same actions on the same VM, whatever that is called", async () => {
  const remedies = fc.constantFrom(...Object.values(PROBLEM_CODES).map(([, , remedy]) => remedy));
  await fc.assert(
    fc.property(remedies, fc.string({ minLength: 1 }), (remedy, name) => {
      const vm = { kind: "vm", name, uuid: UUID };
      const actionsOf = (message: typeof remedy) =>
        suggestionsIn(message, vm).map(({ action, command, uuid }) => [action, command, uuid]);
      assert.deepEqual(actionsOf(naming(vm, remedy)), actionsOf(remedy));
    }),
    { seed: 1, numRuns: 1_000 },
  );
});

Deno.test("a full pool offers its own trash only for what that frees, and first only if it is enough", () => {
  const actionsFor = (trashedMiB: number) =>
    suggestionsIn(fullPoolRemedy(SSD, FULL, trashedMiB)).map(({ command }) => command);
  const contents = "virtx storage files /vms/ds/ssd";
  const emptying = "virtx trash empty --pool /vms/ds/ssd";
  assert.deepEqual(actionsFor(0), [contents]);
  assert.deepEqual(actionsFor(5), [contents, emptying]);
  assert.deepEqual(actionsFor(2_048), [emptying, contents]);
  assert.match(fullPoolRemedy(SSD, FULL, 2_048).text, / to free 2 GiB, /);
  const local = { ...SSD, host: { name: "virt2", uuid: UUID } };
  assert.match(
    fullPoolRemedy(local, FULL, 2_048).text,
    /--pool \/vms\/ds\/ssd --host virt2 .* --host virt2 /,
  );
});

Deno.test("trashInPool takes the entries with disks in a pool", () => {
  const entry = (name: string, sizes: Record<string, number>, busy = false) =>
    ({
      name,
      busy,
      pools: Object.entries(sizes).map(([pool, size]) => ({ pool, size })),
    }) as unknown as TrashedVm;
  const all = [
    entry("elsewhere", { "/vms": 9 }),
    entry("here", { [SSD.path]: 3 }),
    entry("both", { [SSD.path]: 4, "/vms": 20 }),
    entry("being restored", { [SSD.path]: 50 }, true),
  ];
  assert.deepEqual(trashInPool(all, SSD.path), {
    entries: all.slice(1, 3),
    sizeMiB: 7,
    otherPools: ["/vms"],
  });
});
