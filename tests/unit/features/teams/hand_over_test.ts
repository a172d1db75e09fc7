// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskBus, DiskDevice } from "../../../../lib/model/enums.ts";
import type { CustomField, Disk } from "../../../../lib/model/vm.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { emptyIso } from "../../../support/imports/samples.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { teamScene } from "../../../support/team_scene.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const file = (name: string) => `/vms/ds/${name}.qcow2`;
const fresh = (name: string, size = 4) => diskAt(file(name), { size });

function defined(name: string, ...disks: Disk[]) {
  return { vmdef: { ...SMALL_VMDEF, name, osdisk: fresh(name), disks } };
}

Deno.test("a VM's owner owns all of its data", async (t) => {
  const step = dependentSteps(t);
  await using scene = await teamScene();
  const { host, admin, userOf } = scene;
  const virtx = async (line: string) => {
    const { code, stdout, stderr } = await runInProcess(line, {
      env: { VIRTX_API_SERVER: `unix:${host.socket}` },
    });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  const member = async (team: string, flags: string) => {
    await virtx(`team create ${team} ${flags}`);
    const request = { name: team, role: "operator", expires: Date.now() + 3_600_000, team };
    const { token } = await admin.does("POST /tokens", request);
    const user = userOf(token);
    return {
      ...user,
      token,
      names: async (path: string, field: string) =>
        (await user.does(`GET ${path}`)).items.map((item: Record<string, string>) => item[field]),
      async isRefused(line: string, body?: unknown, why = /"denied"|"no_such/) {
        const { status, text } = await user.send(line, body);
        assert.ok(status >= 400, `${line} is allowed`);
        assert.match(text, why, line);
      },
    };
  };
  const teamOf = async (vm: string) =>
    (await admin.does(`GET /vms/${vm}`)).def.custom.map(({ value }: CustomField) => value);
  const former = await member("old", "--private --max-disk 100MiB");
  const heir = await member("new", "--private --max-disk 100MiB");
  let app = "";
  let backup = "";
  const attaching = defined("probe", disk(file("data")));
  const copying = () => [`POST /vms/${app}/backups/restore`, { backup, name: "copy" }] as const;

  await step(
    "the preview of a hand-over names the disks that follow, and the image that cannot",
    async () => {
      using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
      const body = new Uint8Array(emptyIso());
      const headers = { authorization: `Bearer ${former.token}` };
      const url = `${host.url}/uploads/tools?file=a.iso&size=${body.length}`;
      await (await fetch(url, { client, method: "PUT", headers, body })).text();
      const from = `${(await former.does("GET /uploads/tools")).path}/a.iso`;
      const { iso } = await former.does("POST /images", { name: "tools", from });
      const cd = disk(iso, { device: DiskDevice.cdrom, bus: DiskBus.sata });
      const kept = { ...fresh("kept"), keep: true, label: "kept" };
      app = await former.does("POST /vms", defined("app", cd, fresh("data"), fresh("junk"), kept));
      await run("qemu-io", "-c", "write -P 7 0 1M", host.root.at("ds/app.qcow2"));
      await former.does(
        `PUT /vms/${app}`,
        { ...defined("app", cd, fresh("data"), kept), deletestorage: true },
        { prefer: "accept-losses" },
      );
      await former.does(`PUT /vms/${app}`, defined("app", cd), { prefer: "accept-losses" });
      backup = (await former.does(`POST /vms/${app}/backups`)).name;
      const preview = await virtx("vm hand-over app --team new --yes");
      assert.match(preview, /also gets the detached disks of VM app: \S+data.qcow2, \S+kept.qcow2/);
      assert.match(preview, /VM app keeps image "tools", which team "new" does not get/);
    },
  );

  const requireHandedOver = async (attachedMiB: number) => {
    await heir.does("POST /vms?dry_run=true", attaching);
    await former.isRefused("POST /vms?dry_run=true", attaching);
    assert.deepEqual(await heir.names("/kept-disks", "teams"), [["team=new"]]);
    assert.deepEqual(await heir.names("/backups", "name"), [backup]);
    const entries = await heir.names("/trash", "id");
    assert.deepEqual(entries, (await admin.does("GET /trash")).items.map(({ id }: { id: string }) => id));
    for (const path of ["/kept-disks", "/backups", "/trash"]) {
      assert.deepEqual(await former.names(path, "vm"), []);
    }
    for (const id of entries) await former.isRefused(`POST /trash/${id}/restore?dry_run=true`);
    await former.isRefused(...copying());
    await former.isRefused(`GET /vms/${app}/backups/extents?name=${backup}`);
    await former.isRefused(`DELETE /vms/${app}/backups?name=${backup}`);
    await heir.does(`DELETE /vms/${app}/backups?name=${backup}&dry_run=true`);
    assert.partialDeepStrictEqual((await heir.does("GET /quota")).space, {
      disks: attachedMiB + 8,
      backups: 2,
    });
    const { disks, backups } = (await former.does("GET /quota")).space;
    assert.deepEqual([disks, backups], [0, undefined]);
  };

  await step("disks, backups, trash and quota follow a living VM", () => requireHandedOver(4));

  await step("a copy from an earlier backup belongs to the new team, whoever makes it", async () => {
    for (const user of [heir, admin]) {
      const copy = await user.does(...copying());
      assert.deepEqual(await teamOf(copy), ["new"]);
      await admin.does(`DELETE /vms/${copy}`, { deletestorage: true, now: true });
    }
  });

  await step("they stay with the new team after it has deleted the VM", async () => {
    await heir.does(`DELETE /vms/${app}`, { deletestorage: true });
    await requireHandedOver(0);
  });

  await step("an undelete keeps the former team's ISO, and a restore keeps the owner", async () => {
    await heir.does(`POST /trash/${(await heir.names("/trash", "id")).at(-1)}/restore`);
    await heir.does(`DELETE /vms/${app}`, { deletestorage: true });
    const { plan } = await admin.does(`POST /vms/${app}/backups/restore?dry_run=true`, { backup });
    await admin.does(`POST /vms/${app}/backups/restore`, { backup, plan });
    assert.deepEqual(await teamOf(app), ["new"]);
  });

  await step("an earlier entry of the trash returns to the present owner", async () => {
    const entry = (await heir.names("/trash", "id")).at(-1);
    await virtx("vm hand-over app --team old --yes");
    await heir.isRefused(`POST /trash/${entry}/restore`, { name: "earlier" });
    const { vm } = await former.does(`POST /trash/${entry}/restore`, { name: "earlier" });
    assert.deepEqual(await teamOf(vm), ["old"]);
  });

  await step("no member pushes a VM into another team by a tag", async () => {
    const shop = await member("shop", "--tag app=shop --private --max-vms 1");
    const tag = { name: "app", value: "shop" };
    const why = /with the tag app=shop, the VM would belong to another team/;
    const tagged = { vmdef: { ...defined("pushed").vmdef, custom: [tag] } };
    await former.isRefused(`POST /vms/${app}/tags`, { set: [tag] }, why);
    await former.isRefused("POST /vms", tagged, why);
    await former.isRefused(copying()[0], { backup, name: "pushed", custom: [tag] }, why);
    await shop.does("POST /vms?dry_run=true", tagged);
    await former.does(`POST /vms/${app}/tags`, { set: [{ name: "app", value: "blog" }] });
    await admin.does(`POST /vms/${app}/tags`, { set: [tag] });
    await former.does(`POST /vms/${app}/tags`, { set: [{ name: "env", value: "prod" }] });
  });

  await step("a quota's check predicts its meter, also for disks that snapshots retain", async () => {
    const small = await member("small", "--max-disk 30MiB");
    const vm = await small.does("POST /vms", {
      vmdef: { ...SMALL_VMDEF, name: "big", osdisk: fresh("big", 24) },
    });
    const used = async () => (await small.does("GET /quota")).used.disk;
    const { name } = await admin.does(`POST /vms/${vm}/backups`);
    const restoring = [`POST /vms/${vm}/restore`, { backup: name }] as const;
    await small.does(...restoring);
    await small.does(`POST /trash/${(await admin.does(`GET /trash?vm=${vm}`)).items[0].id}/undo`);
    assert.equal(await used(), 24);

    await small.does(`POST /vms/${vm}/snapshots`, { name: "before" });
    const before = await used();
    await small.isRefused(`${restoring[0]}?dry_run=true`, restoring[1], /limit_exceeded/);
    const requested = Number(/(\d+) MiB requested/.exec((await small.send(...restoring)).text)?.[1]);
    await virtx(`team update small --max-disk ${before + requested}MiB`);
    await small.does(...restoring);
    assert.equal(await used(), before + requested);
  });
});
