// SPDX-License-Identifier: GPL-2.0-or-later
/** The seams between the decision core and the rest of the daemon, which the simulator only models. */
import assert from "node:assert/strict";
import { silentLogger } from "../../../../../lib/diagnostics/log.ts";
import { DomainState } from "../../../../../lib/libvirt/bindings/constants.ts";
import { MigrationType, Runstate } from "../../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { messageAt, msg } from "../../../../../lib/model/message.ts";
import { suggestionsIn } from "../../../../../lib/model/remedies/suggestions.ts";
import { COLD_MIGRATION } from "../../../../../lib/model/vm.ts";
import { MigrationRecords } from "../../../../../lib/registry/migration_record.ts";
import { HaHost, OTHER } from "../../../../support/ha/ha_host.ts";
import { eventually } from "../../../../support/monitored_host.ts";
import { hostEntry, numberedUuid } from "../../../../support/vm_info.ts";

/** More steps than any wait of these tests needs. */
const LONG = 8;

/** A VM that is defined here and off, and that the other host has lost by its record. */
async function lostVm(ha: HaHost, name?: string): Promise<string> {
  const vm = await ha.protectedVm(name);
  await ha.destroy(vm);
  await ha.amend(vm, { host: OTHER });
  ha.otherLease = "dead";
  return vm;
}

/** Makes the shared storage say that the other host has taken a VM over. */
async function takenOver(ha: HaHost, vm: string): Promise<void> {
  const { registry, vmRecords, host: { hypervisor } } = ha.host;
  await ha.amend(vm, { host: OTHER, formerHosts: [ha.self] });
  await vmRecords.update(vm, () => Promise.resolve({ value: { vm, host: OTHER } }));
  await registry.of(OTHER).write(vm, await hypervisor.definition(vm));
}

function migration(vm: string, source: string, target: string) {
  const options = { ...COLD_MIGRATION, host: target, migration_type: MigrationType.live };
  return { vm, source, target, running: true, held: false, startedAt: Date.now() + 60_000, options };
}

/** Makes this host find a live migration to the other one, which does not answer. */
async function migrates(ha: HaHost, vm: string): Promise<void> {
  ha.peers.there = undefined;
  await ha.host.migrations.write(migration(vm, ha.self, OTHER));
  await ha.host.vms.recover();
}

Deno.test("a host does not take over a VM that needs what it lacks", async () => {
  await using ha = await HaHost.start();
  const vm = await lostVm(ha);
  const { vms, registry, host: { hypervisor } } = ha.host;
  const { def } = await vms.get(vm);
  await vms.update(vm, { vmdef: { ...def, mappings: ["gpu"] }, deletestorage: false });
  await registry.of(OTHER).write(vm, await hypervisor.definition(vm));
  await ha.steps(LONG);
  assert.match(ha.shown(vm)?.why ?? "", /needs the mapping "gpu"/);
  assert.deepEqual([await ha.runstate(vm), (await ha.record(vm))?.host], [Runstate.poweroff, OTHER]);
});

Deno.test("the reason why a restart has failed keeps its remedy", async () => {
  await using ha = await HaHost.start();
  const vm = await lostVm(ha);
  const refusal = new VirtxError("conflict", msg`its disk is locked; see [virtx storage list]`);
  ha.host.host.hypervisor.start = () => Promise.reject(refusal);
  for (let step = 0; step < LONG && !ha.shown(vm)?.why.includes("is locked"); step++) await ha.steps(1);
  const why = messageAt(ha.shown(vm) ?? {}, "why");
  assert.deepEqual(suggestionsIn(why).map(({ action }) => action), ["storage list"], why.text);
});

Deno.test("a VM is not brought back after virsh destroy and virsh undefine", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await ha.destroy(vm);
  await ha.host.host.hypervisor.undefine(vm, { keepVariables: true });
  assert.equal(await ha.runstate(vm), undefined);
  await ha.steps(LONG);
  assert.deepEqual([await ha.runstate(vm), (await ha.record(vm))?.desired], [undefined, "stopped"]);
});

Deno.test("a VM that was stopped and at once moved is not started on its new host", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await ha.destroy(vm);
  await ha.host.host.hypervisor.undefine(vm, { keepVariables: true });
  await ha.host.vmRecords.update(vm, () => Promise.resolve({ value: { vm, host: OTHER } }));
  assert.equal(await ha.runstate(vm), undefined);
  await ha.steps(LONG);
  assert.equal((await ha.record(vm))?.desired, "stopped");
});

for (const point of ["boot.leases_made", "in libvirt"]) {
  Deno.test(`a kill during a restart leaves the VM off: ${point}`, async () => {
    const meddler: { act?: () => Promise<void> } = {};
    const at = async (reached: string) => reached === point ? await meddler.act?.() : undefined;
    await using ha = await HaHost.start(at);
    const vm = await lostVm(ha);
    const { vms, host: { hypervisor } } = ha.host;
    const start = hypervisor.start.bind(hypervisor);
    let starts = 0, kills = 0;
    hypervisor.start = (uuid) => at("in libvirt").then(() => starts++).then(() => start(uuid));
    meddler.act = () => vms.shutdown(vm, { force: 2 }).then(() => void kills++);
    await ha.steps(LONG);
    assert.deepEqual([kills, starts], [1, point === "in libvirt" ? 1 : 0]);
    assert.deepEqual([await ha.runstate(vm), ha.shown(vm)?.state], [Runstate.poweroff, "stopped"]);
  });
}

Deno.test("damaged files of one VM and of a host do not keep other VMs from being restarted", async () => {
  await using ha = await HaHost.start();
  const [damaged, sound] = [await lostVm(ha, "damaged"), await lostVm(ha, "sound")];
  const { root } = ha.host.shared;
  await Deno.mkdir(`${root}/.virtxd/host-settings/${OTHER}`, { recursive: true });
  await Deno.writeTextFile(`${root}/.virtxd/host-settings/${OTHER}/1.json`, "{");
  await Deno.mkdir(`${root}/xml/${OTHER}/.migrations/${damaged}.json`, { recursive: true });
  await ha.untilRuns(sound);
  assert.equal(ha.shown(damaged)?.state, "blocked");
  assert.match(ha.shown(damaged)?.why ?? "", new RegExp(`${damaged}.json`));
  await Deno.remove(`${root}/xml/${OTHER}/.migrations/${damaged}.json`);
  await ha.untilRuns(damaged);
});

Deno.test("a VM that was deleted more than a week ago does not come back with its former host", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await ha.destroy(vm);
  await ha.amend(vm, { host: OTHER, formerHosts: [ha.self], isDisabled: true, desired: "stopped" });
  const { registry, vmRecords, shared } = ha.host;
  await vmRecords.update(vm, () => Promise.resolve({ value: undefined }));
  const old = new Date(Date.now() - 8 * 86_400_000);
  await Deno.utime(
    `${shared.root}/.virtxd/vms/${vm}/${(await vmRecords.read(vm))?.generation}.json`,
    old,
    old,
  );
  await vmRecords.sweep();
  assert.equal(await vmRecords.read(vm), undefined);
  await registry.remove(vm);
  await ha.steps(2);
  assert.deepEqual([await ha.runstate(vm), await ha.record(vm)], [undefined, undefined]);
});

Deno.test("the record of a VM that the prototype has deleted does not stay blocked for ever", async () => {
  await using ha = await HaHost.start();
  const vm = await lostVm(ha);
  const record = await ha.record(vm);
  await ha.host.vms.delete(vm, { deletestorage: false });
  await ha.records.put(vm, () => record);
  await ha.steps(LONG);
  assert.deepEqual([await ha.record(vm), ha.shown(vm)], [undefined, undefined]);
});

Deno.test("a paused guest that has migrated back at once is not taken for an outdated one", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await ha.host.vms.pause(vm);
  await ha.amend(vm, { host: OTHER, formerHosts: [ha.self] });
  await ha.steps(3);
  assert.deepEqual([await ha.runstate(vm), (await ha.record(vm))?.host], [Runstate.paused, ha.self]);
});

for (const isArriving of [false, true]) {
  Deno.test(`a former host ${isArriving ? "keeps a definition that is arriving" : "drops its definition"}`, async () => {
    await using ha = await HaHost.start();
    const vm = await ha.protectedVm();
    await ha.destroy(vm);
    await takenOver(ha, vm);
    await ha.amend(vm, { desired: "stopped", phase: "released" });
    const theirs = new MigrationRecords({ tree: ha.host.shared.tree, hostUuid: OTHER, log: silentLogger });
    if (isArriving) await theirs.write(migration(vm, OTHER, ha.self));
    await ha.steps(2);
    assert.equal(await ha.runstate(vm), isArriving ? Runstate.poweroff : undefined);
  });
}

/** A VM that this host has lost, and that the other host has taken but not yet registered. */
async function inTakeover(ha: HaHost): Promise<string> {
  const vm = await ha.protectedVm();
  await ha.destroy(vm);
  await ha.amend(vm, { host: OTHER, phase: "starting", formerHosts: [ha.self] });
  await ha.host.vmRecords.update(vm, () => Promise.resolve({ value: { vm, host: OTHER } }));
  return vm;
}

// A host that has just joined the lockspace has not seen any other host renew its lease.
for (const lease of ["live", "unknown", "failing"] as const) {
  Deno.test(`a former host drops its definition after a takeover by a host whose lease is ${lease}`, async () => {
    await using ha = await HaHost.start();
    const vm = await inTakeover(ha);
    ha.otherLease = lease;
    await ha.steps(2);
    assert.deepEqual(
      [await ha.runstate(vm), (await ha.record(vm))?.formerHosts],
      [Runstate.poweroff, [
        ha.self,
      ]],
    );
    await ha.host.registry.of(OTHER).write(vm, await ha.host.host.hypervisor.definition(vm));
    await ha.steps(2);
    assert.deepEqual([await ha.runstate(vm), (await ha.record(vm))?.formerHosts], [undefined, []]);
  });
}

const ENDS_OF_A_TAKEOVER = {
  "dies": { otherLease: "dead" },
  "is fenced": { otherLease: "failing", isOtherFenced: true },
  "reboots": { otherGeneration: 2 },
};

for (const [end, state] of Object.entries(ENDS_OF_A_TAKEOVER)) {
  Deno.test(`a former host keeps the only definition if the new host ${end} during its takeover`, async () => {
    await using ha = await HaHost.start();
    const vm = await inTakeover(ha);
    Object.assign(ha, state);
    await ha.untilRuns(vm);
  });
}

Deno.test("a VM is restarted if the target of its migration dies after the guest has left", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await ha.destroy(vm);
  await migrates(ha, vm);
  await eventually("the migration to stall", () => ha.host.vms.restarts.stalledTarget(vm) === OTHER);
  ha.otherLease = "failing";
  await ha.steps(LONG);
  assert.equal(ha.host.vms.restarts.stalledTarget(vm), OTHER, "it is given up without proof");
  ha.otherLease = "dead";
  await eventually("the migration to end", async () => {
    if (ha.host.vms.restarts.stalledTarget(vm) !== undefined) await ha.steps(1);
    return !ha.host.vms.migrations.departures().has(vm);
  });
  await ha.untilRuns(vm);
  assert.deepEqual((await ha.record(vm))?.formerHosts, [OTHER]);
  assert.deepEqual(await ha.host.migrations.list(), []);
});

Deno.test("a migration that has failed does not count as one, although its target does not answer", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await migrates(ha, vm);
  await eventually("the migration to fail", () => !ha.host.vms.migrations.departures().has(vm));
  const { restarts } = ha.host.vms;
  assert.equal((await ha.host.migrations.list()).length, 1);
  assert.equal(await restarts.migrationTarget(vm, ha.self), undefined);
});

/** Makes libvirt tell this state and reason of a guest until that is ended. */
function seems(ha: HaHost, state: number, reason: number): void {
  const { hypervisor, monitor } = ha.host.host;
  const [told, destroy] = [hypervisor.state.bind(hypervisor), hypervisor.destroy.bind(hypervisor)];
  hypervisor.state = async (vm) => ({ ...await told(vm), state, reason });
  hypervisor.destroy = async (vm, options) => {
    hypervisor.state = told;
    await destroy(vm, options);
    await monitor.refresh(vm);
  };
}

Deno.test("a guest in post-copy is restarted when its source is proven to be dead", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  ha.host.host.inventory.putHost(hostEntry({ uuid: OTHER }));
  await ha.amend(vm, { formerHosts: [OTHER] });
  seems(ha, DomainState.running, 11); // VIR_DOMAIN_RUNNING_POSTCOPY_FAILED
  ha.otherLease = "failing";
  await ha.steps(2);
  assert.equal((await ha.record(vm))?.restarted, undefined);
  ha.otherLease = "dead";
  await ha.steps(3);
  assert.match((await ha.record(vm))?.restarted?.why ?? "", /post-copy/);
  await ha.untilRuns(vm);
});

Deno.test("the source of a migration does not resume a guest that a third host has replaced", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await ha.host.vms.pause(vm);
  await takenOver(ha, vm);
  seems(ha, DomainState.paused, 2); // VIR_DOMAIN_PAUSED_MIGRATION
  await ha.host.migrations.write(migration(vm, ha.self, numberedUuid(3000)));
  await ha.host.vms.recover();
  await eventually("the migration to end", () => !ha.host.vms.migrations.departures().has(vm));
  assert.equal(await ha.runstate(vm), undefined);
});

Deno.test("a guest that is ended because it cannot go on is restarted", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  await ha.host.vms.restarts.endBroken(vm, "it is broken");
  assert.equal(await ha.runstate(vm), Runstate.poweroff);
  await ha.untilRuns(vm);
  assert.equal((await ha.record(vm))?.restarted?.why, "it is broken");
});

Deno.test("a VM that a drain has shut down should still run, so that it survives the loss of that host", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  const { restarts } = ha.host.vms;
  using _interrupted = restarts.interrupt(vm);
  await restarts.shutDown(vm, true);
  await ha.steps(LONG);
  assert.deepEqual([await ha.runstate(vm), (await ha.record(vm))?.desired], [Runstate.poweroff, "running"]);
});

Deno.test("people are told that a host of the prototype does not watch its VMs", async () => {
  await using ha = await HaHost.start();
  const vm = await lostVm(ha);
  ha.otherLease = "live";
  ha.otherRestarts = false;
  await ha.steps(1);
  assert.match(ha.shown(vm)?.why ?? "", /openSUSE\/virtx, which has no HA/);
});
