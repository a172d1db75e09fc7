// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab } from "../lab/support/page_lab.ts";
import { atTerminal } from "../support/at_terminal.ts";

Deno.test("an administrator sets and overrides memory limits in the browser", async (t) => {
  await using lab = await pageLab(2);
  const { cluster, api } = lab;
  const cli = await CliHost.set(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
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
        atTerminal("virtx host history virt2 --range hour"),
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
