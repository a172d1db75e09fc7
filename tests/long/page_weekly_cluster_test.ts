// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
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
