// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * For each ordered pair of kinds of work, holds the first and sends the second through its use case. So a use
 * case that names the wrong kind, or has a rule of its own, differs from the table.
 */
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { whileReadable } from "../../../../lib/features/replication/server/source/capture.ts";
import { Senders } from "../../../../lib/features/replication/server/source/senders.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { COLD_MIGRATION } from "../../../../lib/model/vm.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { busyCause, VmBusy } from "../../../../lib/vm/queue/errors.ts";
import { asSchedule, onBehalfOf } from "../../../../lib/vm/queue/requester.ts";
import { decide, type Work, type WorkKind } from "../../../../lib/vm/queue/rules.ts";
import { retryWhenFree } from "../../../../lib/vm/queue/waiting.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { ScriptedPeers } from "../../../support/scripted_peers.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const OTHER = numberedUuid(2000);
const SKIPPED = new VirtxError("conflict", "the test ends it here");
/** These would leave the VM running, elsewhere or gone, so they end once the queue has admitted them. */
const ENDS_EARLY: readonly WorkKind[] = ["start", "migrate", "disk-change"];
const STRONGEST_FIRST = ["refuse", "interrupt", "wait", "beside"];

type Sender = Pick<Work, "origin" | "waitsIfBusy">;
const REQUESTS: readonly Sender[] = [{ origin: "user" }, { origin: "user", waitsIfBusy: true }];
const ANYBODY: readonly Sender[] = [...REQUESTS, { origin: "schedule" }];

interface Activity {
  /** All that it enters the queue as. It is held as the last. */
  readonly kinds: readonly WorkKind[];
  readonly senders?: readonly Sender[];
  readonly send: (control: OperationHandle) => Promise<unknown>;
}

Deno.test("each use case meets each running work as the table says", async (t) => {
  let atFault: ((point: string) => Promise<void> | undefined) | undefined;
  const peers = new ScriptedPeers();
  await using host = await VmHost.start(async (point) => await atFault?.(point), peers, silentLogger);
  const { vms, host: { inventory, monitor, hypervisor } } = host;
  const own = inventory.host(monitor.uuid) ?? assert.fail();
  inventory.putHost({ ...own, uuid: OTHER, def: { ...own.def, name: "virt2" } });
  peers.addresses.set(OTHER, "192.0.2.2");
  peers.verdicts.set(OTHER, { obstacles: [], load: 0.5, equipped: true });
  await vms.recover();
  const osdisk = diskAt("/vms/ds/web.qcow2", { size: 1 });
  const vm = await vms.create({ vmdef: { ...SMALL_VMDEF, nets: [], osdisk }, host: "" });
  const { queue } = vms.primitives;
  const backups = await vms.backupService.backups();
  const snapshots = await vms.disks.snapshots();
  const site = { ...vms.primitives, hypervisor, monitor, storage: host.storage } as never;
  let serial = 0;
  const snapshot = (name: string) => ({ name, description: "", memory: false, exclude: [] });
  const update = async (control: OperationHandle, more: number) => {
    const { def } = await vms.get(vm);
    const osdisk = { ...def.osdisk, size: def.osdisk.size + more };
    const vmdef = { ...def, osdisk, description: `${serial++}` };
    await vms.update(vm, { vmdef, deletestorage: false }, control);
  };

  const activities: Record<string, Activity> = {
    "an update": { kinds: ["change"], send: (control) => update(control, 0) },
    "a stop": { kinds: ["change"], send: () => vms.shutdown(vm, { force: 0 }) },
    "a kill": { kinds: ["kill"], send: () => vms.shutdown(vm, { force: 2 }) },
    "a start": {
      kinds: ["start"],
      senders: [...REQUESTS, { origin: "system" }],
      send: (control) => vms.boot(vm, { cloud_init: [] }, control),
    },
    "a migration's checks": {
      kinds: ["migrate"],
      senders: ANYBODY,
      send: (control) => vms.migrate(vm, { ...COLD_MIGRATION, host: OTHER }, control),
    },
    "a larger disk": { kinds: ["disk-change", "change"], send: (control) => update(control, 1) },
    "a deletion": {
      kinds: ["disk-change"],
      send: (control) => vms.delete(vm, { deletestorage: false }, undefined, control),
    },
    "a snapshot": {
      kinds: ["snapshot"],
      senders: ANYBODY,
      send: (control) => snapshots.take(vm, snapshot(`s${serial++}`), control),
    },
    "a merge": { kinds: ["snapshot", "merge"], send: (control) => snapshots.delete(vm, "a", control) },
    "a sparsify": {
      kinds: ["sparsify"],
      send: async (control) => (await vms.disks.space()).sparsify(vm, control),
    },
    "a backup": {
      kinds: ["backup"],
      senders: ANYBODY,
      send: (control) => backups.take(vm, { pool: "/vms", full: false, exclude: [], deadline: 0 }, control),
    },
    "a backup's deletion": { kinds: ["prune"], senders: ANYBODY, send: () => backups.delete(vm, "none") },
    "a live clone": {
      kinds: ["clone"],
      send: async (control) =>
        (await vms.disks.liveClones()).read(
          { uuid: vm, verb: "clone", sources: [], control },
          async () => {},
        ),
    },
    "a cycle's capture": {
      kinds: ["capture"],
      senders: ANYBODY,
      send: ({ signal }) =>
        whileReadable(site, { vm, disks: [], signal, isScheduled: false }, async () => {}),
    },
    "a cycle": {
      kinds: ["replication"],
      senders: ANYBODY,
      send: ({ signal }) => new Senders(site, {} as never).exclusively(vm, async () => {}, signal),
    },
    "a restart": {
      kinds: ["workflow"],
      send: (control) =>
        vms.workflows.run(
          vm,
          { verb: "restart", change: { run: async () => {} }, restart: { force: 0 } },
          control,
        ),
    },
  };

  function begin({ send }: Activity, { origin, waitsIfBusy = false }: Sender) {
    const handle = new OperationHandle();
    const task = () => retryWhenFree(() => send(handle));
    const done = handle.carryOut(() =>
      origin === "user"
        ? onBehalfOf({ waitsIfBusy }, task)
        : origin === "schedule"
        ? asSchedule(task)
        : task()
    );
    const ended = done.then(() => undefined, (error) => {
      assert.ok(error instanceof VirtxError && !error.isDefect, error);
      return error;
    });
    return { handle, ended };
  }

  // The first work pauses where the queue has admitted it, and goes on when it is released or interrupted.
  let toHold: WorkKind | undefined;
  let held = Promise.withResolvers<AbortSignal>();
  let released = Promise.withResolvers<void>();
  const pause = (signal: AbortSignal) => {
    toHold = undefined;
    signal.addEventListener("abort", () => released.resolve());
    held.resolve(signal);
    return released.promise;
  };
  const run = queue.run.bind(queue);
  using _run = replaced(queue, "run", (uuid, request, task) =>
    run(uuid, request, async (running) => {
      if (request.kind === toHold) await pause(running.signal);
      if (ENDS_EARLY.includes(request.kind)) throw SKIPPED;
      return await task(running);
    }));
  const hold = queue.hold.bind(queue);
  using _hold = replaced(queue, "hold", (uuid, request) => {
    const running = hold(uuid, request);
    const isMerge = request.kind === "merge";
    if (isMerge) atFault = () => toHold === "merge" ? pause(running.signal) : undefined;
    return running;
  });

  async function holdFirst(first: Activity | WorkKind, origin: Work["origin"]) {
    if (!(await snapshots.list(vm)).items.some(({ name }) => name === "a")) {
      // An interrupted merge leaves its layer, which counts towards the most that a VM may have.
      await retryWhenFree(() => snapshots.tidy(vm));
      await snapshots.take(vm, snapshot("a"));
    }
    if (first === "reader") {
      const reader = await snapshots.openMachine(vm, "a");
      return { signal: new AbortController().signal, end: () => reader[Symbol.dispose]() };
    }
    if (typeof first === "string") {
      const running = queue.hold(vm, { kind: first, origin, what: first });
      running.signal.addEventListener("abort", running[Symbol.dispose]);
      return { signal: running.signal, end: running[Symbol.dispose] };
    }
    atFault = undefined;
    toHold = first.kinds.at(-1);
    held = Promise.withResolvers();
    released = Promise.withResolvers();
    const { ended } = begin(first, { origin });
    const signal = await Promise.race([
      held.promise,
      ended.then((error) => assert.fail(error ?? "not held")),
    ]);
    if (first.kinds.includes("merge")) await delay(250); // a merge that has just begun is not interrupted
    return {
      signal,
      async end() {
        released.resolve();
        await ended;
      },
    };
  }

  async function outcomeOf(
    second: Activity,
    sender: Sender,
    first: readonly WorkKind[],
    interrupted: AbortSignal,
  ) {
    const { handle, ended } = begin(second, sender);
    let hasEnded = false;
    const ending = ended.finally(() => hasEnded = true);
    // Brief waits for cleanups do not count. Work that will be refused also lets a cleanup end first.
    const isWaiting = async () =>
      (await handle.progress())?.waitsfor &&
      !queue.list(vm).running.some(({ kind }) => kind === "cleanup") &&
      queue.list(vm).waiting.some(({ kind, waitsFor }) =>
        second.kinds.includes(kind) && waitsFor && first.includes(waitsFor.kind)
      );
    while (!hasEnded && !interrupted.aborted && !await isWaiting()) await delay(5);
    if (interrupted.aborted) return { outcome: "interrupt", ending };
    if (hasEnded) return { outcome: busyCause(await ending) instanceof VmBusy ? "refuse" : "beside", ending };
    handle.cancel();
    await delay(0);
    // A request that has not asked to wait may have no signal by which to cancel it.
    const isStuck = queue.list(vm).waiting.some(({ kind }) => second.kinds.includes(kind));
    if (!isStuck) await ending;
    return { outcome: "wait", ending, isStuck };
  }

  /** libvirt's test driver has no block jobs and no slow guests, so these phases are entered by hand. */
  const phases: WorkKind[] = [
    "backup-store",
    "clone-store",
    "staging",
    "stream",
    "migration",
    "shutdown",
    "restart",
  ];
  const firsts = [
    ...Object.entries(activities).filter(([name]) => name !== "a kill"),
    ...[...phases, "reader" as const, "kill" as const].map((kind) => [kind, kind] as const),
  ];
  for (const [name, first] of firsts) {
    await t.step(`while ${name} runs`, async () => {
      const kinds = typeof first === "string" ? [first] : first.kinds;
      const origin = typeof first !== "string" && first.senders === ANYBODY ? "schedule" : "user";
      const differences: string[] = [];
      let running = await holdFirst(first, origin);
      for (const [secondName, second] of Object.entries(activities)) {
        for (const sender of second.senders ?? REQUESTS) {
          const actions = kinds.flatMap((one) =>
            second.kinds.map((kind) => {
              const verdict = decide({ kind: one, origin }, { kind, ...sender });
              // A clone's deadline is a minute.
              return verdict.action === "interrupt" && verdict.afterDeadline && one === "clone"
                ? "wait"
                : verdict.action;
            })
          );
          const expected = STRONGEST_FIRST.find((action) => actions.includes(action as never));
          const { outcome, ending, isStuck } = await outcomeOf(second, sender, kinds, running.signal);
          if (outcome !== expected) {
            differences.push(`${secondName} by ${JSON.stringify(sender)}: ${outcome}, not ${expected}`);
          }
          if (outcome !== "interrupt" && !isStuck) continue;
          await running.end();
          await ending;
          running = await holdFirst(first, origin);
        }
      }
      await running.end();
      assert.deepEqual(differences, []);
      const left = Object.values(queue.list(vm)).flat().filter(({ kind }) => kind !== "cleanup");
      assert.deepEqual(left, []);
      assert.equal(monitor.domain(vm)?.runstate, Runstate.poweroff);
    });
  }

  await t.step("a migration that no host takes says so, and leaves the backup alone", async () => {
    const obstacle = { code: "device", message: "it lacks the device" } as const;
    peers.verdicts.set(OTHER, { obstacles: [obstacle], load: 0.5, equipped: true });
    using backup = queue.hold(vm, { kind: "backup", origin: "schedule" });
    for (const sender of REQUESTS) {
      const error = await begin(activities["a migration's checks"] ?? assert.fail(), sender).ended;
      assert.match(String(error?.message), /it lacks the device/);
    }
    assert.ok(!backup.signal.aborted);
  });
});
