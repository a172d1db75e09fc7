// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { joinCommand, secureCluster } from "../../scripts/lab/bare_host.ts";
import { until } from "../../scripts/lab/until.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { Browser, signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { runInProcess } from "../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../support/daemon_process.ts";
import { run } from "../support/run.ts";
import { guestfsEnvironment } from "../../scripts/test/guestfs.ts";
import { awaitRebootRequest, hasAskedForReboot, interceptReboot } from "./support/reboots.ts";

const PATIENCE_MS = 600_000;

Deno.test("an administrator looks after the cluster in the web UI", async (t) => {
  await using lab = await pageLab(2);
  const { cluster, api } = lab;
  const cli = await CliHost.set(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  const create = "virtx vm create --cpu-model maximum --memory 32MiB --disk size=8MiB --host virt1 --start";
  await cli.must("virtx host set virt1 --tags gpu");
  await cli.must(`${create} db && ${create} render --custom virtx.host-tags=gpu`);
  const db = await lab.uuidOf("db");
  const whereabouts = async () => {
    await cluster.agreed();
    return (await api("GET /vms")).items.map(({ fields: { name, host, runstate } }) => [name, host, runstate])
      .sort();
  };

  await ui.job("N+1 capacity", "/ui/hosts", async () => {
    const capacity = page.locator(".card").filter({ has: page.getByRole("heading", { name: "Capacity" }) });
    const agrees = async (verdict: RegExp, exitCode: number) => {
      await sees(capacity, verdict);
      await ui.settled();
      const { code, stdout } = await cli.sh(await capacity.locator("code").textContent() ?? "");
      assert.equal(code, exitCode);
      assert.match(stdout, verdict);
    };
    await agrees(/Does not fit without virt1: 1 of 2 VMs/, 1);
    await sees(capacity, /virt2: it lacks the tag "gpu"/);
    await ui.look("capacity");
    await ui.fill(
      { "If the cluster loses": "virt2", "And gets new VMs": "2", "Memory of each": "64MiB" },
      capacity,
    );
    await agrees(/Fits without virt2: 2 VMs would get a host/, 0);
    await ui.fill({ "Memory of each": "900GiB" }, capacity);
    await agrees(/Does not fit without virt2: 2 of 2 VMs/, 1);
    await capacity.locator("code").scrollIntoViewIfNeeded();
    await ui.look("capacity-added");
  });

  await ui.job("rebalance", "/ui/hosts", async () => {
    await ui.press("Rolling reboot");
    await sees(dialog, /Cannot reboot host "virt1": render would stay there/);
    await ui.press("Cancel");
    await cli.must("virtx host set virt1 --tags '' && virtx host set virt2 --tags gpu");
    await ui.press("Rebalance");
    await ui.fill({ "Minimum gain (%)": "100" });
    await sees(dialog, /Migrate render from virt1 to virt2/);
    assert.deepEqual(await ui.submit({}, "rebalance"), ["cluster", "rebalance", "--gain", "100", "--apply"]);
    await cli.shows("virtx vm list", /^db +running +virt1[^]*^render +running +virt2/m);
    await ui.press("Rebalance");
    await sees(dialog, /No migrations are needed/);
  });

  await ui.job("scheduled snapshots", `/ui/vms/${db}/snapshots`, async () => {
    const job = async () => (await api("GET /snapshot-jobs")).items[0];
    const taken = async () => (await api("GET /vms/{uuid}/snapshots", { uuid: db })).items;
    await ui.press("Schedule");
    await ui.press("Add snapshot job");
    await ui.fill({
      "Name": "often",
      "Repeat": "Custom",
      "Cron expression": "* * * * *",
      "Keep daily": "20",
    });
    await ui.isRefused(/at most 19 snapshots/);
    const words = await ui.submit({ "Keep daily": "", "Keep last": "2" }, "snapshot-job-form");
    const settings = { only: [db], vms: 1, schedule: "* * * * *", keep: { last: 2 } };
    assert.partialDeepStrictEqual(await job(), settings);
    await ui.look("snapshot-jobs");
    await until("a scheduled snapshot", async () => (await taken())[0], PATIENCE_MS, 2_000);
    await ui.does("Run often");
    await until("another one", async () => (await taken())[1], PATIENCE_MS, 2_000);
    await ui.does("Edit often", { Enabled: false });
    assert.partialDeepStrictEqual(await job(), { only: [db], enabled: false });
    await ui.does("Delete often");
    assert.equal(await job(), undefined);
    await cli.host.exec(["virtx", ...words]);
    assert.partialDeepStrictEqual(await job(), settings);
    await cli.must("virtx snapshot job delete often");
    await page.goto(`/ui/vms/${db}/snapshots`);
    await sees(page, "Taken by job often");
    await ui.look("scheduled-snapshots");
  });

  await ui.job("protection from deletion", `/ui/vms/${db}/options`, async () => {
    const protect = async (isOn: boolean) => {
      await ui.fill({ "Deletion protection": isOn }, page.locator("main"));
      await ui.press("Save changes");
      await sees(page, "was changed");
      assert.equal((await lab.vm("db")).def.deletion_protection ?? false, isOn);
    };
    await protect(true);
    assert.match((await cli.sh("virtx vm delete db --force --yes")).stderr, /deletion protection is on/);
    await cli.must("virtx vm kill db --yes");
    await page.reload();
    await ui.press("More");
    await page.locator(".menu").getByRole("button", { name: "Delete" }).click();
    await sees(dialog, /deletion protection is on/);
    await ui.look("protected");
    await dialog.getByRole("button", { name: /^Delete db/, disabled: true }).waitFor();
    await cli.must("virtx vm start db");
    await page.goto(`/ui/vms/${db}/options`);
    await protect(false);
  });

  await ui.job(
    "rolling reboot, of the host that was asked first and without the tab",
    "/ui/hosts",
    async () => {
      const [first, second] = [cluster.host(1), cluster.host(2)];
      await cli.must("virtx host set virt1 --tags gpu");
      for (const host of [first, second]) await interceptReboot(host);
      const before = await whereabouts();
      await ui.press("Rolling reboot");
      await ui.fill({ Hosts: "virt1\nvirt2" });
      await sees(dialog, "Reboot virt2, after migrating 1 VM");
      assert.deepEqual(await ui.submit({}, "reboot-form"), ["cluster", "reboot", "virt1", "virt2"]);
      await awaitRebootRequest(first);
      await sees(page, /^Rebooting$/);
      await ui.look("reboot-running");
      await page.close();
      await first.crash();
      assert.equal(await hasAskedForReboot(second), false);
      await cluster.boot(1);
      await awaitRebootRequest(second);
      await second.crash();
      await cluster.boot(2);
      const desk = await CliHost.set(cluster, 2);
      await desk.shows("virtx cluster reboot --status", /has completed: 2 of 2 done/);
      assert.deepEqual(await whereabouts(), before);
      await cluster.settled();
    },
  );
});

/** On libvirt's test driver, since lab hosts cannot build the appliance of libguestfs. */
Deno.test("an administrator restores one file in the web UI", async (t) => {
  const env = await guestfsEnvironment();
  await using root = await daemonStorage({ forExecutable: true });
  await using daemon = DaemonProcess.spawn(root, [], env, EXECUTABLE);
  const server = await daemon.ready();
  const name = "Q3 <b> & 100%.txt";
  await Deno.mkdir(root.at("guest/reports/old"), { recursive: true });
  await Deno.writeFile(root.at(`guest/reports/${name}`), crypto.getRandomValues(new Uint8Array(60_000)));
  await run("mke2fs", "-q", "-t", "ext4", "-d", root.at("guest"), root.at("ds/web.raw"), "16M");
  for (const line of ["vm create web --memory 64MiB --disk path=/vms/ds/web.raw", "vm backup web"]) {
    assert.equal((await runInProcess(`${line} --server ${server}`)).code, 0, line);
  }
  await using browser = await Browser.start();
  const page = await (await browser.person(server)).newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  const ui = new PageJobs(t, browser, page);

  await ui.job("restore one file", "/ui/backups", async () => {
    await ui.press(/^Files web/);
    await ui.press("reports/");
    const downloading = page.waitForEvent("download");
    await page.getByRole("link", { name: `Download ${name}` }).click();
    await run("cmp", await (await downloading).path(), root.at(`guest/reports/${name}`));
    assert.deepEqual((await ui.command()).slice(0, 4), ["backup", "files", "web", `/reports/${name}`]);
    await ui.look("backup-files");
  });
});

Deno.test("an administrator adds a host in the web UI", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  const [first, second] = [lab.host(1), lab.host(2)];
  await secureCluster([first], silentProgress);
  await using browser = await Browser.start();
  const page = await (await browser.person(`https://${first.address}:8080`)).newPage();
  await page.goto("/");
  await signIn(page, (await first.exec(["virtx", "token", "create", "ada", "--role", "admin"])).trim());
  const ui = new PageJobs(t, browser, page);

  await ui.job("add a host", "/ui/hosts", async () => {
    await ui.press("Add a server");
    await ui.does("Add host");
    const command = joinCommand(await page.locator("dialog samp").innerText());
    await ui.press("Close");
    await second.exec([...command, "--force"], { timeoutMs: PATIENCE_MS });
    await sees(page, /^2 hosts$/);
    assert.match(await first.exec(["virtx", "host", "list"]), /^virt2 +active/m);
  });
});
