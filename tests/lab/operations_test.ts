// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { EventReader } from "../support/event_reader.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import type { LabCluster } from "./support/lab_cluster.ts";
import { MigrationCluster, Traveller } from "./support/migration_cluster.ts";

/** What GET /operations/{id} answers, as far as it is looked at. */
interface Operation {
  readonly state: string;
  readonly error?: { readonly detail: string };
  readonly result?: unknown;
  readonly progress?: { readonly total: number; readonly done: number; readonly rate: number };
}

/** Slow enough for something to happen meanwhile, also on a busy machine, MiB/s. */
const SLOWLY = { bandwidth: 1 };

/** Requests a change without waiting for it. Returns the id of the operation. */
async function ask(cluster: LabCluster, by: number, path: string, body: unknown): Promise<string> {
  const { status, headers } = await cluster.daemon(by).api.request("POST", path, body, {
    headers: { prefer: "respond-async" },
  });
  assert.equal(status, 202);
  return headers.get("x-virtx-operation") ?? "";
}

async function operation(cluster: LabCluster, by: number, id: string): Promise<Operation> {
  return await cluster.daemon(by).json<Operation>("GET", `/operations/${id}`);
}

async function cancel(cluster: LabCluster, by: number, id: string): Promise<Operation> {
  return await cluster.daemon(by).json<Operation>("DELETE", `/operations/${id}`);
}

async function ended(cluster: LabCluster, by: number, id: string): Promise<Operation> {
  return await until("the operation to end", async () => {
    const found = await operation(cluster, by, id).catch((error) => {
      if (error instanceof VirtxError && error.kind === "unavailable") return undefined; // its host was just away
      throw error;
    });
    return found?.state === "running" ? undefined : found;
  }, 120_000);
}

/** Lets a slow migration from a host end soon. */
async function hurry(cluster: LabCluster, from: number, vm: string): Promise<void> {
  await cluster.host(from).exec(["virsh", "migrate-setspeed", vm, "1000"]);
}

Deno.test("operations last as long as what they do, and are cancelled from any host", async (t) => {
  const step = dependentSteps(t);
  await using up = await MigrationCluster.up(2);
  const { cluster } = up;
  const web = await Traveller.create(cluster, "web");
  await web.boot();
  const path = `/vms/${web.vm}/runstate/migrate`;
  const begin = async (by: number, to = 2) => await ask(cluster, by, path, web.request(to, SLOWLY));
  const moved = async (by: number, id: string, mib: number) =>
    await until(`${mib} MiB to be moved`, async () => {
      const { state, progress } = await operation(cluster, by, id);
      assert.equal(state, "running");
      return progress && progress.done >= mib ? progress : undefined;
    }, 120_000);

  await step("a migration tells its progress, is cancelled, and the VM stays", async () => {
    const id = await begin(2);
    const { total, done, rate } = await moved(2, id, 2);
    assert.ok(total >= 128 && done <= total && rate > 0, `${done} of ${total} MiB at ${rate} MiB/s`);
    const cancelled = await cancel(cluster, 2, id);
    assert.deepEqual([cancelled.state, cancelled.progress], ["cancelled", undefined]);
    assert.match(cancelled.error?.detail ?? "", /^Cannot migrate VM "web": aborted on request$/);
    await assert.rejects(cancel(cluster, 1, id), { kind: "conflict", message: /already finished/ });
    await web.restsOn(1);
  });

  await step("a migration goes on without virtxd, and its operation with the next one", async () => {
    const id = await begin(1);
    await moved(1, id, 1);
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    const { done } = await moved(1, id, 1);
    await moved(1, id, done + 1);
    await hurry(cluster, 1, web.vm);
    assert.deepEqual((await ended(cluster, 2, id)).result, { host: cluster.uuid(2) });
    await web.restsOn(2);
  });

  await step("a migration that ends while virtxd is away has ended for the next one", async () => {
    const followed = await cluster.daemon(1).fetch("/events?types=operation");
    await using events = await new EventReader(followed).opened();
    /** Skips others: there is one resync more if a host was followed late. */
    const next = async (name: string) => {
      for (;;) {
        const [event] = await events.take(1);
        if (event?.name === name) return event;
      }
    };
    const id = await begin(1, 1);
    await moved(1, id, 1);
    while (JSON.parse((await next("operation")).data).id !== id); // those of earlier steps may come late
    await cluster.killDaemon(2);
    await hurry(cluster, 2, web.vm);
    await until("the guest to be on host 1 alone", async () => {
      return (await web.guests()).join() === "1" || undefined;
    }, 120_000);
    await cluster.startDaemon(2);
    assert.equal((await ended(cluster, 2, id)).state, "completed");
    await next("resync");
    await web.restsOn(1);
  });

  await step("a creation is given up while its disk is made, and nothing is left of it", async () => {
    const host = cluster.host(1);
    const slow = "/usr/local/bin/slow-qemu-img";
    await host.exec(["sh", "-c", `printf '#!/bin/sh\\nexec sleep 300\\n' > ${slow} && chmod 755 ${slow}`]);
    await host.exec(["mount", "--bind", slow, "/usr/bin/qemu-img"]);
    const vmdef = {
      ...SMALL_VMDEF,
      name: "slow",
      osdisk: disk("/vms/ds/slow/os.raw", { man: 1, prov: 2, size: 8 }),
    };
    const id = await ask(cluster, 2, "/vms", { vmdef, host: cluster.uuid(1) });
    await until("its temporary file", async () => {
      return (await host.run(["sh", "-c", "ls /vms/ds/slow/.os.raw.*"])).code === 0 || undefined;
    }, 60_000);
    assert.deepEqual((await operation(cluster, 2, id)).progress, { total: 8, done: 0, rate: 0, timeleft: 0 });
    const cancelled = await cancel(cluster, 2, id);
    assert.equal(cancelled.state, "cancelled");
    assert.match(cancelled.error?.detail ?? "", /^Cannot create disk .*: it was cancelled$/);
    await host.exec(["umount", "/usr/bin/qemu-img"]);
    assert.notEqual((await host.run(["ls", "/vms/ds/slow"])).code, 0);
    const listed = (await cluster.vms(2)).map(({ fields }) => [fields.name, Number(fields.memory) > 0]);
    assert.deepEqual(listed, [["web", true]]); // the other host knows its memory as well
    await web.restsOn(1, Runstate.running);
  });
});
