// SPDX-License-Identifier: GPL-2.0-or-later
/** Statuses and effects in a real browser. Its requests go to virt1, so virt2's answers are forwarded. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, pageLab, sees } from "../lab/support/page_lab.ts";

Deno.test("the web UI shows the effects of changes and of memory limits before they apply", async (t) => {
  await using lab = await pageLab(2);
  const { cluster, api } = lab;
  const cli = await CliHost.set(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  await cli.must("virtx backup job set daily --selector env=prod --schedule '0 0 29 2 *'");
  await cli.must("virtx backup job set idle --selector env=none --schedule '0 0 29 2 *'");
  for (const name of ["a", "b", "c", "d"]) {
    await cli.must(
      `virtx vm create --name ${name} --memory 32MiB --disk size=8MiB --host virt2 --tag env=prod`,
    );
  }
  await cli.must("virtx vm tag a b c d --set tier=web");

  await ui.job("a preview names what VMs lose", "/ui/backups/jobs", async () => {
    await button(page, "Delete daily").click();
    await sees(page.getByRole("dialog"), /4 VMs \(a, b, c, …\) are left without a backup job/);
    await ui.look("effects-job");
    await button(page, "Cancel").click();
    const { stderr } = await cli.sh("virtx vm tag a --set env=staging");
    assert.match(stderr, /^effect: VM a loses backup job "daily"$/m);
  });

  await ui.job("a batch links to its VMs", "/ui/operations", async () => {
    const row = page.getByRole("row").filter({ hasText: "Tag (batch)" }).last();
    await button(row, "and 1 more").click();
    await row.getByRole("link", { name: "d", exact: true }).waitFor();
    await sees(page, 'VM a loses backup job "daily"');
    await ui.look("operations-objects");
  });

  await ui.job("a list of jobs shows which of them do not work", "/ui/backups/jobs", async () => {
    await sees(page.getByRole("row", { name: /^idle/ }), "Backup job selects no VMs");
    await sees(page.getByRole("row", { name: /^daily/ }), "None reported");
    await ui.look("jobs-problems");
  });

  const dialog = page.getByRole("dialog");
  const virt2 = cluster.uuid(2);
  await cli.must(
    "virtx vm create --name web --host virt1 --cpu-model maximum --memory 64MiB --disk 8MiB --start",
  );
  const vmPath = `/ui/vms/${await lab.uuidOf("web")}`;
  const runsOnVirt2 = (): Promise<void> =>
    cli.shows("virtx vm list -o 'template={state} {host}'", /running virt2/);

  await ui.job(
    "a host's history shows its memory without the caches",
    `/ui/hosts/${cluster.uuid(2)}`,
    async () => {
      await cli.shows(
        "virtx host history virt2 --range hour",
        /^Memory without caches +[\d.]+ [MG]iB/m,
      );
      await page.reload();
      await page.getByRole("img", { name: /^Memory in the last hour: in use at most [1-9].*, with caches/ })
        .waitFor();
      await ui.look("host-memory");
    },
  );

  await ui.job("a reserve leaves no memory for guests", `/ui/hosts/${virt2}`, async () => {
    const reserve = (await api("GET /hosts/{uuid}", { uuid: virt2 })).resources.memory.total - 1;
    await ui.does("Edit settings", { "Memory reserve": `${reserve}MiB`, "Memory overcommit ratio": "1.5" });
    const [settings] = (await api("GET /placement/hosts")).items;
    assert.deepEqual([settings?.memoryreserve, settings?.memoryovercommit], [reserve, 1.5]);
  });

  await ui.job("the preview of a drain follows the override", `/ui/hosts/${cluster.uuid(1)}`, async () => {
    await ui.press("Drain for maintenance");
    await dialog.getByText("Stays", { exact: true }).waitFor();
    await dialog.getByLabel("Ignore memory limits").check();
    await dialog.getByText("Moves to virt2").waitFor();
    await ui.press("Cancel");
  });

  await ui.job("a VM migrates and starts there anyway", vmPath, async () => {
    await ui.press("Move");
    await dialog.getByText("No other host can take it now.").waitFor();
    await dialog.getByLabel("Ignore memory limits").check();
    await ui.press("Migrate to virt2");
    await runsOnVirt2();
    await cluster.agreed();
    // A start prefers any host that has the memory.
    await cli.must("virtx vm kill web --yes && virtx host cordon virt1");
    await page.getByRole("button", { name: "Start", exact: true }).first().waitFor();
    await ui.press("More");
    await ui.press("Ignore memory limits and start");
    await ui.press("Start web");
    await runsOnVirt2();
    await cli.must("virtx host uncordon virt1");
  });

  await t.step("the override holds for a start that moves the VM first", async () => {
    await cli.must("virtx vm create late --host virt1 --cpu-model maximum --memory 64MiB --disk 8MiB");
    await assert.rejects(cli.must("virtx vm start late --host virt2"), /memory/);
    assert.match(await cli.must("virtx vm start late --host virt2 --ignore-memory"), /to virt2.*and started/);
  });
});
