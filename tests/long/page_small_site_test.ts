// SPDX-License-Identifier: GPL-2.0-or-later
/** The jobs of a small site, done in the browser alone. The shell only sets scenes and checks. */
import assert from "node:assert/strict";
import { Browser, signIn } from "../lab/support/browser.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, openTab, rowOf, sees } from "../lab/support/page_lab.ts";
import { TwoSites } from "../lab/support/two_sites.ts";

Deno.test("a small site adds servers, moves and restores VMs, and orders their starts", async (t) => {
  await using sites = await TwoSites.up();
  await using browser = await Browser.start();
  const a = sites.desk(1);
  const b = sites.desk(2);
  await a.must("virtx remote delete b");
  await b.must("virtx remote delete a");
  const open = async (n: number): Promise<PageJobs> => {
    const desk = sites.desk(n);
    const page = await (await browser.person(`https://${desk.host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, (await desk.must("virtx token create ann --role admin")).trim());
    return new PageJobs(t, browser, page);
  };
  const ui = await open(1);
  const other = await open(2);
  const { page } = ui;
  const dialog = page.getByRole("dialog");
  const create = "virtx vm create -q --cpu-model maximum --memory 32MiB --disk size=8MiB";
  await a.must(`set -e; ip link add lan up type bridge
    for name in db dns files; do ${create} $name; done; ${create} web --net bridge=lan --start`);
  await b.must("ip link add office up type bridge");
  const openVm = async (name: string): Promise<void> => {
    await page.goto("/ui/vms");
    await page.getByRole("link", { name, exact: true }).click();
  };
  const invitation = async (): Promise<string> => {
    const text = await dialog.locator("samp").innerText();
    await ui.press("Close");
    return text;
  };
  const names = (): Promise<string[]> => page.locator(".sortable a").allInnerTexts();
  const startFields = (name: string): Promise<string> =>
    a.must(`virtx vm export ${name} | grep -E 'virtx.(auto)?start' || true`);

  await ui.job("one server shows nothing that only a cluster can use", "/ui/", async () => {
    await page.getByRole("heading", { name: "Overview" }).waitFor();
    await ui.look("alone-home");
    const navigation = page.getByRole("navigation", { name: "Main navigation" });
    assert.doesNotMatch(await navigation.innerText(), /Cluster|High availability/);
    await navigation.getByRole("link", { name: "Hosts" }).click();
    await button(page, "Add a server").waitFor();
    assert.equal(await button(page, "(Rebalance|Rolling reboot)").count(), 0);
    await page.getByRole("link", { name: "virt1", exact: true }).first().click();
    await button(page, "Drain").first().waitFor();
    assert.equal(await button(page, "Cordon").count(), 0);
    for (
      const [path, column] of [
        ["/ui/operations", "Started"],
        ["/ui/vms", "Memory"],
        ["/ui/access/audit", "Result"],
      ] as const
    ) {
      await page.goto(path);
      await page.getByRole("columnheader", { name: column }).waitFor();
      assert.equal(await page.getByRole("columnheader", { name: "Host" }).count(), 0, path);
      await ui.look(`alone-${path.split("/").at(-1)}`);
    }
    await page.goto("/ui/vms/new");
    await page.getByLabel("vCPUs", { exact: true }).waitFor();
    assert.equal(await page.getByLabel("Host", { exact: true }).count(), 0);
    await ui.look("alone-new-vm");
    await openVm("db");
    await ui.press("More");
    await page.getByRole("button", { name: /^Move.*there is no other server/, disabled: true }).waitFor();
    await page.getByRole("button", { name: /^Restart.*it is off/, disabled: true }).waitFor();
    await sees(page, "Deletion protection");
    await page.getByText("High availability").first().waitFor({ state: "detached" });
    await ui.look("alone-menu");
  });

  await ui.job("the start order of all VMs is one list", "/ui/vms", async () => {
    await page.getByRole("link", { name: "Start order" }).click();
    await ui.press("Start all at boot");
    await page.getByLabel("Start files at boot").uncheck();
    await ui.press("Move db up");
    await ui.press("Move web up");
    await rowOf(page, "dns").locator(".grip").dragTo(rowOf(page, "db").locator(".grip"));
    await page.getByLabel("Seconds to wait after db").fill("30");
    await page.keyboard.press("Tab");
    assert.deepEqual(await names(), ["dns", "db", "web", "files"]);
    await ui.look("start-order");
    await ui.press("Save");
    await sees(dialog, "Starting at boot from now on: dns, db");
    await button(dialog, "Save").click();
    await sees(page, "3 VMs were updated");
    await page.reload();
    await sees(page, "Starting at boot: 3 of 4 VMs");
    assert.deepEqual(await names(), ["dns", "db", "web", "files"]);
    assert.match(await startFields("db"), /start-delay\W+30/);
    assert.equal(await startFields("files"), "");
  });

  await ui.job("a selection is edited, and a pending value is marked in its row", "/ui/vms", async () => {
    await page.getByLabel("Select all").check();
    await button(page.locator(".chosen"), "Edit").click();
    await ui.submit({ "Memory": "48MiB", "Start at boot": "yes" }, "edit-selection");
    await sees(page, "Updated 4 VMs");
    assert.match(await startFields("files"), /autostart/);
    await openVm("web");
    await openTab(page, "Hardware");
    const memory = page.getByRole("row", { name: /^Memory/ });
    await sees(memory, "Pending");
    assert.equal(await page.getByText("Pending", { exact: true }).count(), 1);
    await ui.look("pending");
    await button(memory, "Restart to apply").click();
    await sees(dialog, "Restart web?");
    await ui.press("Cancel");
  });

  await ui.job(
    "a second server is added, and a running VM moves there in one step",
    "/ui/hosts",
    async () => {
      await ui.press("Add a server");
      await ui.look("add-server");
      await ui.does("Invite a server", { Name: "second" });
      const pasted = await invitation();
      await other.page.goto("/ui/hosts");
      await other.press("Add a server");
      await other.does("Accept an invitation", { Invitation: pasted, Name: "first" });
      await openVm("web");
      await ui.press("Move");
      await sees(dialog.locator(".note.bad"), /\blan\b/);
      await ui.look("move-refused");
      await ui.submit({ "Network for “lan”": "office", "Running guests": "force" }, "move");
      await sees(page, "web is now on second");
      await b.shows("virtx vm list", /web .*running/);
      assert.equal((await a.must("virsh list --name")).trim(), "");
      await a.shows("virtx replica list -o json", /^\[\]/);
    },
  );

  await ui.job("a vault is added, and one list has all restore points of a VM", "/ui/hosts", async () => {
    const write = (byte: number): Promise<string> =>
      a.must(`qemu-io -c 'write -P ${byte} 0 1M' /vms/ds/files/disk0.qcow2`);
    await write(1);
    await a.must(`set -e; virtx vm backup files; virtx backup target add far /var/lib/far <<< password
      virtx backup target upload far files`);
    await write(2);
    await a.must("virtx vm backup files && virtx vm replicate files --to second && virtx replica sync files");
    const [first] = JSON.parse(await a.must("virtx backup list files -o json"));
    await a.must(`virtx backup delete files ${first.name} --fold --yes`);
    await ui.press("Add a server");
    await ui.does("Invite a vault", { Name: "cellar" });
    const pasted = await invitation();
    await other.page.goto("/ui/hosts");
    await other.press("Add a server");
    await other.does("Become a vault", { Invitation: pasted, Name: "office" });
    await a.shows("virtx vault vms cellar", /files/);
    await openVm("files");
    await openTab(page, "Restore points");
    await ui.does("Take snapshot", { Name: "before-upgrade" });
    const rows = page.getByRole("table", { name: "Restore points" }).locator("tbody tr");
    await rows.nth(4).waitFor();
    assert.deepEqual(
      await rows.locator("td[data-label=Where]").allInnerTexts(),
      ["With the VM's disks", "Server second", "Pool /vms", "Vault cellar", "Target far"],
    );
    await sees(rows.nth(3), "An attack with admin rights");
    await ui.look("restore-points");
  });

  await ui.job("each point has one Restore, which leads to what can restore it", "/ui/vms", async () => {
    await a.must("virtx vm update files --deletion-protection yes");
    await openVm("files");
    await openTab(page, "Restore points");
    await ui.press(/^Restore Off-site copy/);
    await dialog.getByRole("button", { name: /^The whole VM.*deletion protection/, disabled: true })
      .waitFor();
    await ui.look("restore-ways");
    await ui.press(/^A copy/);
    await button(dialog, "Fetch").click();
    await ui.submit({ "Name of the new VM": "older" });
    await a.must("qemu-io -r -c 'read -P 1 0 1M' /vms/ds/older/disk0.qcow2");

    await ui.press(/^Restore Replica/);
    await button(dialog, "Open second").waitFor();
    await ui.look("restore-replica");
    await ui.press("Cancel");

    await ui.press(/^Restore Vault copy/);
    await ui.look("restore-vault");
    await other.page.goto(await dialog.locator("samp").innerText());
    await other.does(/^Restore as new files/, { "Name of the new VM": "rescued" });
    await b.must("qemu-io -r -c 'read -P 2 0 1M' /vms/ds/rescued/disk0.qcow2");
  });
});
