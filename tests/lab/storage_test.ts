// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning, HostState, Runstate } from "../../lib/model/enums.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { CliHost } from "./support/cli_host.ts";
import { FuseStorage } from "./support/fuse_storage.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const PATIENCE_MS = 120_000;
const IMAGE = "/vms/ds/web.qcow2";
const FAST = "/vms/ds/fast";

/** An item of `storage list -o json`, as far as the test looks at it. */
interface Pool {
  readonly path: string;
  readonly health: string;
  readonly capacity: number;
  readonly free: number;
  readonly hosts: readonly { readonly name: string; readonly health: string }[];
  readonly vms: readonly string[];
}

Deno.test("pools are shown as all hosts see them, and a start waits for the locks of a host that was lost", async () => {
  await using lab = await TestLab.up({ hosts: 2, certified: true });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const [one, daemon] = [cluster.host(1), cluster.daemon(1)];
  const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 16 };
  const web = await daemon.json<string>("POST", "/vms", {
    vmdef: { ...SMALL_VMDEF, name: "web", osdisk: disk(IMAGE, made) },
    host: cluster.uuid(1),
  });
  /** Waits until a pool is in this state on virt1 and virt2. */
  const pool = (path: string, ...states: readonly string[]) =>
    until(`${path} to be ${states.join(" and ")}`, async () => {
      const pools: Pool[] = JSON.parse(await desk.must("virtx storage list -o json"));
      return pools.find((pool) => {
        const found = new Map(pool.hosts.map(({ name, health }) => [name, health]));
        return pool.path === path && states.every((state, at) => found.get(`virt${at + 1}`) === state);
      });
    }, PATIENCE_MS);

  /** Repeats a command until it says this. On a busy machine a host may not answer in time. */
  const says = async (command: string, pattern: RegExp) => {
    let said = "";
    await until(`${command} to say ${pattern}`, async () => {
      const { stdout, stderr } = await desk.sh(command);
      return pattern.test(said = stdout + stderr) || undefined;
    }, PATIENCE_MS).catch((error) => assert.fail(`${error}; it said: ${said}`));
  };

  const own = await pool("/vms", "ok", "ok");
  assert.ok(own.capacity > 0 && own.free > 0 && own.free <= own.capacity);
  assert.deepEqual([own.health, own.vms], ["ok", [web]]);
  await (await CliHost.set(cluster, 2)).shows("virtx storage get /vms", /virt1 +ok[^]*virt2 +ok[^]*web/);

  await one.exec(["mkdir", "-p", FAST]);
  await one.exec(["mount", "-t", "tmpfs", "-o", "size=3m", "tmpfs", FAST]);
  assert.equal((await pool(FAST, "ok", "not_mounted")).capacity, 3);
  await desk.shows("virtx storage list", /\/vms\/ds\/fast +not mounted on virt2/);
  await one.exec(["umount", FAST]);
  await pool(FAST, "not_mounted", "not_mounted");
  await says("virtx storage forget fast", /forgotten/);

  // FUSE keeps locks on each host, unless it is told to pass them on. A bind mount has those of the machine.
  const hosts = [one, cluster.host(2)];
  await one.exec(["mkdir", "/vms/export"]);
  {
    await using fuse = new AsyncDisposableStack();
    for (const host of hosts) fuse.use(await FuseStorage.mount(host, { from: "/vms/export", at: FAST }));
    await says("virtx storage add fast", /on virt2: it does not see the locks of virt1/);
  }
  for (const host of hosts) await host.exec(["mount", "--bind", "/vms/export", FAST]);
  await says("virtx storage add fast", /virt1 +ok[^]*virt2 +ok[^]*added/);
  await desk.must("virtx vm update web --disk size=8MiB,pool=fast");
  await one.exec(["test", "-f", "/vms/export/web/disk0.qcow2"]);
  await says("virtx host get virt1", /Pools[^]*\/vms\/ds\/fast /);
  await says("virtx cluster status", /Pool +\/vms\/ds\/fast: .* free/);
  await says("virtx storage forget fast", /VMs have disks there: web/);

  // As the storage would keep it for a while, a process keeps the lock.
  await using holder = await HostProcess.spawn(
    one,
    ["/usr/bin/qemu-io", "-f", "qcow2", "-c", "sleep 600000", IMAGE],
    { log: "qemu-io" },
  );
  await cluster.host(2).crash();
  await until(
    "the loss to be known",
    async () => await cluster.cstate(1, 2) === HostState.failed || undefined,
    PATIENCE_MS,
  );
  assert.match((await desk.sh("virtx storage list")).stderr, /No storage report from host virt2/);
  await says("virtx storage check fast", /virt2 +unknown/);
  const starting = desk.must("virtx vm start web");
  const waitsfor = await until("the start to wait", async () => {
    const { items: [running] } = await daemon.json<{ items: { id: string }[] }>(
      "GET",
      "/operations?state=running",
    );
    if (running === undefined) return undefined;
    const operation = await daemon.json<{ progress?: { waitsfor?: string } }>(
      "GET",
      `/operations/${running.id}`,
    );
    return operation.progress?.waitsfor;
  }, 60_000);
  assert.equal(waitsfor, "the storage to free the locks of host virt2");
  holder.kill("SIGKILL");
  await starting;
  await daemon.until(web, Runstate.running);
  await desk.must("virtx vm kill web -y");
});
