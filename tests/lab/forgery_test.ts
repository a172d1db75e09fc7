// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { encodeVmEvent, encodeVmInfo } from "../../lib/wire/records.ts";
import type { Stamp } from "../../lib/wire/stamp.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { must } from "../../scripts/command.ts";
import { SERF_RPC } from "../../scripts/lab/services.ts";
import { until } from "../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const ROGUE = fileURLToPath(new URL("support/rogue.ts", import.meta.url));
const VM = "00000000-0000-4000-8000-000000000077";

interface Event {
  readonly name: string;
  readonly payload: Uint8Array;
}

/** Gossips by the agent of a host, beside its daemon. */
async function gossip(cluster: LabCluster, by: number, events: readonly Event[]): Promise<void> {
  const realm = await cluster.host(by).realm();
  const program = [Deno.execPath(), "run", "--allow-all", "--no-check", "--quiet", ROGUE, SERF_RPC];
  const stdin = events.map(({ name, payload }) => `${name} ${payload.toHex()}\n`).join("");
  await must(realm.enter(["net"], program), { stdin, timeoutMs: 180_000 });
}

/** A VE record that a host never sent. */
function forged(host: string, origin: Stamp): Event {
  const payload = encodeVmEvent({ uuid: VM, host, runstate: Runstate.running, ts: 5 }, origin);
  assert.ok(payload);
  return { name: "VE", payload };
}

async function stampOf(cluster: LabCluster, n: number): Promise<Stamp> {
  const { origins } = await cluster.daemon(n).json<{ origins: (Stamp & { uuid: string })[] }>(
    "GET",
    "/cluster/vector",
  );
  const own = origins.find(({ uuid }) => uuid === cluster.uuid(n));
  assert.ok(own);
  return own;
}

/** A VM that is made on a host is known to the other. */
async function assertHeard(cluster: LabCluster, n: number, other: number, name: string): Promise<void> {
  const osdisk = disk(`/vms/ds/${name}.qcow2`, { man: 1, prov: 1, size: 8 });
  const vmdef = { ...SMALL_VMDEF, name, osdisk };
  const uuid = await cluster.daemon(n).json<string>("POST", "/vms", { vmdef, host: cluster.uuid(n) });
  await until(
    `host ${other} to list ${name}`,
    async () => await cluster.vm(other, uuid) ? true : undefined,
    60_000,
  );
  const vm = await cluster.daemon(other).json<{ uuid: string }>("GET", `/vms/${uuid}`);
  assert.equal(vm.uuid, uuid);
}

Deno.test("records that another member of Serf sends in a host's name do not mute that host", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, certified: false }); // secured hosts refuse unsigned records
  await using cluster = await LabCluster.start(lab);
  const digest = "0123456789abcdef";
  const now = Date.now();

  for (const epoch of [Number.MAX_SAFE_INTEGER, 2 ** 52, now + 20 * 365 * 86_400_000, now + 86_400_000, 1]) {
    await t.step(`a record of the epoch ${epoch}`, async () => {
      await gossip(cluster, 2, [forged(cluster.uuid(1), { epoch, seq: 1, digest })]);
      await assertHeard(cluster, 1, 2, `epoch${epoch}`);
      await assertHeard(cluster, 2, 1, `other${epoch}`);
    });
  }
  await t.step("records of its present life that it never said", async () => {
    const stamp = await stampOf(cluster, 1);
    const seqs = [Number.MAX_SAFE_INTEGER, stamp.seq + 1, stamp.seq + 50];
    await gossip(cluster, 2, seqs.map((seq) => forged(cluster.uuid(1), { ...stamp, seq, digest })));
    await assertHeard(cluster, 1, 2, "present");
  });
  await t.step("a thousand of all kinds, and garbage", async () => {
    const stamp = await stampOf(cluster, 1);
    const events = Array.from({ length: 1000 }, (_, at): Event => {
      if (at % 3 === 0) return { name: "VI", payload: crypto.getRandomValues(new Uint8Array(100)) };
      if (at % 3 === 1) return forged(cluster.uuid(1), { epoch: 2 ** 53 - 1 - at, seq: at, digest });
      return forged(cluster.uuid(1), { ...stamp, seq: stamp.seq + at, digest });
    });
    await gossip(cluster, 2, events);
    const complains = async (n: number) => {
      await until(`host ${n} to be degraded`, async () => {
        const { degraded } = await cluster.daemon(n).json<{ degraded: readonly string[] }>("GET", "/readyz");
        return degraded.join().includes("sends records that cannot be understood") || undefined;
      }, 60_000);
    };
    await Promise.all(cluster.numbers.map(complains)); // before anything else, as it is over after a minute
    await assertHeard(cluster, 1, 2, "flood");
    for (const n of cluster.numbers) {
      const { output } = cluster.daemon(n).process;
      const lines = output.split("\n").filter((line) => /cannot be understood|add up|have been/.test(line));
      assert.ok(lines.length < 20, `${lines.length} lines`);
    }
  });
  await t.step("a VM that a member claims is started where it is, and its password stays there", async () => {
    const osdisk = disk("/vms/ds/claimed.qcow2", { man: 1, prov: 1, size: 8 });
    const vmdef = { ...SMALL_VMDEF, name: "claimed", osdisk };
    const [owner, rogue] = [cluster.uuid(1), cluster.uuid(2)];
    const uuid = await cluster.daemon(1).json<string>("POST", "/vms", { vmdef, host: owner });
    const claim = { uuid, name: "claimed", host: rogue, vlanid: 0, custom: [], vcpus: 1 };
    const seed = [{ name: "ci-userdata", value: "#cloud-config\npassword: secret\n" }];
    // The daemon of that host soon corrects what is said in its name, so only the first moments count.
    for (const runstate of [Runstate.migrating, Runstate.running, Runstate.migrating, Runstate.running]) {
      const stamp = await stampOf(cluster, 2);
      const payload = encodeVmInfo(
        { ...claim, runstate, ts: Date.now() },
        { ...stamp, seq: stamp.seq + 1, digest },
      );
      assert.ok(payload);
      await gossip(cluster, 2, [{ name: "VI", payload }]);
      await cluster.daemon(1).json("POST", `/vms/${uuid}/runstate/boot`, { cloud_init: seed });
      await cluster.daemon(1).json("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 });
    }
    assert.doesNotMatch(cluster.daemon(2).process.output, /VmBoot/);
  });
  await t.step("after a restart, too", async () => {
    await cluster.startDaemon(1);
    await assertHeard(cluster, 1, 2, "restarted");
    await cluster.settled();
  });
});
