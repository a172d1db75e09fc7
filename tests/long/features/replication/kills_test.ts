// SPDX-License-Identifier: GPL-2.0-or-later
/** Kills virtxd at the fault points of replication, on the side that has it. */
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

/** Each with whether the new point is published by then. */
const CYCLE_POINTS = [
  ["replication.marked", false],
  ["replication.staging", false],
  ["replication.compared", false],
  ["replica.written", false],
  ["replication.sent", false],
  ["replica.flushed", false],
  ["replica.published", true],
  ["replica.merged", true],
  ["replication.committed", true],
] as const;

const SWITCHOVER_POINTS = [
  "switchover.yielded",
  "promotion.recorded",
  "promotion.moved",
  "promotion.defined",
  "promotion.done",
  "switchover.taken",
  "demotion.seeded",
  "demotion.deleted",
];

/**
 * Only the long form kills at these. Each leaves the same durable state as a point that is always taken; see
 * "After a kill" in lib/docs/internals/replication.md.
 */
const EQUIVALENT_POINTS: ReadonlySet<string> = new Set([
  "replication.marked",
  "replication.sent",
  "replica.flushed",
  "replication.committed",
  "promotion.recorded",
  "promotion.defined",
  "demotion.seeded",
]);
const isChosen = (point: string): boolean => IS_LONG || !EQUIVALENT_POINTS.has(point);

Deno.test("a kill at any step leaves a true point in time, and one VM", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const vm = await sites.replicatedVm("web");
  await vm.must("vm replicate --keep 0");

  for (const [point, isPublished] of CYCLE_POINTS.filter(([point]) => isChosen(point))) {
    await step(point, async () => {
      await sites.sync(vm);
      await sites.sync(vm); // this one has waited for the merge
      const before = vm.content;
      await vm.write(6);
      if (point === "replication.compared") await sites.crash(vm);
      await sites.killAt(
        point.startsWith("replica.") ? 2 : 1,
        point,
        () => vm.desk.sh("virtx replica sync web"),
        () => sites.requirePoint(2, vm, isPublished ? vm.content : before),
      );
      await vm.write();
      await sites.sync(vm);
      await sites.requirePoint(2, vm, vm.content);
      const leftovers =
        `find /vms/ds/.virtxd/replica-stages -type f; virsh checkpoint-list ${vm.uuid} --name`;
      assert.equal((await vm.desk.must(leftovers)).trim(), "");
    });
  }

  for (const point of SWITCHOVER_POINTS.filter(isChosen)) {
    await step(point, async () => {
      await vm.write();
      await sites.killAt(
        point.startsWith("promotion.") ? 3 - vm.at : vm.at,
        point,
        () => vm.desk.sh("virtx vm switchover web --force --yes"),
        async () => assert.ok((await sites.running(vm)).length <= 1),
      );
      vm.at = await until("one source and one replica", async () => {
        assert.ok((await sites.running(vm)).length <= 1);
        const roles = [(await sites.replica(1, "web"))?.role, (await sites.replica(2, "web"))?.role];
        return roles.includes("replica") && roles.includes("source")
          ? roles.indexOf("source") + 1
          : undefined;
      }, 180_000);
      await vm.desk.shows(`virsh domstate ${vm.uuid}`, /running/);
      assert.deepEqual(await sites.running(vm), [vm.at]);
      assert.equal((await sites.desk(3 - vm.at).must("virsh list --all --name")).trim(), "");
      await vm.check(point);
      await vm.write();
      await sites.sync(vm);
      await sites.requirePoint(3 - vm.at, vm, vm.content);
    });
  }
});
