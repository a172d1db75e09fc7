// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { pageLab, sees } from "../../../lab/support/page_lab.ts";
import { hasGo, VCSIM_PASSWORD, VCSIM_USER } from "../../../support/imports/vcsim.ts";
import { original, VsphereSite } from "./vsphere_site.ts";

Deno.test("the web UI's wizard imports from vSphere", { ignore: !await hasGo() }, async (t) => {
  await using lab = await pageLab(1);
  await using site = await VsphereSite.start(lab.cluster, 3);
  const { url, fingerprint } = site.simulator;
  await site.simulator.tell(`snapshot ${original(2)}`);
  const page = await lab.signedIn(1, "ann", "admin");
  const jobs = new PageJobs(t, lab.browser, page);

  await jobs.job("log in", "/ui/storage/imports", async () => {
    await jobs.press("Add vSphere login");
    await jobs.fill({ "vCenter or ESXi": url, User: VCSIM_USER, Password: VCSIM_PASSWORD });
    await jobs.isRefused(new RegExp(fingerprint));
    await jobs.look("import-login");
    await jobs.submit({ Fingerprint: fingerprint });
  });

  await jobs.job("import two VMs in the chosen order", "/ui/storage/imports", async () => {
    await sees(page, url);
    await jobs.does("Import VMs");
    assert.ok(await page.getByLabel(original(2)).isDisabled());
    for (const n of [1, 0]) await page.getByLabel(original(n)).check();
    await jobs.look("import-vms");
    await jobs.does("Next", {
      "Network DC0_DVPG0": "bridge=br0",
      "Mount of LocalDS_0": "/vms/ds/esxi",
      "CPU model": "maximum",
    }, "import-targets");
    await page.getByText("Imported", { exact: true }).nth(1).waitFor();
    await jobs.look("imports");
    assert.deepEqual((await lab.api("GET /imports")).items.map(({ name }) => name), [1, 0].map(original));
    await jobs.press(`Undo ${original(0)}`);
    await jobs.isRefused(/first, or both could run/);
  });
});
