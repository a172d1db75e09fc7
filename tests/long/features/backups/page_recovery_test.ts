// SPDX-License-Identifier: GPL-2.0-or-later
/** The forms for backups and snapshots, in a real browser. The host tells whether the page was right. */
import assert from "node:assert/strict";
import { Ceph, RBD } from "../../../../scripts/lab/ceph.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { pageLab, sees } from "../../../lab/support/page_lab.ts";

const LIVE = "Live restore: run it while its disks are copied";

Deno.test("an administrator backs up, restores and reverts in a browser", async (t) => {
  await using lab = await pageLab(1);
  const cli = await CliHost.set(lab.cluster);
  for (const [name, mib] of Object.entries({ shop: 8, wiki: 1, mail: 1, archive: 512 })) {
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

  await ui.job("a new job compresses the VMs that it names", "/ui/backups/jobs", async () => {
    await ui.does("Add backup job", { Name: "nightly", "Only these VMs": "wiki\nmail" }, "job-vms");
    await ui.does("Run nightly");
    await ui.press("Results nightly");
    await dialog.getByText("Completed").nth(1).waitFor();
    assert.deepEqual(await dialog.getByRole("rowheader").allInnerTexts(), ["mail", "wiki"]);
    await ui.look("job-results");
    await requireCompressed(await lab.uuidOf("wiki"));
  });
  await cli.sh("virtx backup job delete nightly --yes"); // so that its schedule cannot meet the other steps

  await cli.must("virtx vm backup archive");
  await ui.job("a live restore shows its progress", await tabOf("archive", "backups"), async () => {
    const entries = { "Name of the new VM": "copy", [LIVE]: true, "Bandwidth limit (MiB/s)": "1" };
    await ui.does(/^Restore as new/, entries, "live-restore");
    await requireRunning("copy");
    await page.goto(await tabOf("copy", "disks"));
    await sees(page, /Copy disks [1-9]\d? %/);
    await ui.look("live-progress");
    await cli.must("virtx vm kill copy --yes && virtx vm delete copy --storage --now --yes");
  });

  await ui.job("a copy is restored with other hardware", await tabOf("archive", "backups"), async () => {
    const entries = { "Name of the new VM": "refitted", "Machine type": "q35", "Video card": "bochs" };
    await ui.does(/^Restore as new/, entries, "restore-hardware");
    const { machine = "", video } = (await lab.vm("refitted")).def;
    assert.match(machine, /q35/);
    assert.equal(video, "bochs");
    await cli.must("virtx vm delete refitted --storage --now --yes");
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

  const { memory } = (await lab.vm("wiki")).def;
  await cli.must("virtx snapshot create wiki small && virtx vm update wiki --memory 128MiB");
  await ui.job("a revert brings the definition back", await tabOf("wiki", "snapshots"), async () => {
    assert.ok((await ui.does("Revert small", {}, "revert-definition")).includes("--definition"));
    assert.deepEqual((await lab.vm("wiki")).def.memory, memory);
  });

  await ui.job("elsewhere: a snapshot is cloned", await tabOf("wiki", "snapshots"), async () => {
    await cli.must("virtx vm update wiki --memory 96MiB");
    await ui.look("snapshot-rows");
    assert.ok(
      (await ui.does("Clone small", { "Name of the clone": "old" }, "snapshot-clone")).includes("--snapshot"),
    );
    const { def } = await lab.vm("old");
    assert.deepEqual(def.memory, memory);
    await cli.must(`qemu-io -c 'read -P 7 0 1M' ${def.osdisk.path}`);
  });

  await cli.must(`set -e; virtx network create lan --subnet 198.51.100.0/24
    virtx vm create --name crm --cpu-model maximum --memory 64MiB --disk 1MiB --net lan --net bridge=br0`);
  const crm = await lab.vm("crm");
  const backupsOfCrm = await tabOf("crm", "backups");
  await ui.job("elsewhere: a stopped VM gets an increment if asked", backupsOfCrm, async () => {
    await ui.does("Back up now");
    assert.ok(
      (await ui.does("Back up now", { "Incremental backup": true }, "backup-stopped")).includes(
        "--incremental",
      ),
    );
    const [first, second] = (await lab.api("GET /vms/{uuid}/backups", { uuid: crm.uuid })).items;
    assert.equal(second?.disks[0]?.parent, first?.name);
    await cli.must(`virtx backup delete crm ${first?.name} --fold --yes`);
  });

  await ui.job("elsewhere: a restore in place moves a NIC", backupsOfCrm, async () => {
    await ui.press(/^Restore crm/);
    await ui.submit(
      { "Network for “lan”": "bridge=br0", "Type “crm” to confirm": "crm" },
      "restore-in-place",
    );
    assert.deepEqual(
      (await lab.vm("crm")).def.nets.map(({ name, mac }) => [name, mac]),
      crm.def.nets.map(({ mac }) => ["br0", mac]),
    );
    await cli.must("virtx network delete lan --yes");
  });

  await ui.job("elsewhere: a copy needs no network in isolation, or gets another", backupsOfCrm, async () => {
    await ui.press(/^Restore in isolation/);
    await sees(dialog, /NIC on lan is left out/);
    await ui.submit({}, "restore-isolated");
    await requireRunning("crm-restored");
    await ui.press(/^Restore as new/);
    await ui.fill({ "Name of the new VM": "crm2" });
    await sees(dialog, /no managed network "lan"/);
    await ui.look("restore-missing");
    await ui.submit({ "Network for “lan”": "bridge=br0", "Network for “br0”": "none" }, "restore-mapped");
    assert.deepEqual((await lab.vm("crm2")).def.nets.map(({ name }) => name), ["br0"]);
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
