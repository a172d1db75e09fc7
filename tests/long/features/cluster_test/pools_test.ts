// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { assertPassed, LEFTOVERS, testCluster } from "../../../lab/support/cluster_checks.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { button, sees } from "../../../lab/support/page_lab.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { LoopDevice } from "../../../support/loop_device.ts";
import { run } from "../../../support/run.ts";

const LOCAL = "/vms/ds/local";
const ALL_CHECKS = "storage start backup restore snapshot migrate";

Deno.test("cluster test on a local pool, and from the web UI", async (t) => {
  await using drives = new AsyncDisposableStack();
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  for (const host of lab.lab.hosts) {
    const { path } = drives.use(await LoopDevice.create(400));
    await run("mkfs.ext4", "-q", path);
    await host.exec(["sh", "-c", `mkdir -p ${LOCAL} && mount ${path} ${LOCAL}`]);
  }
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);

  await t.step("local disks migrate with their guests", async () => {
    assertPassed(await testCluster(cli, "--pool local"), ["virt1", "virt2"], LOCAL, ALL_CHECKS);
    for (const host of lab.lab.hosts) assert.equal(await host.exec(["bash", "-c", LEFTOVERS]), "");
  });

  await t.step("a pool that cannot be written fails it", async () => {
    await lab.host(2).exec(["mount", "-o", "remount,ro", LOCAL]);
    await cli.shows("sleep 2; virtx storage get local", /read.only/);
    const [first] = (await testCluster(cli, "--pool local --host virt2")).filter(({ result }) =>
      result === "failed"
    );
    assert.match(`${first?.check} ${first?.detail}`, /^storage .*read-only/);
    await lab.host(2).exec(["mount", "-o", "remount,rw", LOCAL]);
  });

  await t.step("the web UI runs a test, shows its checks, and downloads a support bundle", async () => {
    await using browser = await Browser.start();
    const page = await (await browser.person(`https://${cli.host.address}:8080`)).newPage();
    await page.goto("/ui/settings/test");
    await signIn(page, (await cli.must("virtx token create me --role admin")).trim());
    await button(page, "Run test").click();
    const form = page.getByRole("dialog");
    await form.getByLabel("Host", { exact: true }).selectOption({ label: "virt2" });
    await form.getByLabel("Pool").selectOption({ label: "/vms" });
    await button(form, "Start").click();
    await page.getByText(/completed: \d+ passed/).waitFor({ timeout: 300_000 });
    await sees(page, "6 passed, 0 failed, 3 skipped");
    await browser.inspect(page, "cluster-test");

    await page.getByRole("link", { name: "Support bundle" }).click();
    await button(page, "Download").click();
    const [download] = await Promise.all([
      page.waitForEvent("download", { timeout: 200_000 }),
      button(form, "Download").click(),
    ]);
    assert.match(await run("tar", "-tzf", await download.path()), /hosts\/virt2\/doctor.json/);
    browser.assertBlameless();
  });
});
