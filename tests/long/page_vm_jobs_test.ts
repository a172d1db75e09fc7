// SPDX-License-Identifier: GPL-2.0-or-later
/** The jobs on one VM, in a real browser. The API and the disks tell whether they were done. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { BackupList, HaStatus, ImageDependents, SnapshotList } from "../../lib/model/api.gen.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { networkOf } from "../../lib/model/network.ts";
import { signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { KnownVm } from "../lab/support/known_vm.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { openTab, pageLab, rowOf, sees } from "../lab/support/page_lab.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TempDir } from "../support/temp_dir.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { publicKey } from "../support/ssh_keys.ts";

const FAST = "/vms/ds/fast";
const KEY = `${publicKey()} me@desk`;

Deno.test("an administrator does the jobs of a VM in a browser", async (t) => {
  await using lab = await pageLab(2, true);
  await using laptop = await TempDir.create();
  const { cluster, browser } = lab, cli = await CliHost.set(cluster);
  await cli.must(`mkdir ${FAST} && mount -t tmpfs -o size=256m tmpfs ${FAST}`);
  await untilJoined(cluster);
  await cli.shows("virtx storage list", /fast/);
  const page = await lab.signedIn(1, "ann", "admin"), ui = new PageJobs(t, browser, page);
  const get = <T>(path: string): Promise<T> => cluster.daemon(1).json<T>("GET", path);
  const field = (label: string) => page.getByLabel(label, { exact: true });
  const stateOf = async (name: string): Promise<Runstate> => (await lab.vm(name)).runinfo.runstate;
  const open = async (name: string, tab = ""): Promise<void> =>
    void await page.goto(`/ui/vms/${await lab.uuidOf(name)}/${tab}`);
  const job = (name: string, work: () => Promise<void>): Promise<void> => ui.job(name, "/ui/vms", work);
  const choose = async (action: string): Promise<void> => {
    await ui.press("More");
    await page.locator(".menu.grouped").getByRole("button", { name: action }).click();
  };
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
  /** Finishes the form for a new VM. The command that it shows has to describe a VM that fits too. */
  const create = async (name: string, look?: string): Promise<void> => {
    await field("Name").fill(name);
    await field("Memory").fill("128 MiB");
    await field("Host").selectOption("virt1");
    await field("Start it afterwards").uncheck();
    await sees(page, `${name} will be created on virt1`);
    await cli.must(`${await page.locator(".command code").textContent()} --dry-run`);
    if (look) await ui.look(look);
    await ui.press("Create VM");
    await sees(page, `${name} was created`);
  };
  const save = async (): Promise<void> => {
    await ui.press("Save changes");
    await sees(page, "was changed");
  };
  const download = async (path: string): Promise<string> => {
    const file = laptop.at(path.replace(/.*\//, ""));
    await Deno.writeFile(file, Buffer.from(await cli.must(`base64 ${path}`), "base64"));
    return file;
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

  await job("a running VM is cloned and its disk moves; the clone becomes a template", async () => {
    const vm = await known("wiki", "disks");
    await choose("Clone");
    await ui.submit({ "Name of the clone": "wiki2" }, "clone");
    await (await vm.copy("wiki2")).check("the clone");
    await ui.press("Move a.qcow2");
    await ui.submit({ Pool: FAST }, "move");
    assert.deepEqual(await vm.tops(), [`${FAST}/wiki/a.qcow2`, "/vms/ds/wiki/b.raw"]);
    assert.equal(await stateOf("wiki"), Runstate.running);
    await vm.check("after the move");
    await ui.look("disks");
    await vm.must("vm kill --yes");

    await open("wiki2", "disks");
    await ui.press("Reclaim space");
    await ui.submit();
    await choose("Make template");
    await ui.submit({ "Name of the template": "golden" }, "template");
    await page.goto("/ui/vms/new");
    await field("Source").selectOption("golden");
    await page.getByLabel("Linked clone").check();
    await create("wiki3", "from-template");
    await (await vm.copy("wiki3")).check("from the template");
    assert.equal((await get<ImageDependents>("/images/golden/dependents")).items[0]?.name, "wiki3");
  });

  await job("high availability tells what it needs, and is switched on and off", async () => {
    await plain("dns");
    const priorities = async (): Promise<number[]> =>
      (await get<HaStatus>("/ha")).vms.map(({ policy }) => policy.priority);
    await ui.press("Change high availability");
    await sees(page.getByRole("alert"), /watchdog/);
    await ui.submit({ Priority: "7", "Accept hosts without a watchdog": true }, "ha");
    assert.deepEqual(await priorities(), [7]);
    await sees(page.locator(".facts"), /^Stopped/);
    await page.getByRole("link", { name: "High availability" }).click();
    await ui.does("Freeze HA", { Duration: "30m", Reason: "rewiring" }, "freeze");
    const { since = 0, until = 0 } = (await get<HaStatus>("/ha")).freeze ?? {};
    assert.equal(Math.round((until - since) / 60_000), 30);
    await sees(page, "by ann: rewiring");
    await ui.look("ha-status");
    await ui.does("Thaw HA");
    assert.equal((await get<HaStatus>("/ha")).freeze, undefined);
    await page.getByRole("link", { name: "dns" }).click();
    await ui.press("Change high availability");
    assert.equal(await field("Priority").inputValue(), "7");
    await cli.must("virtx ha enable dns --priority 8 --accept-no-watchdog");
    await ui.isRefused(/Someone else has changed this/);
    await ui.fill({ "After a failure": "Do not restart it" });
    await ui.isRefused(/Someone else has changed this/);
    await page.getByRole("dialog").getByRole("button", { name: "Cancel" }).click();
    await ui.press("Change high availability");
    await ui.submit({ "After a failure": "Do not restart it" });
    assert.deepEqual(await priorities(), []);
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

  await job("NICs get a VLAN, a managed network and a firewall group; a disk gets a pool", async () => {
    await cli.must(
      "virtx network create lan --subnet 10.9.0.0/24 --no-nat && virtx firewall create web --in tcp:80",
    );
    await plain("proxy", "", "edit");
    const nics = async () => {
      const { nets, vlanid } = (await lab.vm("proxy")).def;
      return nets.map((net) => [networkOf(net) ?? net.name, net.vlan ?? vlanid, net.ip, net.firewall]);
    };
    await field("VLAN").fill("20");
    await ui.press("Add a NIC");
    await field("New NIC").selectOption("Managed network lan");
    await field("IP address").fill("10.9.0.50");
    await field("web").check();
    await ui.press("Add a disk");
    await field("Size of the new disk").fill("8 MiB");
    await field("Pool").selectOption(FAST);
    await field("web").scrollIntoViewIfNeeded();
    await ui.look("nics");
    await save();
    assert.deepEqual(await nics(), [["br0", 20, undefined, undefined], ["lan", 0, "10.9.0.50", ["web"]]]);
    assert.equal((await lab.vm("proxy")).def.disks[0]?.path, `${FAST}/proxy/disk0.qcow2`);
    await open("proxy", "edit");
    await field("VLAN").fill("");
    await field("web").uncheck();
    await save();
    assert.deepEqual(await nics(), [["br0", 0, undefined, undefined], ["lan", 0, "10.9.0.50", undefined]]);
  });

  await job("an OVA is exported, and it and a disk are imported from the user's machine", async () => {
    const vm = await known("old");
    await cli.must("virtx vm kill old --yes && virtx vm update old --net bridge=br0");
    await choose("Export OVA");
    await ui.submit();
    await page.goto("/ui/vms/new");
    await ui.press(/^Import a file/);
    await ui.fill({ File: await download("/vms/ds/old.ova") });
    await ui.look("import-file");
    await ui.press("Continue");
    await ui.submit({ Name: "moved", Host: "virt1", "Network for “br0”": "Bridge br0" }, "import");
    await (await vm.copy("moved")).check("from the OVA");
    assert.equal((await lab.vm("moved")).def.nets[0]?.name, "br0");

    await cli.must("qemu-img convert -O vmdk /vms/ds/old/a.qcow2 a.vmdk");
    await page.keyboard.press("Control+k");
    await page.getByRole("dialog").getByRole("combobox").fill("import ova");
    await page.keyboard.press("Enter");
    await ui.submit({ File: await download("a.vmdk"), "Name of the image": "legacy" });
    await field("Disk").fill("2 MiB");
    await field("Pool").selectOption(FAST);
    await create("legacy1");
    await vm.requireFiles([`${FAST}/legacy1/disk0.qcow2`], vm.content.slice(0, 1), "from the disk");
    assert.equal(await cli.must("find /vms/ds/.virtxd/uploads -name '*.ova' -o -name '*.vmdk'"), "");
  });

  await job("the table shows a guest and finds its address, and its agent is used", async () => {
    await using guest = await ServingGuest.start(cli, "--custom tier=web");
    await guest.run("ip address flush dev eth0; ip address add 192.0.2.77/24 dev eth0; date -s 2001-01-01");
    await cli.must("virtx vm backup web1");
    await cli.shows("virtx vm list --ip 192.0.2.77", /web1/);
    await page.reload();
    for (const text of [/m ago$/, "192.0.2.77", /^web$/]) await sees(rowOf(page, "web1"), text);
    // Narrower windows give the room of the disks and the uptime to the tags.
    await page.setViewportSize({ width: 1600, height: 900 });
    for (const text of [/^32 MiB$/, /^<?\d+m$/]) await sees(rowOf(page, "web1"), text);
    await ui.look("table");
    await page.getByRole("searchbox").fill("192.0.2.77");
    await sees(page, /^1 (of|VM)/);
    await page.getByRole("link", { name: "web1" }).click();
    for (
      const entries of [{ Password: "s3cret" }, { Task: "ssh-key", "Public keys": KEY }, { Task: "set-time" }]
    ) {
      await choose("Guest agent");
      assert.doesNotMatch(`${await ui.submit(entries, entries.Password && "agent")}`, /s3cret/);
    }
    assert.match(
      await guest.run("cat /run/chpasswd ~root/.ssh/authorized_keys; date +%Y"),
      /root:s3cret .*me@desk ?(?!2001)\d{4}/,
    );
    await openTab(page, "Hardware");
    assert.deepEqual(await ui.does("Reclaim space"), ["vm", "guest", "trim", "web1"]);
    await cli.must("virtx vm kill web1 --yes");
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
    assert.equal(await offered("green --role operator --custom team=green"), "");
    const own = await offered("red --role operator --custom team=red");
    assert.match(own, /Clone.*Move.*Revert.*Restore as new,Restore in isolation,Verify/);
    assert.doesNotMatch(own, /template|Export/);
  });
});
