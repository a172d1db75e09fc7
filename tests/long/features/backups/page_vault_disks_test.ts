// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { sees } from "../../../lab/support/page_lab.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { pairVault } from "../../../lab/support/vault_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const PULL = "virtx vault pull berlin";

Deno.test("a vault and its source's report follow each disk, in the CLI and the web UI", async (t) => {
  await using sites = await TwoSites.up();
  await using browser = await Browser.start();
  const step = dependentSteps(t);
  const source = sites.desk(1);
  const vault = sites.desk(2);
  const open = async (n: number, path: string) => {
    const body = { name: "ann", role: "admin", expires: Date.now() + 86_400_000 };
    const { token } = await sites.hosts.daemon(n).json<{ token: string }>("POST", "/tokens", body);
    const page = await (await browser.person(`https://${sites.desk(n).host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, token);
    await page.goto(path);
    return new PageJobs(t, browser, page);
  };
  const create = "virtx vm create -q --cpu-model maximum --memory 64MiB --name";
  await source.must(`set -e; ${create} db --disk size=16MiB --disk name=data,size=16MiB
    ${create} test --disk size=1MiB
    qemu-io -c 'write -P 1 0 12M' /vms/ds/db/disk0.qcow2; qemu-io -c 'write -P 2 0 2M' /vms/ds/db/disk1.qcow2
    virtx vm backup db test; virtx vm backup db --exclude data`);
  await pairVault(sites, { flags: "--exclude test" });

  await step("--latest brings the disk that the latest backup lacks, and a restore has it", async () => {
    assert.match(await vault.must(`${PULL} --latest`), /2 backups pulled/);
    assert.match(await vault.must("virtx backup restore db --yes 2>&1"), /lacks .*disk1.qcow2, so backup/);
    await vault.must("qemu-io -c 'read -P 2 0 2M' /vms/ds/db/disk1.qcow2");
  });

  await step("a VM that the vault has itself does not fail the pull", async () => {
    await source.must("virtx vm update db --disk name=data,skip-backup=yes && virtx vm backup db");
    assert.match(await vault.must(`${PULL} 2>&1`), /no new backups.*"db" is left out/s);
    assert.match(await vault.must("virtx vault vms berlin 2>&1"), /db: this server has a VM with its UUID/);
    await vault.must("virtx vm delete db --storage --now --yes");
  });

  await step("a disk that is skipped raises the alert", async () => {
    assert.match(await vault.must(PULL), /1 backup pulled/);
    assert.match(await vault.must("virtx vault vms berlin"), /disk1.qcow2 was removed or skipped/);
    const ui = await open(2, "/ui/backups/vaults");
    await ui.press("Show VMs berlin");
    await sees(ui.page, /was removed or skipped/);
    await ui.look("vault-skipped-disk");
    const words = await ui.does("Edit berlin", { VMs: "name=db", "Excluded VMs": "" }, "vault-selection");
    assert.match(words.join(" "), /--selector name=db --exclude none/);
    await sites.refuses(2, "virtx vault update berlin --selector state=running", /only sees backups/);
  });

  await step("the report names the disk that the newest copy lacks, and lists an invitation", async () => {
    // The complete backup stays, since --latest has pulled it.
    assert.match(await vault.must(`virtx vault accept berlin --yes && ${PULL}`), /1 pruned/);
    const ui = await open(1, "/ui/backups/report");
    await source.must("virtx user invite ada --role admin");
    const report = await source.must("virtx report");
    assert.match(report, /1 of 2. For 1 of those, the newer.*disk1.qcow2.*reset of ada.*key of vault/s);
    await ui.page.reload();
    await sees(ui.page, /newer copies lack disks/);
    await ui.look("report-incomplete");
  });

  await step("a vault that deletes its source is unknown there at once", async () => {
    await vault.must("virtx vault delete berlin --yes");
    assert.match(await source.must("virtx report"), /0 of 2. For 2, that is unknown/);
    assert.match(await source.must("virtx problem list -o json; true"), /vault_silent/);
  });
});
