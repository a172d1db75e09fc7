// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DomainState } from "../../../../lib/libvirt/bindings/constants.ts";
import { systemClock } from "../../../../lib/std/clock.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { PowerOffs, type PowerOffsOptions } from "../../../../lib/vm/guest/power_off.ts";
import { settlesWithin } from "../../../../lib/std/timeout.ts";
import { refusal } from "../../../support/libvirt_connections.ts";
import { eventually } from "../../../support/monitored_host.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { VmQueue } from "../../../../lib/vm/queue/queue.ts";
import { systemTimers } from "../../../../lib/std/timers.ts";

const VM = "web1";
const requireAnswers = () => {};
const never = () => new Promise<never>(() => {});

/** Power-offs of a guest that runs, for a libvirt that answers at once; and what was done. */
function powerOffs(otherwise: Partial<PowerOffsOptions> = {}) {
  const done: string[] = [];
  const queue = new VmQueue({ timers: systemTimers });
  const offs = new PowerOffs({
    hypervisor: {
      requireAnswers,
      state: () => Promise.resolve({ state: DomainState.running, reason: 1 }),
      destroy: (_vm, { graceful }) => Promise.resolve(void done.push(`destroy ${graceful}`)),
    },
    monitor: { refresh: () => Promise.resolve(undefined) },
    nameOf: (vm) => vm,
    isLeaving: () => false,
    queue: { hold: (...args) => queue.hold(...args), cutOff: () => void done.push("cut off") },
    record: (_vm, _ts, failure) => Promise.resolve(void done.push(`record ${failure}`)),
    clock: systemClock,
    log: silentLogger,
    ...otherwise,
  });
  const check = (runstate: Runstate) => {
    if (runstate !== Runstate.running) throw new VirtxError("conflict", `it is ${runstate}`);
  };
  const run = (graceful = false, runstate: Runstate = Runstate.running) =>
    offs.run(VM, { graceful, runstate, check });
  return { queue, done, run };
}

Deno.test("a power-off cuts off what else is done, ends the guest, and is recorded", async () => {
  const { done, run } = powerOffs();
  await run();
  assert.deepEqual(done, ["destroy false", "cut off", "record undefined"]);
});

Deno.test("a power-off waits neither for a state that libvirt does not tell, nor for records and lists", async () => {
  const done: string[] = [];
  const { run } = powerOffs({
    hypervisor: { requireAnswers, state: never, destroy: () => Promise.resolve(void done.push("destroyed")) },
    monitor: { refresh: never },
    record: never,
  });
  await run();
  assert.deepEqual(done, ["destroyed"]);
  const refused = await refusal(run(false, Runstate.poweroff)); // as last heard of
  assert.equal(refused.kind, "conflict");
});

Deno.test("a guest that may go on at another host is not powered off", async () => {
  const { done, run } = powerOffs({ isLeaving: () => true });
  assert.equal((await refusal(run())).message, `it is ${Runstate.migrating}`);
  assert.deepEqual(done, []);
});

Deno.test("a second request for a power-off waits for the first one, except by force while that one is graceful", async () => {
  const graceful = Promise.withResolvers<void>();
  const destroyed: boolean[] = [];
  const { queue, run } = powerOffs({
    hypervisor: {
      requireAnswers,
      state: () => Promise.resolve({ state: DomainState.running, reason: 1 }),
      destroy: async (_vm, o) => {
        destroyed.push(o.graceful);
        if (o.graceful) await graceful.promise;
      },
    },
  });
  const gentle = [run(true), run(true)];
  await run(false);
  assert.deepEqual(destroyed, [true, false]);
  graceful.resolve();
  await Promise.all(gentle);
  assert.ok(!queue.has(VM, "kill"));
  assert.deepEqual(destroyed, [true, false]);
});

Deno.test("a QEMU that hangs is not asked to end by itself; by force it is ended", async () => {
  const done: string[] = [];
  const { run } = powerOffs({
    hypervisor: {
      requireAnswers: () => {
        throw new VirtxError("unavailable", "libvirt has not answered for 12 s");
      },
      state: never,
      destroy: (_vm, { graceful }) => Promise.resolve(void done.push(`destroy ${graceful}`)),
    },
  });
  const refused = await refusal(run(true));
  assert.equal(refused.kind, "conflict");
  assert.equal(
    refused.message,
    'Cannot power off VM "web1" with SIGTERM: libvirt has not answered for 12 s; use virtx vm kill',
  );
  await run(false);
  assert.deepEqual(done, ["destroy false"]);
});

Deno.test("a power-off that fails is recorded as that, and says why", async () => {
  const refused = new VirtxError("refused", "Failed to terminate process 7 with SIGKILL");
  const { done, run } = powerOffs({
    hypervisor: {
      requireAnswers,
      state: () => Promise.resolve({ state: DomainState.running, reason: 1 }),
      destroy: () => Promise.reject(refused),
    },
  });
  assert.equal(await refusal(run()), refused);
  assert.deepEqual(done, ["cut off", `record ${refused.message}`]);
});

Deno.test("while libvirt is away a guest can be ended by force only, and what cannot be done is refused with the host's name", async () => {
  await using host = await VmHost.start();
  const { vms, host: { hypervisor } } = host;
  const osdisk = diskAt("/vms/ds/web1.qcow2", { size: 8 });
  const vm = await vms.create({ vmdef: { ...SMALL_VMDEF, name: "web1", osdisk }, host: "" });
  await vms.boot(vm, { cloud_init: [] });
  Object.defineProperty(hypervisor, "connected", { get: () => false });
  const away =
    /^Cannot (stop|kill) VM "web1": libvirt is unreachable on host "[^"]+"; systemctl status libvirtd/;
  for (const force of [0, 1] as const) {
    assert.match((await refusal(vms.shutdown(vm, { force }))).message, away);
  }
  const destroy = hypervisor.destroy.bind(hypervisor);
  const notHere = () => Promise.reject(new VirtxError("libvirt_unavailable", "libvirt is unreachable"));
  Object.assign(hypervisor, { destroy: notHere });
  assert.match((await refusal(vms.shutdown(vm, { force: 2 }))).message, away);
  Object.assign(hypervisor, { destroy });
  await vms.shutdown(vm, { force: 2 });
  assert.equal(await hypervisor.isActive(vm), false);
});

/** Makes libvirt's calls about VMs hang, as for a QEMU that hangs, until disposed. */
function hang({ host: { hypervisor } }: VmHost) {
  const answer = Promise.withResolvers<void>();
  const asked: string[] = [];
  const hung = async (vm: string) => {
    asked.push(vm);
    await answer.promise;
    throw new VirtxError("refused", "Unable to read from monitor: Connection reset by peer");
  };
  const { suspend, shutdown, setMetadata } = hypervisor;
  const write = setMetadata.bind(hypervisor);
  Object.assign(hypervisor, {
    suspend: hung,
    shutdown: hung,
    // libvirt changes a domain for one client at a time.
    setMetadata: (vm: string, entry: Parameters<typeof write>[1]) =>
      asked.includes(vm) ? hung(vm) : write(vm, entry),
  });
  return {
    asked,
    [Symbol.dispose]() {
      answer.resolve();
      Object.assign(hypervisor, { suspend, shutdown, setMetadata });
    },
  };
}

Deno.test("a guest whose QEMU hangs is ended while a pause or a stop of it is not answered, which then say why", async () => {
  await using host = await VmHost.start();
  const { vms, host: { hypervisor } } = host;
  const guests = await Promise.all(["paused", "stopped"].map(async (name) => {
    const osdisk = diskAt(`/vms/ds/${name}.qcow2`, { size: 8 });
    const vm = await vms.create({ vmdef: { ...SMALL_VMDEF, name, osdisk }, host: "" });
    await vms.boot(vm, { cloud_init: [] });
    return vm;
  }));
  const [paused = "", stopped = ""] = guests;
  const begun: Promise<VirtxError>[] = [];
  {
    using hung = hang(host);
    begun.push(refusal(vms.pause(paused)), refusal(vms.shutdown(stopped, { force: 0 })));
    await eventually("libvirt to be asked", () => guests.every((vm) => hung.asked.includes(vm)));
    const ends = Promise.all(guests.map((vm) => vms.shutdown(vm, { force: 2 })));
    assert.ok(await settlesWithin(30_000, ends), "their ends wait for what hangs");
    await ends;
    for (const vm of guests) assert.equal(await hypervisor.isActive(vm), false);
  }
  assert.deepEqual((await Promise.all(begun)).map(({ message }) => message), [
    'Cannot pause VM "paused": it was powered off by force meanwhile',
    'Cannot stop VM "stopped": it was powered off by force meanwhile',
  ]);
  for (const vm of guests) await vms.delete(vm, { deletestorage: true }); // nothing holds them up any more
});
