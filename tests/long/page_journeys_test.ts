// SPDX-License-Identifier: GPL-2.0-or-later
/** Four whole jobs of an administrator, done in the browser alone. The shell only sets scenes and checks. */
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, pageLab, rowOf, sees } from "../lab/support/page_lab.ts";
import { installServingGuest } from "../lab/support/lab_daemon.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { startSpinningGuest } from "../lab/support/spinning_guest.ts";

const FLEET = Array.from({ length: 13 }, (_, at) => `app${at + 1}`);

Deno.test("an administrator's journeys need neither the manual nor a shell", async (t) => {
  await using lab = await pageLab(2);
  const cli = await CliHost.set(lab.cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  const create = "virtx vm create --cpu-model maximum --memory 32MiB --disk size=8MiB";
  const navigate = (name: string) =>
    page.getByRole("navigation", { name: "Main navigation" }).getByRole("link", { name }).click();
  /** The file to which the guest writes, which is another one after a snapshot. */
  const diskOf = async (name: string) =>
    /\/vms\/\S+/.exec(await cli.must(`virsh domblklist ${await lab.uuidOf(name)}`))?.[0];
  const write = async (name: string, byte: number) =>
    await cli.must(`qemu-io -c 'write -P ${byte} 0 4M' ${await diskOf(name)}`);
  const holds = async (name: string, byte: number) =>
    (await cli.sh(`qemu-io -r -U -c 'read -P ${byte} 0 4M' ${await diskOf(name)}`)).code === 0;

  await ui.job(
    "patch night: two hosts are emptied in turn, and a drain that stalls says why",
    "/ui/",
    async () => {
      await cli.must(`${create} mail --host virt2 --start && virtx host cordon virt1`);
      const hostOfMail = async () => (await lab.vm("mail")).runinfo.host;
      const openHost = async (name: string) => {
        await navigate("Hosts");
        await rowOf(page, name).getByRole("link", { name, exact: true }).click();
      };
      const drain = async (name: string) => {
        await openHost(name);
        await button(page, "Drain").first().click();
        await button(dialog, `Drain ${name}`).click();
      };
      const resume = async (name: string) => {
        await button(page, "Exit maintenance").click();
        await button(dialog, `Resume ${name}`).click();
        await sees(page.locator(".heading"), /^Active$/);
      };
      await drain("virt2");
      await sees(page.locator("main .note"), /mail: no host can take it/);
      await sees(page, /Do not reboot it yet/);
      await navigate("Cluster");
      await sees(page.locator(".problems"), /has ended, but 1 VM still runs there/);
      await ui.look("journey-stalled");
      await openHost("virt1");
      await ui.does("Uncordon");
      await drain("virt2");
      await sees(page.locator(".heading"), "Empty: safe to reboot");
      assert.equal(await hostOfMail(), lab.cluster.uuid(1));
      await resume("virt2");
      await until(
        "mail to return",
        async () => await hostOfMail() === lab.cluster.uuid(2) || undefined,
        120_000,
      );

      await cli.must(`${create} wiki --host virt1 --start`);
      await drain("virt1");
      await sees(page.locator(".heading"), "Empty: safe to reboot");
      assert.equal((await cli.must("virsh list --name")).trim(), "");
      await resume("virt1");
      await navigate("Cluster");
      await page.getByRole("link", { name: /Hosts active 2 of 2/ }).waitFor();
      await page.getByText(/still runs there/).waitFor({ state: "detached" });
    },
  );

  await ui.job("snapshots: 13 VMs get one, two are reverted, and all are cleaned up", "/ui/vms", async () => {
    await cli.must(
      `set -e; for name in ${FLEET.join(" ")}; do ${create} $name --host virt1 --tag env=prod; done`,
    );
    await page.getByLabel("Search the VMs").fill("prod");
    await sees(page.locator(".heading"), /^13 /);
    await page.getByLabel("Select all").check();
    await ui.look("journey-list");
    await button(page.locator(".chosen"), "More").click();
    await ui.does("Take snapshot", { Name: "pre-patch" });
    await sees(page, "13 VMs were snapshotted");
    for (const name of ["app2", "app3", "app4"]) await write(name, 7);

    await navigate("Backups");
    await page.getByRole("link", { name: "Snapshots", exact: true }).click();
    const row = (name: string) => rowOf(page, name).getByRole("cell").last();
    assert.deepEqual([await row("app1").innerText(), await row("app4").innerText()], ["1 MiB", "5 MiB"]);
    for (const name of ["app2", "app3"]) await page.getByLabel(`Select pre-patch of ${name}`).check();
    await ui.look("journey-snapshots");
    assert.deepEqual(await ui.does("Revert"), ["snapshot", "revert", "app2", "app3", "pre-patch"]);
    await sees(page, "2 VMs were reverted");
    assert.deepEqual(
      [await holds("app2", 0), await holds("app3", 0), await holds("app4", 7)],
      [true, true, true],
    );
    await ui.press("Select all 13");
    const update = await ui.does(
      "Edit",
      { Name: "patched", Description: "tested" },
      "journey-snapshots-edit",
    );
    assert.deepEqual(update.slice(-5), ["pre-patch", "--name", "patched", "--description", "tested"]);
    await sees(page, "Updated 13 snapshots");
    assert.deepEqual(
      (await lab.api("GET /snapshots")).items.map(({ name, description }) => `${name}: ${description}`),
      FLEET.map(() => "patched: tested"),
    );
    await page.getByLabel("Select patched of app4").waitFor();
    await ui.press("Select all 13");
    await ui.does("Delete");
    await sees(page, "No snapshots.");
    assert.deepEqual((await lab.api("GET /snapshots")).items, []);
    assert.ok(await holds("app4", 7));
  });

  await ui.job("ransomware: a VM is isolated, and a clean copy starts in isolation", "/ui/", async () => {
    await cli.must(`${create} files --host virt1 --net bridge=br0 --description 'Invoices of accounting'`);
    await write("files", 1);
    await cli.must("virtx vm backup files");
    await write("files", 6);
    await cli.must("virtx vm start files");
    const isCutOff = async (name: string) =>
      assert.match(await cli.must(`virsh dumpxml ${await lab.uuidOf(name)}`), /<link state='down'/);

    await page.keyboard.press("Control+k");
    await dialog.getByRole("combobox").fill("invoices");
    await page.getByRole("option", { name: /^files/ }).click();
    await ui.press("More");
    await ui.does("Isolate");
    await sees(page, "Isolated from all networks");
    await isCutOff("files");

    await navigate("Backups");
    await page.getByLabel("Select files").check();
    await ui.press("Verify");
    await button(dialog, "Verify").click();
    await sees(rowOf(page, "files"), /^Verified$/);
    await page.getByRole("link", { name: "files", exact: true }).click();
    await ui.does(/^Keep files/, { Note: "Last clean one" });
    await sees(page, /^Protected$/);
    await ui.look("journey-backups");
    await ui.does(/^Restore in isolation/, { Host: "virt1" });
    await isCutOff("files-restored");
    assert.ok(await holds("files-restored", 1));
    await navigate("VMs");
    await page.getByRole("link", { name: "files-restored" }).click();
    await sees(page.locator(".heading"), "Running");
    await ui.does("Reconnect");
    await page.getByText("Isolated from all networks").waitFor({ state: "detached" });
    assert.doesNotMatch(
      await cli.must(`virsh dumpxml ${await lab.uuidOf("files-restored")}`),
      /<link state='down'/,
    );
    await cli.must("virtx vm kill files files-restored --yes");
  });

  await ui.job(
    "a slow VM on a busy host names its IOPS limit, which is raised from there",
    "/ui/vms",
    async () => {
      await installServingGuest(cli.host, "/vms/ds/db.qcow2");
      await cli.must(
        `virtx vm create db --host virt1 --cpu-model maximum --memory 384MiB --cpu-pin 0 --start \
      --disk path=/vms/ds/db.qcow2,man=managed --disk size=32MiB,iops=5`,
      );
      await using guest = await ServingGuest.find(cli, "db");
      await guest.run(
        "while :; do dd if=/dev/zero of=/dev/vdb bs=4k count=1 conv=fsync; done >/dev/null 2>&1 &",
      );
      await startSpinningGuest(cli, "build");
      await page.getByLabel("Search the VMs").fill("db");
      await page.getByRole("link", { name: "db", exact: true }).click();
      await sees(page.locator(".neighbours"), "build");
      await sees(page.locator(".slowness li").first(), /is at its limit of 5 IOPS/);
      await cli.must("virtx vm kill build --yes");
      await sees(page.locator(".series.limit"), "limit of vdb");
      await ui.look("journey-slow");
      await ui.press("Change the limit");
      await page.getByLabel(/^Size of/).fill("64 MiB");
      await page.getByLabel(/^IOPS of/).fill("5000");
      await ui.press("Save changes");
      await sees(page.getByRole("table", { name: "Devices" }), /64 MiB .* at most 5000 IOPS/);
      await ui.look("journey-hardware");
      assert.match(
        await cli.must(`virsh blkdeviotune ${await lab.uuidOf("db")} vdb`),
        /total_iops_sec : 5000\n/,
      );
    },
  );
});
