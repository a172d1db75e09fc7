// SPDX-License-Identifier: GPL-2.0-or-later
/** The forms for backups and snapshots, in a real browser. The host tells whether the page was right. */
import assert from "node:assert/strict";
import { Ceph, RBD } from "../../../../scripts/lab/ceph.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { pageLab, sees } from "../../../lab/support/page_lab.ts";

const LIVE = "Live restore: run it while its disks are copied";

Deno.test("a browser asks before it deletes a backup, a volume or snapshots, or restores in place", async (t) => {
  await using lab = await pageLab(1);
  const cli = await CliHost.set(lab.cluster);
  for (const [name, mib] of Object.entries({ shop: 8, mail: 1 })) {
    await cli.must(`virtx vm create --name ${name} --cpu-model maximum --memory 64MiB --disk 512MiB &&
      qemu-io -c 'write -P 7 0 ${mib}M' /vms/ds/${name}/disk0.qcow2`);
  }
  await cli.must("virtx vm start shop");
  const shop = await lab.uuidOf("shop");
  const page = await lab.signedIn(1, "ann", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  const tabOf = async (vm: string, tab: string): Promise<string> => `/ui/vms/${await lab.uuidOf(vm)}/${tab}`;
  const backupsOf = async (uuid: string): Promise<readonly string[]> =>
    (await lab.api("GET /vms/{uuid}/backups", { uuid })).items.map(({ name }) => name);
  const requireCompressed = async (uuid: string): Promise<void> => {
    const [oldest] = await backupsOf(uuid);
    const image = `/vms/ds/.virtxd/backups/${uuid}/${oldest}/disk0.qcow2`;
    assert.match(await cli.must(`qemu-img check ${image}`), /100.00% compressed/);
  };
  const requireRunning = (vm: string): Promise<void> =>
    cli.shows(`virtx vm get ${vm} --state -o 'template={state}'`, /^running/);

  await ui.job("compress a backup, and fold it into the next", await tabOf("shop", "backups"), async () => {
    await ui.does("Back up now", { Compress: true }, "backup-compress");
    await ui.does("Back up now");
    await sees(page, /2 backups take/);
    const [first, second] = await backupsOf(shop);
    const row = page.getByRole("row").filter({ has: page.getByTitle(`Backup ${first}`) });
    await row.getByRole("button", { name: /^Other actions/ }).click();
    await row.getByRole("button", { name: /^Delete shop/ }).click();
    assert.ok((await ui.submit({}, "backup-fold")).includes("--fold"));
    assert.deepEqual(await backupsOf(shop), [second]);
    await requireCompressed(shop);
  });

  await ui.job("a running VM is restored live, in place", await tabOf("shop", "backups"), async () => {
    const before = (await lab.vm("shop")).def.osdisk.path;
    await ui.does(/^Restore shop/, {
      "Power it off if it runs, and start it afterwards": true,
      [LIVE]: true,
      "Type “shop” to confirm": "shop",
    }, "live-in-place");
    await requireRunning("shop");
    await cli.shows(`virsh dumpxml --inactive ${shop} | grep -c virtxd-streams`, /^0/);
    const { path } = (await lab.vm("shop")).def.osdisk;
    assert.notEqual(path, before);
    await cli.must(`qemu-io -r -U -c 'read -P 7 0 8M' ${path}`);
  });

  await ui.job("an RBD pool is added and checked, and a stray volume is deleted", "/ui/storage", async () => {
    const ceph = await Ceph.ofLab(lab.cluster.lab.lab.record);
    const { url, key } = ceph.login;
    const words = await ui.does("Add pool", { Type: "rbd", URL: url, Key: key }, "pool-rbd");
    assert.deepEqual(words, ["storage", "add", url]);
    await page.keyboard.press("Escape");
    await ui.does(`Check ${RBD}`);
    await ui.press("Close");
    assert.deepEqual((await lab.api("GET /storage")).network?.map(({ path }) => path), [RBD]);
    await ceph.run("rbd", "create", "vms/left", "--size=8M");
    await page.getByRole("link", { name: RBD, exact: true }).click();
    await page.getByRole("button", { name: "Delete left" }).waitFor();
    await ui.look("volumes");
    await ui.does("Delete left", { "Type “left” to confirm": "left" });
    await sees(page, "The pool is empty.");
  });

  await cli.must("virtx snapshot create mail monday");
  await ui.job("a move to Ceph drops snapshots only if asked", await tabOf("mail", "disks"), async () => {
    await ui.press("Move disk0.qcow2");
    await ui.fill({ Pool: RBD });
    await sees(dialog, /has snapshots that cannot move.*monday/);
    await ui.look("move-refused");
    await ui.fill({ "Delete snapshots that cannot move along": true });
    await sees(dialog, /are deleted: monday/);
    await ui.submit({}, "move-drop");
    const { uuid, def } = await lab.vm("mail");
    assert.ok(def.osdisk.path.startsWith(RBD));
    assert.deepEqual((await lab.api("GET /vms/{uuid}/snapshots", { uuid })).items, []);
  });
});
