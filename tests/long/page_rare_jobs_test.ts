// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { Lun } from "../lab/support/lun.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { BMC_PASSWORD, BMC_USER } from "../support/bmc.ts";
import { APPLIANCE } from "../support/imports/samples.ts";
import { startBmc } from "./support/lab_bmc.ts";

Deno.test("an administrator manages hosts, LUNs and appliances in the web UI", async (t) => {
  await using lun = await Lun.create(8, "naa.600140500000000000000000000000c3");
  await using lab = await pageLab(2);
  const { cluster } = lab, cli = await CliHost.set(cluster), page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page), dialog = page.getByRole("dialog"), { api } = lab;
  const [virt1, virt2] = [cluster.uuid(1), cluster.uuid(2)], { path } = lun.device;
  const create = async (name: string, flags = "", tab = ""): Promise<void> => {
    await cli.must(`virtx vm create --name ${name} --host virt1 --memory 64MiB --disk 8MiB ${flags}`);
    await page.goto(`/ui/vms/${await lab.uuidOf(name)}/${tab}`);
  };
  for (const n of [1, 2]) await lun.map(cluster.host(n), "/dev/mapper/data");
  await cli.must(`virtx storage allow ${lun.name}`);

  await ui.job("host settings are set, cleared, and not overwritten", `/ui/hosts/${virt2}`, async () => {
    const settings = async () => (await api("GET /placement/hosts")).items, { address } = cluster.host(2);
    await ui.does("Edit settings", { "Tags": "ssd, gpu", "Migration address": address }, "host-settings");
    await sees(page, "gpu, ssd");
    await ui.press("Edit settings");
    await ui.fill({ Tags: "" });
    await cli.must("virtx host set virt2 --failure-domain rack1");
    await ui.isRefused(/Someone else has changed this/);
    await ui.press("Cancel");
    assert.deepEqual(await ui.does("Edit settings", { Tags: "" }), ["host", "set", "virt2", "--tags", ""]);
    assert.deepEqual(await settings(), [{
      host: virt2,
      tags: [],
      failuredomain: "rack1",
      migrationaddress: address,
    }]);
  });

  await ui.job("a mapping is added and passed through", `/ui/hosts/${virt1}`, async () => {
    await cli.must("mkdir -p /srv/data");
    await ui.does("Add mapping", { Name: "data", Type: "directory", Source: "/srv/data" }, "mapping-form");
    await page.getByRole("button", { name: "Delete data" }).scrollIntoViewIfNeeded();
    await ui.look("mappings");
    await create("media");
    for (const data of [true, false]) {
      await ui.press("More");
      await ui.does("Passthrough", { data }, data ? "passthrough" : undefined);
      assert.deepEqual((await lab.vm("media")).def.mappings ?? [], data ? ["data"] : []);
    }
    await page.goto(`/ui/hosts/${virt1}`);
    await ui.does("Delete data");
    assert.deepEqual((await api("GET /hosts/{uuid}/mappings", { uuid: virt1 })).items, []);
  });

  await ui.job("a fence device is set, tested and removed", "/ui/ha", async () => {
    await using bmc = await startBmc(cluster.host(2), () => cluster.boot(2));
    const devices = async () => (await api("GET /fence-devices")).items;
    await ui.press("Set device virt2");
    await ui.fill({ Address: bmc.address, User: BMC_USER, Password: BMC_PASSWORD });
    await ui.isRefused(/set it with the fingerprint/);
    const words = await ui.submit({ "Certificate fingerprint": bmc.fingerprint }, "fence-form");
    assert.ok(!words.join().includes(BMC_PASSWORD));
    const [before] = await devices();
    await ui.does("Test device virt2");
    await ui.does("Set device virt2", {
      "Password": BMC_PASSWORD,
      "Power the host on again after fencing": true,
    });
    const after = await devices();
    assert.equal(after[0]?.last?.action, "test");
    assert.deepEqual(after, [{ ...before, last: after[0]?.last, address: bmc.address, poweron: true }]);
    await ui.look("fence-devices");
    await ui.does("Remove device virt2");
    assert.deepEqual(await devices(), []);
  });

  await ui.job("files are offered and withdrawn", "/ui/storage/offers", async () => {
    await ui.does("Offer files", { "Path or pattern": "/vms/ds/*.iso" });
    assert.deepEqual((await api("GET /defaults")).offers, ["/vms/ds/*.iso"]);
    await ui.look("offers");
    await ui.does(/^Withdraw/);
    assert.deepEqual((await api("GET /defaults")).offers ?? [], []);
  });

  await ui.job("a LUN is assigned and wiped", "/ui/storage", async () => {
    await lun.fill({ partitioned: true });
    await ui.does(`Assign ${path}`, { Host: "virt2" });
    await sees(page, "Only virt2");
    await ui.look("luns");
    await ui.press(`Wipe ${path}`);
    await ui.fill({ "Type “0000c3” to confirm": "0000c3" });
    await ui.isRefused(/it has partitions or LVM volumes/);
    await ui.fill({ "Even if it has partitions": true });
    await ui.look("wipe");
    assert.equal(await lun.filledMiB(), 8);
    await ui.submit();
    assert.equal(await lun.filledMiB(), 0);
    await ui.does(`Assign ${path}`, { Host: "Same as its VM" });
    await cli.shows("virtx storage list", /only its VM's host/);
  });

  // These need hosts with kernels of their own to succeed.
  await ui.job("LVM, reservations and iSCSI sessions tell what the hosts lack", "/ui/storage", async () => {
    const session = { "Portal": cluster.host(1).address, "Target IQN": "iqn.2026-01.test.lab:disks" };
    for (
      const [button, entries, why] of [
        ["Add pool", { Type: "lvm", LUN: lun.id, Name: "san" }, /Cannot add LUN.*lease/],
        [`Fence ${path}`, {}, /reservation of LUN .* cannot be changed/],
        ["Manage iSCSI", { Task: "rescan" }, /failed on virt1.*iscsi.*virt2/],
        ["Manage iSCSI", { Task: "login", Host: "virt2", ...session }, /failed on virt2.*iscsi/],
      ] as const
    ) {
      await ui.press(button);
      await ui.fill(entries);
      await ui.command();
      await ui.isRefused(why);
      await ui.press("Cancel");
    }
  });

  await ui.job("an iSCSI LUN is discovered, attached and rescanned", "/ui/storage", async () => {
    const target = await IscsiTarget.start(cluster.host(1), { luns: [{ number: 1, mib: 8 }] });
    await ui.does("Allow LUNs", { "WWN or pattern": `iscsi://${target.portal}/*/*` });
    await ui.does("Manage iSCSI", { Portal: target.portal });
    await sees(dialog, target.url(1));
    await ui.look("discovery");
    await create("db", "", "disks");
    await ui.does("Attach", { Path: target.url(1) }, "attach");
    await ui.does("Attach", { "Path": "/vms/ds/guest.qcow2", "Read-only": true });
    const { uuid, def } = await lab.vm("db");
    assert.partialDeepStrictEqual(def.disks, [{ path: target.url(1) }, { readonly: true }]);
    await cli.must("virtx vm start db && virtx vm pause db"); // tgtd takes a LUN away to resize it
    await target.change(1, { mib: 12 });
    await cli.must("virtx vm resume db");
    await ui.does("Rescan");
    assert.match(await cli.must(`virsh domblkinfo ${uuid} vdb`), /Capacity: +12582912\n/);
    await cli.must("virtx vm kill db --yes");
  });

  await ui.job("an appliance gets its properties, and a trusted export its tags", "/ui/vms/new", async () => {
    const source = "Or a path on the shared storage";
    const script = "mkdir /vms/ds/in; cd /vms/ds/in; cat > a.ovf; qemu-img create -f vmdk os.vmdk 2M";
    await cli.host.exec(["sh", "-ec", script], { stdin: APPLIANCE });
    await ui.press(/^Import a file/);
    await ui.fill({ [source]: "/vms/ds/in" });
    await ui.press("Continue");
    await ui.fill({ Name: "app", Host: "virt1", Mode: "a", password: "ses" });
    await sees(dialog, "Must have at least 4 characters");
    assert.doesNotMatch(`${await ui.submit({ password: "sesame" }, "properties")}`, /sesame/);
    assert.match(await cli.must("grep -a oe:key /vms/ds/app/ovf-env0.iso"), /mode.1. oe:value=.a[^]*sesame/);

    await create("own", "--custom tier=web --net bridge=br0");
    await cli.must("virtx vm export-ova own /vms/ds/own.ova");
    await page.goto("/ui/vms?import=1");
    await ui.fill({ [source]: "/vms/ds/own.ova", "Trust this export of virtxd": true });
    await ui.press("Continue");
    assert.ok((await ui.submit({ Name: "own2", Host: "virt1" })).includes("--trust"));
    assert.partialDeepStrictEqual((await lab.vm("own2")).def, {
      custom: [{ name: "tier" }],
      nets: [{ name: "br0" }],
    });
  });

  await ui.job("a backup is uploaded", "/ui/", async () => {
    await create("web1");
    await cli.must("virtx vm backup web1");
    const login = { url: "/vms/far", password: "correct horse" };
    await api("PUT /backup-targets/{name}", { name: "far", body: { login, settings: {} } });
    await page.goto("/ui/backups");
    await ui.does(/^Upload web1/);
    assert.equal((await api("GET /backup-targets/{name}/backups", { name: "far" })).items[0]?.vmname, "web1");
  });

  await ui.job("a host is invited, and a lost one is removed", "/ui/hosts", async () => {
    await ui.press("Add a server");
    await ui.does("Add host");
    assert.match(await dialog.locator("samp").innerText(), /^virtxd join \S{20,} \S+$/);
    await ui.look("invitation");
    await page.goto(`/ui/hosts/${virt2}`);
    await cluster.host(2).crash();
    await ui.does("Remove", { "Type “virt2” to confirm": "virt2" }, "host-remove");
    await sees(page, /^1 host$/);
  });
});
