// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, pageLab, sees } from "../lab/support/page_lab.ts";
import { publicKey } from "../support/ssh_keys.ts";

const NAS = "/vms/ds/nas";

Deno.test("forms have defaults that do their job, and keep what they do not show", async (t) => {
  await using lab = await pageLab(1);
  const cli = await CliHost.set(lab.cluster);
  const ui = new PageJobs(t, lab.browser, await lab.signedIn(1, "root", "admin"));
  const form = ui.page.getByRole("dialog");
  const uuid = (await cli.must("virtx vm create -q web --memory 64MiB --disk size=1MiB")).trim();

  await ui.job("the form warns of a job beside the disks", "/ui/backups/jobs", async () => {
    await ui.press("Add backup job");
    await ui.fill({ Name: "nightly" });
    await sees(form, /would be lost with the disks/);
  });

  await ui.job("a new VM never counts as backed up", "/ui/", async () => {
    const tile = ui.page.getByRole("link", { name: /VMs with scheduled backups/ });
    await sees(tile, /0\s*of 1/);
    await cli.must("virtx vm create db --memory 64MiB --disk size=1MiB");
    await sees(tile, /of 2/);
    assert.match(await tile.innerText(), /0\s*of 2/);
  });

  await cli.must(`mkdir ${NAS} && mount -t tmpfs nas ${NAS}`);
  await cli.shows("virtx storage add nas --backups-only >&2 && echo added", /added/);
  await cli.shows("virtx storage list -o json", /"backups_only": true/);

  await ui.job("a job goes to the pool that is only for backups", "/ui/backups/jobs", async () => {
    const words = await ui.does("Add backup job", { Name: "nightly" }, "default-job");
    assert.equal(words[words.indexOf("--pool") + 1], NAS);
    assert.match(await cli.must("virtx backup job list"), /\/vms\/ds\/nas/);
  });

  await ui.job("so does a single backup", `/ui/vms/${uuid}/backups`, async () => {
    await ui.press(/^Back up/);
    await sees(form, /copied to \/vms\/ds\/nas/);
    await ui.submit();
    await cli.shows(`find ${NAS} -name '*.qcow2'`, /disk0/);
  });

  await ui.job("a team gets the only network, or a warning", "/ui/access/teams", async () => {
    await ui.press("Create team");
    await ui.fill({ Name: "red" });
    await sees(form, /can have no network/);
    await ui.submit();
    await cli.must("virtx network create lan --no-nat");
    await ui.does("Create team", { Name: "blue" }, "default-team");
    assert.match(await cli.must("virtx team get blue"), /\blan\b/);
  });
  await ui.page.context().close();

  await cli.must(
    `printf '${publicKey()} ann\\n${publicKey("B")} bob\\n' > keys; ` +
      "virtx vm create --name shop1 --memory 128MiB " +
      "--os windows --cpus sockets=2 --image tiny-linux --disk size=64MiB,bus=sata --disk size=8MiB " +
      "--net bridge=br0,model=e1000,vlan=20 --net bridge=br0 --custom tier=web --ssh-key keys " +
      "--package vim --description 'Shop front end\nOwner: web team'",
  );
  const page = await lab.signedIn(1, "ann", "operator");
  const overview = `/ui/vms/${await lab.uuidOf("shop1")}`;

  await t.step("a VM like another one differs only in its name, paths and MAC addresses", async () => {
    await page.goto(overview);
    await sees(page, "Bridge br0, VLAN 20");
    await page.getByRole("link", { name: "New VM like this" }).click();
    await page.getByLabel("Name").fill("shop2");
    await sees(page, "Also taken from shop1");
    await sees(page, "shop2 will be created");
    await lab.browser.inspect(page, "like");
    await page.getByLabel("Start it afterwards").uncheck();
    await button(page, "Create VM").click();
    await sees(page, "shop2 was created");
    const exported = (vm: string) =>
      cli.must(`virtx vm export ${vm} | sed '/mac:/d; /^genid:/d; s/${vm}/VM/'`);
    assert.equal(await exported("shop2"), await exported("shop1"));
  });

  await t.step("an edit keeps line breaks, and a new disk skips a file that was left", async () => {
    await cli.must("virtx vm update shop1 --remove-disk /vms/ds/shop1/disk1.qcow2");
    const { def: before } = await lab.vm("shop1");
    await page.goto(`${overview}/edit`);
    await page.getByLabel("Description").press("Control+End");
    await page.keyboard.type("!");
    await button(page, "Add a disk").click();
    await sees(page, "disk2.qcow2");
    await lab.browser.inspect(page, "lines");
    await button(page, "Save changes").click();
    await sees(page, "shop1 was changed");
    const { def } = await lab.vm("shop1");
    assert.deepEqual(
      { ...def, disks: def.disks.map(({ path }) => path) },
      { ...before, description: "Shop front end\nOwner: web team!", disks: ["/vms/ds/shop1/disk2.qcow2"] },
    );
  });

  await t.step("without a trash, disks are only deleted after the VM's name is typed", async () => {
    await lab.cluster.startDaemon(1, { args: ["--trash-hours", "0"] });
    await page.goto(`/ui/vms/${await lab.uuidOf("shop2")}`);
    await button(page, "More").click();
    await button(page, "Delete").click();
    const dialog = page.getByRole("dialog");
    const confirm = button(dialog, "Delete shop2 and its 2 disks");
    await sees(dialog, "The trash is disabled, so the disks are deleted permanently.");
    await dialog.getByLabel("Type “shop2” to confirm").fill("shop1");
    assert.ok(await confirm.isDisabled());
    await lab.browser.inspect(page, "delete-permanently");
    await dialog.getByLabel("Type “shop2” to confirm").fill("shop2");
    await confirm.click();
    await sees(page, "shop2 was deleted");
    assert.equal(await cli.must("find /vms/ds -path '*shop2*' -name '*.qcow2'"), "");
    assert.deepEqual((await lab.api("GET /trash")).items, []);
  });
  lab.browser.assertBlameless();
});
