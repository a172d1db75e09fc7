// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { find } from "../../scripts/lab/images.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { CliHost } from "./support/cli_host.ts";
import { FuseStorage } from "./support/fuse_storage.ts";
import { defineIdleGuest } from "./support/idle_guest.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { LabDaemon } from "./support/lab_daemon.ts";
import { FAST_POLLING, TestLab } from "./support/test_lab.ts";

const ALONE = { args: ["--serf-rpc", "none"] };
/** Generous: the storage is checked every ten seconds. */
const KNOWN_MS = 120_000;
/** How often a cluster begins anew: without storage before, and in the place of another one. */
const NEW_STORAGES = Deno.env.has("VIRTX_TEST_LONG") ? 8 : 2;

function vmdef(name: string) {
  const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 16 };
  return { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, made) };
}

function create(daemon: LabDaemon, name: string, query = ""): Promise<string> {
  return daemon.json<string>("POST", `/vms${query}`, { vmdef: vmdef(name), host: "" });
}

async function refused(task: Promise<unknown>, reason: RegExp): Promise<void> {
  const error = await task.then(() => assert.fail("it was not refused"), (error) => error);
  assert.ok(error instanceof VirtxError, String(error));
  assert.match(error.message, reason);
  assert.equal(error.kind, "unavailable");
  assert.ok(error.retryAfterS !== undefined);
}

async function unready(daemon: LabDaemon, reason: RegExp): Promise<void> {
  await says(daemon, 503, reason);
}

async function degraded(daemon: LabDaemon, reason: RegExp): Promise<void> {
  await says(daemon, 200, reason);
}

/** Waits until /readyz answers that. */
async function says(
  daemon: LabDaemon,
  status: number,
  reason: RegExp,
  patienceMs = KNOWN_MS,
): Promise<void> {
  await until(`/readyz to say ${reason}`, async () => {
    const response = await daemon.fetch("/readyz").catch(() => undefined); // it may be starting
    return response?.status === status && reason.test(await response.text()) || undefined;
  }, patienceMs);
}

/** Not lazily: once nothing is being written, nothing is held open. */
async function unmount(host: LabHost): Promise<void> {
  await until(
    "/vms to be unmounted",
    async () => (await host.run(["umount", "/vms"])).code === 0 || undefined,
    KNOWN_MS,
  );
}

/** All that is below a path of the host, but not what is mounted there. */
async function below(host: LabHost, path: string): Promise<string> {
  return await find(host, path, "-xdev", "-printf", "%P %s %T@\\n");
}

Deno.test("nothing is written below /vms while the storage is not mounted, and its VMs continue when it is back", async () => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  const host = lab.host();
  // The lab's own /vms is what lies below; over it comes the storage.
  await host.exec(["mkdir", "-p", "/srv/one/ds", "/srv/two/ds", "/vms/ds"]);
  const before = await below(host, "/vms");
  await host.exec(["mount", "--bind", "/srv/one", "/vms"]);
  const args = [...ALONE.args, "--log-format", "text"];
  await using daemon = await LabDaemon.start(host, { args });
  const kept = await create(daemon, "kept");
  const idle = await defineIdleGuest(host);
  await until("the idle guest to be known", () => daemon.runstate(idle).catch(() => undefined), KNOWN_MS);
  await daemon.json("POST", `/vms/${idle}/runstate/boot`);

  // An administrator can unmount: nothing is held open.
  await unmount(host);
  const gone = /is not the storage [0-9a-f-]{36} that this host used: is it mounted\?/;
  const attempts: Record<string, () => Promise<unknown>> = {
    "a create": () => create(daemon, "new"),
    "its dry run": () => create(daemon, "new", "?dry_run=true"),
    "an update": () => daemon.json("PUT", `/vms/${kept}`, { vmdef: vmdef("kept"), deletestorage: false }),
    "a delete": () => daemon.json("DELETE", `/vms/${kept}`, { deletestorage: true }),
    "a registration": () => daemon.json("PUT", `/vms/${kept}/register`, { host: "" }),
    "a boot": () => daemon.json("POST", `/vms/${kept}/runstate/boot`),
  };
  for (const attempt of Object.values(attempts)) await refused(attempt(), gone);
  await unready(daemon, gone);
  // What runs goes on, and needs no storage.
  await daemon.json("POST", `/vms/${idle}/runstate/pause`);
  await daemon.json("DELETE", `/vms/${idle}/runstate/pause`);
  await daemon.json("DELETE", `/vms/${idle}/runstate/boot`, { force: 2 });
  assert.equal((await daemon.json<{ uuid: string }>("GET", `/vms/${kept}`)).uuid, kept);
  assert.equal(await below(host, "/vms"), before);

  // Another file system over it is none of ours.
  await host.exec(["mount", "--bind", "/srv/two", "/vms"]);
  await refused(create(daemon, "new"), gone);
  assert.equal((await below(host, "/srv/two")).includes("new"), false);
  await unmount(host);

  await host.exec(["mount", "--bind", "/srv/one", "/vms"]);
  await create(daemon, "again");
  await daemon.ready(KNOWN_MS);

  await until("nothing to be written just now", async () => {
    return (await host.run(["mount", "-o", "remount,bind,ro", "/vms"])).code === 0 || undefined;
  }, KNOWN_MS);
  await refused(create(daemon, "new"), /the storage at \/vms is mounted read-only/);
  await host.exec(["mount", "-o", "remount,bind,rw", "/vms"]);
  await host.exec(["umount", "--lazy", "/vms"]);
  for (const attempt of Object.values(attempts)) await refused(attempt(), gone);

  // So it is with a start where the mount has failed; it settles what there is when the mount is there.
  await daemon.process[Symbol.asyncDispose]();
  await using late = await LabDaemon.launch(host, { args });
  await unready(late, gone);
  await refused(create(late, "new"), gone);
  assert.equal((await late.json<{ uuid: string }>("GET", `/vms/${kept}`)).uuid, kept);
  assert.equal(await below(host, "/vms"), before);
  await host.exec(["mount", "--bind", "/srv/one", "/vms"]);
  await late.ready(KNOWN_MS);
  await late.json("DELETE", `/vms/${kept}`, { deletestorage: true });
  assert.equal((await host.run(["test", "-e", "/vms/ds/kept.qcow2"])).code, 1);
});

Deno.test("an unmount in the middle of changes leaves none of them below, and the change is settled later", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  await host.exec(["mkdir", "-p", "/srv/one/ds", "/vms/ds"]);
  await host.exec(["mount", "--bind", "/srv/one", "/vms"]);
  await using daemon = await LabDaemon.start(host, ALONE);
  const creates = Array.from({ length: 40 }, (_, n) =>
    create(daemon, `new${n}`).then(
      () => true,
      (error) => assert.ok(error instanceof VirtxError, String(error)),
    ));
  await Promise.race(creates);
  await host.exec(["umount", "--lazy", "/vms"]);
  await Promise.all(creates);
  const left = (await find(host, "/vms", "-xdev", "-type", "f")).split("\n").filter(Boolean);
  assert.deepEqual(left, []);
  await host.exec(["mount", "--bind", "/srv/one", "/vms"]);
  await daemon.ready(KNOWN_MS);
  await until("all to be settled", async () => {
    const { items } = await daemon.json<{ items: unknown[] }>("GET", "/vms");
    const images = (await find(host, "/vms/ds", "-type", "f")).split("\n").length - 1;
    return images === items.length || undefined;
  }, KNOWN_MS);
});

Deno.test("storage by way of a server that dies is told, and is good again when it is mounted again", async () => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  const host = lab.host();
  const storage = await FuseStorage.mount(host);
  await using daemon = await LabDaemon.start(host, ALONE);
  await create(daemon, "kept");
  storage.server.kill("SIGKILL");
  // ENOTCONN, or ECONNABORTED of what it was just asked.
  await refused(create(daemon, "new"), /the storage at \/vms cannot be used: .*(ENOTCONN|ECONNABORTED)/);
  await unready(daemon, /cannot be used/);
  await storage[Symbol.asyncDispose]();
  await using _again = await FuseStorage.mount(host);
  await create(daemon, "new");
  await daemon.ready(KNOWN_MS);
});

Deno.test("two hosts with different storage of the same age say so, and nothing migrates between them", async () => {
  await using lab = await TestLab.up({ hosts: 2 });
  const [one, two] = [lab.host(1), lab.host(2)];
  for (const host of [one, two]) {
    await host.exec(["mkdir", "-p", "/srv/own/ds"]);
    await host.exec(["mount", "--bind", "/srv/own", "/vms"]);
    await using _alone = await LabDaemon.start(host, ALONE);
  }
  await using cluster = await LabCluster.start(lab);
  const different = /hosts virt[12] and virt[12] have different storage at \/vms/;
  for (const n of [1, 2]) await degraded(cluster.daemon(n), different);
  const vm = await create(cluster.daemon(1), "web");
  // The same name, and by a link(2) elsewhere the same inode would do no better.
  await two.exec(["qemu-img", "create", "-q", "-f", "qcow2", "/vms/ds/web.qcow2", "16M"]);
  const options = { host: cluster.uuid(2), migration_type: 0 };
  const reason = /the storage at \/vms is different here/;
  const verdicts = await cluster.daemon(1).json("POST", `/vms/${vm}/runstate/migrate?dry_run=true`, options);
  assert.match(JSON.stringify(verdicts), reason);
  await assert.rejects(cluster.daemon(1).json("POST", `/vms/${vm}/runstate/migrate`, options), reason);
});

Deno.test("two hosts whose mounts differ", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, timeScale: FAST_POLLING });
  const [one, two] = [lab.host(1), lab.host(2)];
  await one.exec(["mkdir", "-p", "/srv/fast", "/vms/ds/fast"]);
  await one.exec(["mount", "--bind", "/srv/fast", "/vms/ds/fast"]);
  for (const host of [one, two]) {
    await host.exec(["mkdir", "-p", "/srv/own", "/vms/ds/own"]);
    await host.exec(["bindfs", "/srv/own", "/vms/ds/own"]);
  }
  await two.exec(["mkdir", "-p", "/srv/empty/ds"]);
  await two.exec(["mount", "--bind", "/srv/empty", "/vms"]);
  await using cluster = await LabCluster.start(lab, { on: [] });
  await cluster.startDaemon(1);

  await step(
    "a host whose mount has failed does not begin another storage for a cluster that has one",
    async () => {
      await until("the agent of virt2 to know of the storage", async () => {
        return (await two.exec(["serf", "members"])).includes("storage=") || undefined;
      }, KNOWN_MS);
      await using second = await LabDaemon.launch(two);
      const reason = /\/vms is not the cluster's storage, which is [0-9a-f-]{36} on virt1: is it mounted\?/;
      await unready(second, reason);
      await refused(create(second, "new"), reason);
      assert.equal((await below(two, "/srv/empty")).includes(".virtxd"), false);
      await unmount(two);
      await second.ready(KNOWN_MS);
      await create(second, "new");
    },
  );
  await cluster.startDaemon(2);
  await cluster.complete();

  await step(
    "a file system that one host alone has below /vms/ds is told when a VM goes without it",
    async () => {
      const path = "/vms/ds/fast/web.qcow2";
      const osdisk = disk(path, { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 16 });
      const wanted = { vmdef: { ...SMALL_VMDEF, name: "web", osdisk }, host: cluster.uuid(1) };
      const vm = await cluster.daemon(1).json<string>("POST", "/vms", wanted);
      const dryRun = async () => {
        const options = { host: cluster.uuid(2), migration_type: 0 };
        const route = `/vms/${vm}/runstate/migrate?dry_run=true`;
        return JSON.stringify(await cluster.daemon(1).json("POST", route, options));
      };
      assert.match(await dryRun(), /does not exist/);
      await two.exec(["qemu-img", "create", "-q", "-f", "qcow2", path, "16M"]);
      assert.match(await dryRun(), /is different here/);
      await two.exec(["rm", path]);
      const desk = await CliHost.set(cluster, 2);
      const isSound = async () => (await desk.sh("virtx cluster verify")).code === 0 || undefined;
      await until("cluster verify to find nothing", isSound, KNOWN_MS);
      await one.exec(["umount", "/vms/ds/fast"]);
      // The disks are looked at once a minute, and reported if they are missing twice.
      const missing = new RegExp(`disks do not exist on host virt1: VM .*${path}`);
      await says(cluster.daemon(1), 200, missing, 2 * KNOWN_MS);
      const verified = await desk.sh("virtx cluster verify");
      assert.equal(verified.code, 1);
      assert.match(verified.stdout + verified.stderr, missing);
      await one.exec(["mount", "--bind", "/srv/fast", "/vms/ds/fast"]);
      await cluster.daemon(1).ready(KNOWN_MS);
    },
  );

  await step(
    "a host that has mounted another file system below /vms/ds than the others uses nothing on it",
    async () => {
      const create = (n: number, name: string) => {
        const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 16 };
        const definition = { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/own/${name}.qcow2`, made) };
        return cluster.daemon(n).json<string>("POST", "/vms", { vmdef: definition, host: cluster.uuid(n) });
      };
      const vm = await create(1, "shop");
      const reason = /another file system is mounted at "\/vms\/ds\/own" on this host/;
      await assert.rejects(create(2, "db"), reason);
      await two.exec(["qemu-img", "create", "-q", "-f", "qcow2", "/vms/ds/own/shop.qcow2", "16M"]);
      const cold = { host: cluster.uuid(2), migration_type: 0 };
      await assert.rejects(cluster.daemon(1).json("POST", `/vms/${vm}/runstate/migrate`, cold), reason);
      await cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage: true });
    },
  );
});

Deno.test("hosts that start at the same instant begin new storage once, also in the place of another one", async () => {
  await using lab = await TestLab.up({ hosts: 2 });
  const hosts = [lab.host(1), lab.host(2)];
  const ids = new Set<string>();
  for (let round = 1; round <= NEW_STORAGES; round++) {
    // Of the storage before, the agents of both still tell.
    await lab.host(1).exec(["bash", "-c", "rm -rf /vms/.virtxd /vms/xml /vms/ds && mkdir /vms/ds"]);
    for (const host of hosts) {
      await host.exec(["bash", "-O", "extglob", "-c", "rm -rf /var/lib/virtxd/!(pki)"]);
    }
    await using daemons = new AsyncDisposableStack();
    const started = await Promise.all(hosts.map((host) => LabDaemon.launch(host)));
    for (const daemon of started) daemons.use(daemon);
    await Promise.all(started.map((daemon) => daemon.ready(KNOWN_MS)));
    for (const host of hosts) {
      const { id } = JSON.parse(await host.exec(["cat", "/var/lib/virtxd/storage.json"]));
      assert.equal(id, JSON.parse(await host.exec(["cat", "/vms/.virtxd/storage.json"])).id);
      ids.add(id);
    }
    assert.equal(ids.size, round);
  }
});
