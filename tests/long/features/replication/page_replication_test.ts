// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { seededRandom } from "../../../support/virtual_time.ts";

const REPLICAS = "/ui/replication/replicas";
const REMOTES = "/ui/replication/remotes";

Deno.test("an administrator pairs two clusters and moves a VM between them in the web UI", async (t) => {
  await using sites = await TwoSites.up();
  await using browser = await Browser.start();
  const open = async (n: number) => {
    const body = { name: "ann", role: "admin", expires: Date.now() + 86_400_000 };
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
  await sites.desk(2).must("virtx remote delete a");

  await a.job("deleting a remote", REMOTES, async () => void await a.does("Delete b"));

  let invitation = "";
  await b.job("an invitation", REMOTES, async () => {
    await b.does("Invite a cluster", { Name: "a" }, "invite-remote");
    invitation = /virtx remote add \S+ \S+ \S+/.exec(await b.page.getByRole("dialog").innerText())?.[0] ?? "";
    assert.ok(invitation);
  });

  await a.job("accepting it", REMOTES, async () => {
    await a.does("Accept an invitation", { Invitation: invitation, Name: "b" }, "add-remote");
    await a.page.getByText("online").waitFor();
    await a.look("remotes");
  });

  await a.job("replicating a VM, and switching it over", REPLICAS, async () => {
    await a.does("Replicate a VM", { VM: "web" }, "replicate");
    await sites.until(1, "web", ({ synced }) => synced > 0);
    await a.look("replicas");
    await a.does("Switch over web", { "Stop the guest by force": true }, "switchover");
    vm.at = 2;
    await vm.check("after the switchover");
    await sites.sync(vm);
    await vm.must("vm kill --yes");
  });

  await a.job("a promotion", REPLICAS, async () => {
    await a.press("Promote web");
    await a.page.getByRole("dialog").getByLabel(/^Type /).fill("web");
    await a.submit({}, "promote");
    assert.deepEqual(await sites.running(vm), [1]);
    await sites.until(2, "web", ({ role }) => role === "superseded");
  });

  await b.job("a failback", REPLICAS, async () => {
    await b.does("Fail back web", {}, "failback");
    assert.equal((await sites.replica(2, "web"))?.role, "replica");
  });
});
