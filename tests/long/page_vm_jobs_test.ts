// SPDX-License-Identifier: GPL-2.0-or-later
/** The jobs on one VM, in a real browser. The API and the disks tell whether they were done. */
import assert from "node:assert/strict";
import type { BackupList, SnapshotList } from "../../lib/model/api.gen.ts";
import { signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { KnownVm } from "../lab/support/known_vm.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, pageLab, rowOf, sees } from "../lab/support/page_lab.ts";
import { seededRandom } from "../support/virtual_time.ts";

Deno.test("an administrator does the jobs of a VM in a browser", async (t) => {
  await using lab = await pageLab(2);
  const { cluster, browser } = lab, cli = await CliHost.set(cluster);
  const page = await lab.signedIn(1, "ann", "admin"), ui = new PageJobs(t, browser, page);
  const get = <T>(path: string): Promise<T> => cluster.daemon(1).json<T>("GET", path);
  const open = async (name: string, tab = ""): Promise<void> =>
    void await page.goto(`/ui/vms/${await lab.uuidOf(name)}/${tab}`);
  const job = (name: string, work: () => Promise<void>): Promise<void> => ui.job(name, "/ui/vms", work);
  const known = async (name: string, tab = ""): Promise<KnownVm> => {
    const vm = await KnownVm.start(cluster, seededRandom(1), `/vms/ds/${name}`);
    await vm.write();
    await open(name, tab);
    return vm;
  };
  const plain = async (name: string, flags = "", tab = ""): Promise<void> => {
    await cli.must(
      `virtx vm create --name ${name} --host virt1 --memory 64MiB --disk 8MiB --net bridge=br0 ${flags}`,
    );
    await open(name, tab);
  };

  await job("snapshots form a tree, and one with memory resumes", async () => {
    const vm = await known("shop", "snapshots"), moment = vm.content;
    const tree = async (): Promise<string[]> =>
      (await get<SnapshotList>(`/vms/${vm.uuid}/snapshots`)).items.map((one) =>
        `${one.parent}>${one.name} ${one.consistency}`
      );
    await ui.press("Take snapshot");
    await ui.submit(
      { Name: "base", Description: "Before <b>2.0</b>", "Include memory": true },
      "snapshot-form",
    );
    await vm.write();
    await ui.press("Take snapshot");
    await ui.submit({ Name: "first-try" });
    await ui.press("Revert base");
    await ui.submit({}, "revert");
    await vm.check("after the revert", moment);
    assert.match(await cli.must(`virsh domstate --reason ${vm.uuid}`), /running \((restored|unpaused)/);
    await ui.press("Take snapshot");
    await ui.submit({ Name: "second-try" });
    assert.deepEqual(await tree(), [">base memory", "base>first-try crash", "base>second-try crash"]);
    await sees(page, "Current state, after second-try");
    await sees(page, "Before <b>2.0</b>");
    await ui.look("snapshots");
    await ui.press("Delete first-try");
    await ui.submit();
    assert.deepEqual(await tree(), [">base memory", "base>second-try crash"]);
    await ui.does("Edit base", { Name: "v1", Description: "Known to work" }, "snapshot-edit");
    assert.deepEqual(await tree(), [">v1 memory", "v1>second-try crash"]);
    await sees(page, "Known to work");
    await vm.must("vm kill --yes");
  });

  await job("a backup is made, verified, restored in three ways, and deleted", async () => {
    const vm = await known("mail", "backups"), moment = vm.content;
    const backups = async () => (await get<BackupList>(`/vms/${vm.uuid}/backups`)).items;
    await ui.press("Back up now");
    await ui.submit({}, "backup-form");
    await ui.press(/^Verify mail/);
    await ui.submit({}, "verify");
    assert.ok((await backups())[0]?.verified);
    await sees(page, /^Verified$/);
    await ui.look("vm-backups");
    await vm.write();
    await ui.press(/^Restore as new/);
    await ui.submit({ "Name of the new VM": "mail2", Host: "virt1" }, "restore-new");
    await (await vm.copy("mail2", moment)).check("the copy");
    await vm.must("vm kill --yes");
    await sees(page, /^Off$/);
    await ui.press(/^Restore mail/);
    await sees(page, /qcow2 is replaced by the backup of /);
    await ui.submit({ "Type “mail” to confirm": "mail" }, "restore");
    await vm.check("in place", moment);
    await vm.must("vm delete --storage --now --yes");
    await page.goto("/ui/backups");
    await sees(page, /^Deleted, [0-9a-f]{8}$/);
    await ui.look("all-backups");
    await ui.press(/^Restore mail/);
    await ui.submit({ Host: "virt1" });
    await vm.check("under its old UUID", moment);
    await open("mail", "backups");
    await ui.press(/^Delete mail/);
    await ui.submit();
    assert.deepEqual(await backups(), []);
  });

  await job("tags are set and found, and settings are no tags", async () => {
    await plain("billing-db-01", "--custom old=1 --start-order 5");
    await ui.press("Change tags");
    await page.getByRole("button", { name: "Remove old=1" }).waitFor();
    await ui.fill({ Tags: "web" });
    await sees(page, "Set: web=true.");
    await ui.submit({ Tags: "tier=db\nowner=web team" }, "tags");
    assert.deepEqual(
      (await lab.vm("billing-db-01")).def.custom.map(({ name, value }) => `${name}=${value}`).sort(),
      ["owner=web team", "tier=db", "virtx.start-order=5"],
    );
    await sees(page, "tier=db");
    await ui.press("More");
    await ui.look("overview");
    await page.goto("/ui/vms?q=tier=db");
    await rowOf(page, "billing-db-01").waitFor();
    assert.deepEqual((await page.locator(".tag").allInnerTexts()).sort(), ["db", "web team"]);
  });

  await job("of three VMs with a snapshot, only the selected ones are reverted", async () => {
    const fleet = ["app1", "app2", "app3"];
    const diskOf = async (name: string) =>
      /\/vms\/\S+/.exec(await cli.must(`virsh domblklist ${await lab.uuidOf(name)}`))?.[0];
    for (const name of fleet) {
      await cli.must(`virtx vm create ${name} --host virt1 --memory 32MiB --disk size=8MiB --tag env=prod`);
    }
    await page.getByLabel("Search the VMs").fill("prod");
    await sees(page.locator(".heading"), /^3 /);
    await page.getByLabel("Select all").check();
    await button(page.locator(".chosen"), "More").click();
    await ui.does("Take snapshot", { Name: "pre-patch" });
    await sees(page, "3 VMs were snapshotted");
    for (const name of fleet) await cli.must(`qemu-io -c 'write -P 7 0 4M' ${await diskOf(name)}`);

    await page.goto("/ui/backups");
    await page.getByRole("link", { name: "Snapshots", exact: true }).click();
    for (const name of ["app1", "app2"]) await page.getByLabel(`Select pre-patch of ${name}`).check();
    assert.deepEqual(await ui.does("Revert"), ["snapshot", "revert", "app1", "app2", "pre-patch"]);
    await sees(page, "2 VMs were reverted");
    for (const [name, byte] of [["app1", 0], ["app2", 0], ["app3", 7]] as const) {
      await cli.must(`qemu-io -r -U -c 'read -P ${byte} 0 4M' ${await diskOf(name)}`);
    }
  });

  await job("users are only offered what they may do", async () => {
    await plain("hr", "--custom team=red");
    await cli.must("virtx snapshot create hr one && virtx vm backup hr");
    const offered = async (token: string): Promise<string> => {
      const other = await lab.visit(2), texts: string[] = [];
      await signIn(other, (await cli.sh(`virtx token create ${token}`)).stdout.trim());
      for (const tab of ["hardware", "snapshots", "backups"]) {
        await other.goto(`/ui/vms/${await lab.uuidOf("hr")}/${tab}`);
        await other.getByRole("table").waitFor();
        texts.push(...await other.locator("main button").allTextContents());
      }
      await other.context().close();
      return texts.join();
    };
    assert.equal(await offered("viewer --role viewer"), "");
    assert.equal(await offered("green --role operator --custom team=green --no-private"), "");
    const own = await offered("red --role operator --custom team=red");
    assert.match(own, /Clone.*Move.*Revert.*Restore as new,Restore in isolation,Verify/);
    assert.doesNotMatch(own, /template|Export/);
  });
});
