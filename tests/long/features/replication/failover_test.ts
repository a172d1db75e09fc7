// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { kill } from "../../../../scripts/lab/faults/processes.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const ENABLE_HA = "virtx ha enable web --accept-no-watchdog";

Deno.test("HA restarts a replicated VM, but never without the word of its remote", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(3, { sanlock: true });
  const { hosts } = sites;
  const [a, b] = [sites.desk(1), sites.desk(2)];
  await untilJoined(hosts);
  await a.shows("virtx host list --state active -o name", /virt3/);
  const vm = await sites.replicatedVm("web");
  const untilRestarted = async () => {
    const { host } = await untilShown(hosts, 3, vm.uuid, { state: "running" });
    vm.at = host === hosts.uuid(1) ? 1 : 3;
    await vm.desk.shows(`virsh domstate ${vm.uuid}`, /running/);
  };
  const untilRefused = (why: RegExp) => a.shows("virtx operation list -o json", why);
  await a.shows(ENABLE_HA, /web/);
  await untilRestarted();

  await step("after a failover, the next cycle has all that was written before it", async () => {
    await vm.write();
    {
      await using _down = await sites.withoutDaemon(1);
      // Like a host that shuts down: sanlock ends the guest, and releases the host's place at once.
      const [, place = ""] = /^s (\S+)/m.exec(await a.must("sanlock client gets")) ?? [];
      await a.host.exec(["sanlock", "client", "rem_lockspace", "-s", place], { timeoutMs: HA_PATIENCE_MS });
      await untilShown(hosts, 3, vm.uuid, { state: "running", host: hosts.uuid(3) });
      vm.at = 3;
      await vm.write();
      await sites.sync(vm);
      await sites.requirePoint(2, vm, vm.content);
    }
    // The host that is back may still have its definition, but does not speak for the VM.
    await sites.refuses(2, "virtx replica promote web --yes", /Cannot promote/);
    await sites.until(3, "web", ({ role }) => role === "source");
    assert.deepEqual(await sites.running(vm), [3]);
  });

  await step(
    "a crashed guest stays off while the remote is silent, and is restarted afterwards",
    async () => {
      {
        await using _down = await sites.withoutDaemon(2);
        await kill(vm.desk.host, { guest: vm.uuid }, "SIGKILL");
        await untilRefused(/its replica may have been promoted/);
        assert.deepEqual(await sites.running(vm), []);
        await a.shows("virtx ha status -o json", /may have been promoted/);
      }
      await untilRestarted();
    },
  );

  await step("HA lets go of a VM that is switched over", async () => {
    await vm.write();
    await vm.must("vm switchover --force --yes");
    vm.at = 2;
    await vm.check("after the switchover");
    await a.shows(`virtx ha status -o json | grep -c ${vm.uuid}`, /^0/);
    assert.deepEqual(await sites.running(vm), [2]);
    await sites.until(2, "web", ({ synced }) => synced > 0);
    await vm.must("vm switchover --force --yes");
    vm.at = 1;
    await sites.until(1, "web", ({ synced }) => synced > 0);
    await untilJoined(hosts);
    await a.shows(ENABLE_HA, /web/);
    await untilRestarted();
  });

  await step("a site that returns after a promotion does not restart the VM, and fails back", async () => {
    {
      await using _first = await sites.withoutDaemon(1);
      await using _second = await sites.withoutDaemon(3);
      await kill(vm.desk.host, { guest: vm.uuid }, "SIGKILL");
      await b.must("virtx replica promote web --confirm-down --yes");
    }
    await untilRefused(/its replica was promoted/);
    assert.deepEqual(await sites.running(vm), [2]);
    await a.must("virtx replica failback web --yes");
    await a.shows(`virtx ha status -o json | grep -c ${vm.uuid}`, /^0/);
    vm.at = 2;
    await sites.sync(vm);
    await sites.requirePoint(1, vm, vm.content);
    assert.deepEqual(await sites.running(vm), [2]);
  });
});
