// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost, DESK } from "../../../lab/support/cli_host.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { pageLab, sees } from "../../../lab/support/page_lab.ts";
import { NODE_URL, ProxmoxNodes, SITE } from "./proxmox_nodes.ts";

Deno.test("the web UI's wizard imports from a Proxmox node", async (t) => {
  await using lab = await pageLab(1);
  const desk = await CliHost.set(lab.cluster);
  await using nodes = await ProxmoxNodes.start(desk);
  await desk.must(`cd ${SITE}; seq 9000 >data; truncate -s 1M data`);
  await nodes.addVolume("pve1", "vm-100-disk-0", `${SITE}/data`);
  await nodes.define("pve1", 100, ["name: mail", "memory: 64", "virtio0: local-lvm:vm-100-disk-0,size=1M"]);
  await nodes.addContainer("pve2", 200);
  const page = await lab.signedIn(1, "ann", "admin");
  const jobs = new PageJobs(t, lab.browser, page);

  await jobs.job("log in with a key", "/ui/storage/imports", async () => {
    await jobs.press("Add login");
    await jobs.fill({ Server: NODE_URL, "Private SSH key": await desk.must(`cat ${DESK}/key`) });
    await jobs.isRefused(/host key SHA256:/);
    await jobs.look("import-login-proxmox");
    await jobs.submit({ Fingerprint: await nodes.fingerprint("host1") });
  });

  await jobs.job("import a VM from LVM-thin", "/ui/storage/imports", async () => {
    await sees(page, NODE_URL);
    await jobs.does("Import VMs");
    await sees(page, "Containers cannot be imported: 200.");
    await page.getByLabel("mail").check();
    await jobs.does("Next", { "CPU model": "maximum" });
    await page.getByText("Imported", { exact: true }).waitFor();
    await desk.must(`qemu-img compare ${SITE}/data /vms/ds/mail/disk0.qcow2`);
  });

  await jobs.job("override an obstacle of a single import", "/ui/vms?import=1", async () => {
    await desk.must(`install -D ${SITE}/data /vms/ds/old/vm-101-disk-0.raw
      printf 'name: asleep\\nlock: suspended\\nvirtio0: lvm:vm-101-disk-0\\n' >/vms/ds/old/101.conf`);
    await jobs.fill({ "Or a path on the shared storage": "/vms/ds/old/101.conf" });
    await jobs.press("Continue");
    await sees(page, "use “Import it anyway”");
    assert.match((await jobs.submit({ "Import it anyway": true })).join(" "), /--allow suspended/);
    await desk.must(`qemu-img compare ${SITE}/data /vms/ds/asleep/disk0.qcow2`);
  });
});
