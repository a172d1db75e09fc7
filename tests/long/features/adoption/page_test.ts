// SPDX-License-Identifier: GPL-2.0-or-later
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { pageLab, sees } from "../../../lab/support/page_lab.ts";
import { IMAGES, OldHost, POOL } from "../../../lab/support/old_host.ts";

Deno.test("the web UI adopts a directory", async (t) => {
  await using lab = await pageLab(2);
  const old = new OldHost(lab.cluster.host(1));
  await old.define("old", "old.qcow2");
  await old.sh("virsh snapshot-create-as old monday");
  const page = await lab.signedIn(2, "ann", "admin");
  const jobs = new PageJobs(t, lab.browser, page);

  await jobs.job(
    "libvirt's snapshots",
    `/ui/vms/${await lab.uuidOf("old")}/snapshots`,
    () => sees(page, /of its own: monday/),
  );

  await jobs.job("adopt, import and undo", "/ui/storage/directories", async () => {
    await jobs.look("directories");
    await jobs.does(`Adopt ${IMAGES}`);
    await jobs.does(`Import VMs ${IMAGES}`, {}, "import-vms");
    await old.sh(`virsh domblklist old | grep ${POOL}`);
    await jobs.does(`Undo adoption ${IMAGES}`);
    await sees(page, "Not adopted");
    await old.sh(`virsh domblklist old | grep ${IMAGES}`);
  });
});
