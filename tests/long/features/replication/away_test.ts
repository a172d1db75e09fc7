// SPDX-License-Identifier: GPL-2.0-or-later
/** What a site does while its VM is at the other one, and what a replica learns of its VM. */
import assert from "node:assert/strict";
import { agentPaths } from "../../../../lib/model/network_agent.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const CREATE = "virtx vm create --cpu-model maximum --memory 64MiB --disk size=1MiB -q --name";
const MAC = "52:54:00:aa:bb:01";
const AT_B = /VM "web" is at remote "b"/;

Deno.test("a VM at the remote is not taken for deleted", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const replicated = async (name: string, flags = "") => {
    const uuid = (await a.must(`${CREATE} ${name} ${flags}`)).trim();
    await a.must(`virtx vm replicate ${uuid} --to b --every 1d && virtx replica sync ${uuid}`);
    return { uuid };
  };

  await using agents = new AsyncDisposableStack();
  for (const desk of [a, b]) {
    agents.use(await HostProcess.spawn(desk.host, ["virtxd", "--network-agent"], { log: "agent" }));
    await desk.shows(`test -S ${agentPaths().socket} && echo up`, /up/);
    await desk.must("virtx network create lan --subnet 10.77.0.0/24");
  }
  const vm = await sites.replicatedVm("web", `--net lan,mac=${MAC}`);
  const addressAtA = async () =>
    /10\.77\.0\.\d+/.exec(await a.must(`virtx network get lan | grep ${MAC}`))?.[0];
  const address = await addressAtA();
  const requireReserved = async () => {
    const { stdout, stderr, code } = await a.sh("virtx apply files");
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^0 to create, 0 to change/);
    assert.match(stderr, AT_B);
    await sites.refuses(1, "virtx backup restore web", AT_B);
    await sites.refuses(1, `${CREATE} new --net lan,ip=${address}`, /belongs to VM "web"/);
  };

  await step("after a switchover, apply leaves it alone, and a backup only makes a copy", async () => {
    await vm.must("vm backup");
    await a.must(
      "virtx snapshot create web before && virtx snapshot job set nightly --vm web --schedule 02:30 --keep-last 1",
    );
    await a.must("virtx export files");
    await vm.must("vm switchover --force --yes");
    vm.at = 2;
    await requireReserved();
    await sites.refuses(1, "virtx vm start web", AT_B);
    assert.match(await a.must("virtx backup list"), /web \(at b\)/);
    await a.must("virtx backup restore web --name copy && virtx vm start copy && virtx vm kill copy --yes");
    await sites.refuses(1, "virtx vm update copy --name web", AT_B);
  });

  await step("a name that it gets at the remote is reserved too", async () => {
    await b.must("virtx vm update web --name www && virtx replica sync www");
    await sites.refuses(1, `${CREATE} www`, AT_B);
    await b.must("virtx vm update www --name web");
  });

  await step("the reservation outlasts the replica", async () => {
    assert.match(await a.must(`virtx replica delete ${vm.uuid} --yes`), /stay reserved/);
    await requireReserved();
    await sites.refuses(1, "virtx vm release web --yes", /remote "b" still has it/);
  });

  await step("a twin that virsh starts is paused, and is critical at both sites", async () => {
    const xml = `<domain type='qemu'><name>twin</name><uuid>${vm.uuid}</uuid><memory unit='MiB'>64</memory>
      <os><type>hvm</type></os></domain>`;
    await a.must(`echo "${xml}" > twin.xml && virsh define twin.xml`);
    await a.shows("virtx vm list", /twin/);
    await sites.refuses(1, "virtx vm start twin", AT_B);
    await a.must("virsh start twin");
    await a.shows("virsh domstate twin", /paused/);
    await sites.refuses(1, "virtx vm resume twin", AT_B);
    const count = "virtx problem list -o 'template={code} {severity}' | grep -c 'vm_at_both_sites critical'";
    for (const desk of [a, b]) await desk.shows(count, /^1/);
    assert.deepEqual(await sites.running(vm), [2]);
    await a.must("virtx vm kill twin --yes && virtx vm delete twin --yes");
    for (const desk of [a, b]) await desk.shows(count, /^0/);
  });

  await step("it returns to its address", async () => {
    await sites.sync(vm);
    await vm.must("vm switchover --force --yes");
    vm.at = 1;
    await vm.check("after the return");
    assert.equal(await addressAtA(), address);
    assert.equal(await a.must("virtx remote vms -o name"), "");
  });

  await step("a promotion by the source's word fetches the last writes", async () => {
    await sites.sync(vm);
    await vm.write();
    await vm.must("vm kill --yes");
    await b.must("virtx replica promote web --yes");
    vm.at = 2;
    await vm.check("after the promotion");
  });

  await step("after the failback, a copy from the trash runs beside it", async () => {
    await sites.until(1, "web", ({ role }) => role === "superseded");
    const entries = async () => new Set((await a.must("virtx trash list -o 'template={id}'")).split("\n"));
    const before = await entries();
    await a.must("virtx replica failback web --yes");
    const [entry] = (await entries()).difference(before);
    await sites.refuses(1, `virtx trash restore ${entry}`, AT_B);
    await a.must(`virtx trash restore ${entry} --name web-old && virtx vm start web-old`);
    await sites.sync(vm);
    const check = await sites.hosts.daemon(2).fetch(`/vms/${vm.uuid}/switchover?dry_run=true`, {
      method: "POST",
    });
    assert.ok(check.ok, await check.text());
    await a.must("virtx vm kill web-old --yes");
  });

  await step("once the remote has deleted it, it can be released and restored", async () => {
    await b.must("virtx vm kill web --yes && virtx vm delete web --storage --yes");
    await sites.until(1, "web", ({ sourcestate }) => sourcestate === "deleted");
    checkScene("vm release", await a.must("virtx vm release web --yes -o json"));
    await sites.refuses(1, "virtx backup restore web", /delete its replica/);
    await b.must("virtx replica delete web --yes");
    await a.must("virtx backup restore web --yes && virtx vm start web && virtx vm kill web --yes");
  });

  await step("the promotion of a lost site skips deleted VMs, and starts those that ran", async () => {
    const deleted = await replicated("app", "--start-order 1");
    await a.must("virtx vm delete app --storage --yes");
    const app = await replicated("app", "--start-order 2");
    const idle = await replicated("idle");
    await a.must("virtx vm start app");
    await sites.until(2, deleted.uuid, ({ sourcestate }) => sourcestate === "deleted");
    await sites.until(2, app.uuid, ({ sourcestate }) => sourcestate === "running");
    assert.match(await b.must("virtx replica list"), /app +from a +deleted/);
    await sites.hosts.host(1).crash();
    assert.match(await b.must("virtx replica promote --from a --confirm-down --yes"), /idle.*stays off/);
    assert.deepEqual(await sites.running(app), [2]);
    assert.deepEqual(await sites.running(idle), []);
    assert.equal((await sites.replica(2, idle.uuid))?.role, "source");
    assert.equal((await sites.replica(2, deleted.uuid))?.role, "replica");
  });
});

Deno.test("a VM on a host that does not serve the remote sends its state and its last writes", async () => {
  await using sites = await TwoSites.up(3);
  await sites.desk(1).shows("virtx host list --state active -o name", /virt3/);
  const vm = await sites.replicatedVm("web");
  await vm.must("vm migrate --host virt3");
  vm.at = 3;
  await sites.sync(vm);
  await vm.write();
  await vm.must("vm kill --yes");
  await sites.until(2, "web", ({ sourcestate }) => sourcestate === "stopped");
  await sites.desk(2).must("virtx replica promote --from a --yes");
  assert.deepEqual(await sites.running(vm), [2]);
  vm.at = 2;
  await vm.check("after the promotion");
  await sites.until(3, "web", ({ role }) => role === "superseded");
  await sites.desk(3).must("virtx replica failback web --yes");
  await sites.refuses(1, `${CREATE} web --host virt1`, AT_B);
});
