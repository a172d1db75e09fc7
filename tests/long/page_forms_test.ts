// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { button, pageLab, sees } from "../lab/support/page_lab.ts";
import { publicKey } from "../support/ssh_keys.ts";

Deno.test("forms keep what they do not show", async (t) => {
  await using lab = await pageLab(1);
  const host = await CliHost.set(lab.cluster);
  await host.must(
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
    const exported = (vm: string) => host.must(`virtx vm export ${vm} | sed '/mac:/d; s/${vm}/VM/'`);
    assert.equal(await exported("shop2"), await exported("shop1"));
  });

  await t.step("an edit keeps line breaks, and a new disk skips a file that was left", async () => {
    await host.must("virtx vm update shop1 --remove-disk /vms/ds/shop1/disk1.qcow2");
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
    assert.deepEqual({ ...def, disks: def.disks.map(({ path }) => path) }, {
      ...before,
      description: "Shop front end\nOwner: web team!",
      disks: ["/vms/ds/shop1/disk2.qcow2"],
    });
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
    assert.equal(await host.must("find /vms/ds -path '*shop2*' -name '*.qcow2'"), "");
    assert.deepEqual((await lab.api("GET /trash")).items, []);
  });
  lab.browser.assertBlameless();
});
