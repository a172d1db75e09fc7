// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { visitSharedServer } from "./shared_servers.ts";

const REPLICAS = "/ui/replication/replicas";
const REMOTE_VMS = "/ui/replication/vms";
const REMOTES = "/ui/replication/remotes";

Deno.test("an administrator visits another cluster in the web UI, and moves a VM there", async (t) => {
  await using sites = await TwoSites.up();
  await using browser = await Browser.start();
  await visitSharedServer(t, sites, browser);
  const open = async (n: number) => {
    const body = { name: "ada", role: "admin", expires: Date.now() + 86_400_000 };
    const { token } = await sites.hosts.daemon(n).json<{ token: string }>("POST", "/tokens", body);
    const page = await (await browser.person(`https://${sites.desk(n).host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, token);
    return new PageJobs(t, browser, page);
  };
  const a = await open(1);
  const b = await open(2);
  const vm = await KnownVm.start(sites.hosts, seededRandom(1), "/vms/ds/web", { second: "b.qcow2" });
  await vm.write();

  await a.job("replicating a VM, and switching it over", REPLICAS, async () => {
    await a.does("Replicate a VM", { VM: "web" }, "replicate");
    await sites.until(1, "web", ({ synced }) => synced > 0);
    await a.page.getByText("OK", { exact: true }).waitFor();
    await a.look("replicas");
    await a.does("Switch over web", { "Running guests": "Stop by force" }, "switchover");
    vm.at = 2;
    await vm.check("after the switchover");
    await sites.sync(vm);
    await vm.must("vm kill --yes");
  });

  await a.job("a promotion", REPLICAS, async () => {
    await a.page.getByRole("button", { name: "Promote web" }).waitFor();
    await a.look("kept-replicas");
    await a.press("Promote web");
    await a.page.getByRole("dialog").getByLabel(/^Type /).fill("web");
    await a.submit({}, "promote");
    assert.deepEqual(await sites.running(vm), [1]);
    await sites.until(2, "web", ({ role }) => role === "superseded");
  });

  await b.job("the outdated VM offers a failback, and no start", `/ui/vms/${vm.uuid}`, async () => {
    const note = b.page.getByRole("alert").filter({ hasText: "Its replica was promoted" });
    await note.getByRole("button", { name: /Fail back/ }).waitFor({ timeout: 90_000 });
    await b.page.getByRole("button", { name: "Start", exact: true }).waitFor({ state: "detached" });
    await b.look("outdated-vm");
  });

  await b.job("a failback", REPLICAS, async () => {
    await b.look("outdated-replicas");
    await b.does("Fail back web", {}, "failback");
    assert.equal((await sites.replica(2, "web"))?.role, "replica");
  });

  const confirms = async (jobs: PageJobs, remote: string) =>
    await jobs.page.getByRole("dialog").getByLabel(/^Type /).fill(remote);
  await b.job("releasing a VM that is at the remote", REMOTE_VMS, async () => {
    await b.page.getByRole("button", { name: "Release web" }).waitFor();
    await b.look("vms-at-remotes");
    await b.press("Release web");
    await confirms(b, "web");
    await b.submit({ "Also if the remote has it, or does not answer": true }, "release");
    assert.equal(await sites.desk(2).must("virtx remote vms -o name"), "");
  });

  let db = { uuid: "" };
  await a.job("switching a whole site over", REMOTES, async () => {
    const flags = "--cpu-model maximum --memory 64MiB --disk size=1MiB --start-order 1 --start -q";
    db = { uuid: (await sites.desk(1).must(`virtx vm create --name db ${flags}`)).trim() };
    await sites.desk(1).must("virtx vm replicate db --to b && virtx replica sync web db");
    assert.equal((await sites.replica(1, "db"))?.order, 1);
    await a.press("Switch all over b");
    await confirms(a, "b");
    await a.submit({ "Running guests": "Stop by force" }, "switch-all");
    assert.deepEqual([await sites.running(db), await sites.running(vm)], [[2], [2]]);
  });

  await a.job("promoting a whole site", REMOTES, async () => {
    await sites.desk(2).must("virtx replica sync web db");
    await b.page.close();
    await sites.hosts.killDaemon(2);
    await sites.desk(2).must(`virsh destroy ${db.uuid} && virsh destroy ${vm.uuid}`);
    await a.page.reload();
    await a.look("lost-remote");
    await a.press("Promote all b");
    await confirms(a, "b");
    await a.submit({ "If the source does not answer": "confirm" }, "promote-all");
    assert.deepEqual([await sites.running(db), await sites.running(vm)], [[1], [1]]);
  });
});
