// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { find } from "../../scripts/lab/images.ts";
import { startLibvirtd, startSerf } from "../../scripts/lab/services.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { LabDaemon } from "./support/lab_daemon.ts";
import { FAST_POLLING, TestLab } from "./support/test_lab.ts";

/** The storage is looked at every ten seconds. */
const KNOWN_MS = 120_000;
const FAILED = 3;
const KEPT_OUT = /this machine has the same host UUID as "virt1"/;

/**
 * Has the kernel tell of eth0 what it would tell of a network card with that address, until the host is off.
 */
async function plugCard(host: LabHost, address: string): Promise<void> {
  await host.exec([
    "bash",
    "-ec",
    `mount -t tmpfs none /sys/class/net; cd /sys/class/net; ln -s ../../devices/virtual/net/br0 br0
    mkdir -p eth0/device; echo DRIVER=igb >eth0/device/uevent; echo 0 >eth0/addr_assign_type; echo ${address} >eth0/address`,
  ]);
}

/** Has libvirt on a host go by that UUID. */
async function setUuid(host: LabHost, uuid: string): Promise<void> {
  await host.exec(["sed", "-i", `s/^host_uuid = .*/host_uuid = "${uuid}"/`, "/etc/libvirt/libvirtd.conf"]);
  await host.stopDaemon("libvirtd");
  await startLibvirtd(host);
}

/**
 * Gives a host what a copy of the other's disk would bring along; but for its address and name, so that both
 * can be on.
 */
async function copyDisk(from: LabHost, to: LabHost): Promise<void> {
  await to.exec(["tee", "/etc/machine-id"], { stdin: await from.exec(["cat", "/etc/machine-id"]) });
  await to.exec(["mkdir", "-p", "/var/lib/virtxd"]);
  const remembered = await from.exec(["cat", "/var/lib/virtxd/storage.json"]);
  await to.exec(["tee", "/var/lib/virtxd/storage.json"], { stdin: remembered });
  await setUuid(to, from.record.uuid);
}

async function create(daemon: LabDaemon, name: string): Promise<string> {
  const osdisk = disk(`/vms/ds/${name}.qcow2`, { man: 1, prov: 1, size: 8 });
  return await daemon.json<string>("POST", "/vms", { vmdef: { ...SMALL_VMDEF, name, osdisk }, host: "" });
}

/** Waits until /readyz of a host says that, whether it is ready or not. */
async function says({ url }: LabDaemon, reason: RegExp): Promise<string> {
  return await until(`${url}/readyz to say ${reason}`, async () => {
    const answer = await fetch(`${url}/readyz`).then((response) => response.text(), () => "");
    const text = answer.replaceAll('\\"', '"');
    return reason.test(text) ? text : undefined;
  }, KNOWN_MS);
}

Deno.test("a machine with the UUID of a host is kept out, be that host down while its guests run, or alive", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 3, certified: false, timeScale: FAST_POLLING }); // a certificate would fix the UUID
  const [original, , copy] = [lab.host(1), lab.host(2), lab.host(3)];
  await plugCard(original, "3c:ec:ef:00:00:01");
  await plugCard(copy, "3c:ec:ef:00:00:03");
  const uuid = original.record.uuid;
  await using cluster = await LabCluster.start(lab, { on: [] });
  for (const n of [1, 2]) await cluster.startDaemon(n);
  const web = await create(cluster.daemon(1), "web");
  await cluster.daemon(1).json("POST", `/vms/${web}/runstate/boot`);
  await cluster.agreed();
  await copyDisk(original, copy);
  const desk = await CliHost.set(cluster, 2);
  /** All that a host has on the shared storage. */
  const registered = () => find(original, `/vms/xml/${uuid}`, "/vms/ds", "-printf", "%p %i %T@\\n");

  await step("while virtxd and Serf are down there, it does not take over what is registered", async () => {
    await cluster.killDaemon(1);
    await original.stopDaemon("serf");
    await until("virt1 to fail", async () => await cluster.cstate(2, 1) === FAILED || undefined, KNOWN_MS);
    // What virt1 had begun is its own to settle.
    const id = crypto.randomUUID();
    const record = {
      version: 1,
      id,
      op: "delete",
      vm: web,
      phase: "prepared",
      startedAt: 1,
      created: [],
      removed: [],
    };
    await original.exec(["tee", `/vms/xml/${uuid}/.journal/${id}.json`], { stdin: JSON.stringify(record) });
    const before = await registered();

    await using daemon = await LabDaemon.launch(copy);
    assert.match(await says(daemon, KEPT_OUT), /host_uuid = .* systemctl restart \$d virtxd/);
    const attempts: [string, string, unknown][] = [
      ["PUT", `/vms/${web}/register`, { host: uuid }],
      ["DELETE", `/vms/${web}`, { deletestorage: true }],
      ["POST", "/vms", {
        vmdef: { ...SMALL_VMDEF, osdisk: disk("/vms/ds/new.qcow2", { prov: 1, size: 8 }) },
        host: "",
      }],
    ];
    for (const [method, path, body] of attempts) await assert.rejects(daemon.json(method, path, body));
    await copy.exec(["ln", "-sf", "virtxd", "/usr/local/bin/virtx"]);
    const status = await copy.run(["virtx", "--server", daemon.url, "cluster", "status"]);
    assert.notEqual(status.code, 0);
    assert.match(status.stdout, KEPT_OUT);

    // The others take it for what it is.
    await says(cluster.daemon(2), /kept out of the cluster.*virt3/);
    assert.match((await desk.sh("virtx cluster status")).stdout, /kept out of the cluster.*virt3/);
    assert.equal(await cluster.cstate(2, 1), FAILED);
    const { host, runstate } = await cluster.vm(2, web) ?? {};
    assert.deepEqual([host, runstate], [uuid, Runstate.none]);
    assert.equal(await registered(), before);
  });

  await step("when the host is back, it goes on, and both say so", async () => {
    await startSerf(original);
    await cluster.startDaemon(1);
    await cluster.daemon(1).until(web, Runstate.running);
    await using daemon = await LabDaemon.launch(copy);
    await says(daemon, KEPT_OUT);
    for (const n of [1, 2]) await says(cluster.daemon(n), /kept out of the cluster.*virt3/);
    await create(cluster.daemon(1), "db");
    await assert.rejects(create(daemon, "new"), KEPT_OUT);
  });

  await step("with the UUID that it is told to take it is a host of its own", async () => {
    let advice: string;
    {
      await using daemon = await LabDaemon.launch(copy);
      advice = await says(daemon, KEPT_OUT);
    }
    const [, free = ""] = /host_uuid = "([0-9a-f-]{36})"/.exec(advice) ?? [];
    await setUuid(copy, free);
    const daemon = await cluster.startDaemon(3);
    await create(daemon, "new");
    await until("virt1 to know it", async () => {
      return (await cluster.hosts(1)).some((host) => host.uuid === free) || undefined;
    }, KNOWN_MS);
    await until("nothing to be wrong any more", async () => {
      return (await desk.sh("virtx cluster status")).code === 0 || undefined;
    }, KNOWN_MS);
  });
});

Deno.test("a host that was renamed and installed anew goes on, and what was its UUID is free once it is removed", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, certified: false, timeScale: FAST_POLLING }); // a certificate would fix the UUID
  const [host, other] = [lab.host(1), lab.host(2)];
  await plugCard(host, "3c:ec:ef:00:00:01");
  await plugCard(other, "3c:ec:ef:00:00:02");
  await using cluster = await LabCluster.start(lab);
  const web = await create(cluster.daemon(1), "web");

  await step("it is the same host", async () => {
    await cluster.killDaemon(1);
    await host.exec(["virsh", "undefine", web]);
    await host.exec(["rm", "-r", "/var/lib/virtxd"]);
    await host.exec(["tee", "/etc/machine-id"], { stdin: crypto.randomUUID().replaceAll("-", "") + "\n" });
    await host.exec(["hostname", "web1"]);
    const daemon = await cluster.startDaemon(1);
    await daemon.json("PUT", `/vms/${web}/register`, { host: "" });
    await daemon.json("POST", `/vms/${web}/runstate/boot`);
  });

  await step("another machine is that host when an administrator has removed it", async () => {
    await cluster.killDaemon(1);
    await host.crash();
    await until("virt1 to fail", async () => await cluster.cstate(2, 1) === FAILED || undefined, KNOWN_MS);
    // There are two hosts only, so virt2 becomes the new machine once it has removed virt1.
    await cluster.daemon(2).json("DELETE", `/hosts/${host.record.uuid}?force=true`);
    await cluster.killDaemon(2);
    await setUuid(other, host.record.uuid);
    const daemon = await cluster.startDaemon(2);
    await create(daemon, "db"); // what virt1 had registered is listed within a minute, see UndefinedVms
  });
});

Deno.test("only one of two machines with the same UUID that start at the same instant becomes the host", async () => {
  await using lab = await TestLab.up({ hosts: 2, certified: false, timeScale: FAST_POLLING }); // a certificate would fix the UUID
  const hosts = [lab.host(1), lab.host(2)];
  for (const [n, host] of hosts.entries()) await plugCard(host, `3c:ec:ef:00:00:0${n}`);
  await setUuid(lab.host(2), lab.host(1).record.uuid);
  await using held = new AsyncDisposableStack();
  const daemons = await Promise.all(hosts.map((host) => LabDaemon.launch(host)));
  for (const daemon of daemons) held.use(daemon);
  const both = /has the same host UUID|kept out of the cluster/;
  const told = await Promise.all(daemons.map((daemon) => says(daemon, both)));
  assert.equal(told.filter((text) => text.includes("kept out")).length, 1, told.join("\n"));
  await daemons[told.findIndex((text) => text.includes("kept out"))]?.ready();
  const created = await Promise.allSettled(daemons.map((daemon, n) => create(daemon, `web${n}`)));
  assert.deepEqual(created.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
});
