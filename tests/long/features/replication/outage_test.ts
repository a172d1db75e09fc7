// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { partition } from "../../../../scripts/lab/faults/packets.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

Deno.test("a switchover gives its guest back, however long the remote is away", async (t) => {
  await using sites = await TwoSites.up();
  const step = dependentSteps(t);
  const a = sites.desk(1);
  const b = sites.desk(2);
  const vm = await sites.replicatedVm("web");
  await b.must("virtx remote update a --accept-memory yes");
  const cutLink = () => partition([a.host], [b.host]);
  const problems = "virtx problem list || true";
  /** The BIOS keeps the last keys in a buffer, which a boot clears. */
  const keysInMemory = `virsh qemu-monitor-command ${vm.uuid} --hmp 'xp /16hx 0x41e'`;
  const requireNoProblem = () =>
    a.shows("virtx problem list -o json | grep -c guest_interrupted || true", /^0/);

  await step(
    "a suspended guest resumes after a cut link has outlasted the operation and virtxd",
    async () => {
      await a.shows(`virsh send-key ${vm.uuid} KEY_Q; ${keysInMemory}`, /0x1071/);
      let id = "";
      const { acting } = await sites.haltAt(1, "workflow.change", async () => {
        id = (await a.sh("virtx vm switchover web --suspend --yes --no-wait -q")).stdout.trim();
      });
      {
        await using _cut = await cutLink();
        sites.hosts.daemon(1).process.kill("SIGCONT");
        await acting;
        const operation = () => sites.hosts.daemon(1).json<{ state: string }>("GET", `/operations/${id}`);
        await until(
          "the operation to fail",
          async () => (await operation()).state === "failed" || undefined,
          400_000,
          2_000,
        );
        assert.match(JSON.stringify(await operation()), /virtxd keeps trying to resume its guest/);
        assert.match(await a.must(problems), /VM "web" is still suspended after a switchover/);
        assert.match(await a.must("virtx replica list || true"), /failing.*still suspended/);
        await (await sites.withoutDaemon(1))[Symbol.asyncDispose]();
        await a.shows(problems, /still suspended/);
        assert.deepEqual(await sites.running(vm), []);
      }
      await a.shows(`virsh domstate ${vm.uuid}`, /running/);
      assert.match(await a.must(keysInMemory), /0x1071/);
      await requireNoProblem();
      await sites.sync(vm);
      assert.match(await a.must("virtx replica list"), /\bok\b/);
    },
  );

  await step("a stopped guest stays off if a user stops the VM during the outage", async () => {
    {
      await using outage = new AsyncDisposableStack();
      const move = () => a.sh("virtx vm switchover web --force --yes --no-wait");
      await sites.killAt(1, "switchover.yielded", move, async () => void outage.use(await cutLink()));
      await a.shows(problems, /VM "web" is still off/);
      await a.must("virtx vm stop web");
      await requireNoProblem();
    }
    await sites.until(1, "web", ({ role }) => role === "source");
    await sites.sync(vm);
    assert.deepEqual(await sites.running(vm), []);
    await vm.must("vm start");
  });
});
