// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskBus, DiskDevice } from "../../../../lib/model/enums.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { emptyIso } from "../../../support/imports/samples.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { teamScene } from "../../../support/team_scene.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

function defined(name: string, iso?: string) {
  const disks = iso ? [disk(iso, { device: DiskDevice.cdrom, bus: DiskBus.sata })] : [];
  return { vmdef: { ...SMALL_VMDEF, name, osdisk: diskAt(`/vms/ds/${name}.qcow2`, { size: 1 }), disks } };
}

Deno.test("a team gives its members one scope, quota and set of images", async (t) => {
  const step = dependentSteps(t);
  await using scene = await teamScene();
  const { host, admin, userOf } = scene;
  using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
  const virtx = (line: string) => runInProcess(line, { env: { VIRTX_API_SERVER: `unix:${host.socket}` } });
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  const fails = async (line: string, why: RegExp) => {
    const { code, stderr } = await virtx(line);
    assert.notEqual(code, 0, line);
    assert.match(stderr, why, `${line}: ${stderr}`);
  };
  const member = async (name: string, flags: string) => {
    const { token } = JSON.parse((await virtx(`token create ${name} ${flags} -o json`)).stdout);
    const user = userOf(token);
    const addIso = async (image: string): Promise<string> => {
      const body = new Uint8Array(emptyIso());
      const url = `${host.url}/uploads/${image}?file=a.iso&size=${body.length}`;
      const headers = { authorization: `Bearer ${token}` };
      const response = await fetch(url, { client, method: "PUT", headers, body });
      assert.ok(response.ok, await response.text());
      const from = `${(await user.does(`GET /uploads/${image}`)).path}/a.iso`;
      return (await user.does("POST /images", { name: image, from })).iso;
    };
    const images = async () =>
      (await user.does("GET /images")).items.map(({ name }: { name: string }) => name);
    return { ...user, addIso, images };
  };
  await must("team create blue --private --max-vms 2 --max-disk 100MiB");
  await must("team create green --max-vms 1");
  const ada = await member("ada", "--role operator --team blue");
  const bob = await member("bob", "--role operator --team blue");
  const eve = await member("eve", "--role operator --team green");
  let web = "";

  await step("an ISO of one member serves the others, and no other team", async () => {
    const iso = await ada.addIso("tools");
    web = await bob.does("POST /vms", defined("web", iso));
    assert.match((await eve.send("POST /vms", defined("other", iso))).text, /belongs to another user/);
    assert.deepEqual([await bob.images(), await eve.images()], [["tools"], []]);
    assert.deepEqual((await bob.does("GET /quota")).space, (await admin.does("GET /quota?team=blue")).space);
    assert.ok((await bob.does("GET /quota")).space.images > 0);
  });

  await step("of members who ask at once for the last VM, one gets it, and a deletion frees it", async () => {
    const answers = await Promise.all(
      [ada, bob, ada, bob].map((user, at) =>
        user.send("POST /vms?duplicate_name=allow", {
          vmdef: { ...defined(`rush${at}`).vmdef, name: "rush" },
        })
      ),
    );
    assert.deepEqual(answers.map(({ status }) => status).sort(), [201, 403, 403, 403]);
    const uuid = JSON.parse(answers.find(({ status }) => status === 201)?.text ?? "");
    await ada.does(`DELETE /vms/${uuid}`, { deletestorage: true });
    await bob.does("POST /vms", defined("db"));
  });

  await step("a change of the team reaches all members, and none can change it alone", async () => {
    await must("team update blue --max-vms 3");
    const { team, scope } = await bob.does("GET /whoami");
    assert.deepEqual([team, scope.limits, scope.private], ["blue", { vms: 3, disk: 100 }, true]);
    await fails("token update bob --max-vms 9", /has the scope of its team/);
    await fails("token update bob --role admin", /only for viewers and operators/);
    await fails(
      "token create x --role operator --team blue --max-vms 9 --tag a=b",
      /without their own scope/,
    );
    await fails("token create x --role operator --team none", /no team "none"/);
    await fails("team create azure --tag team=blue", /"blue" already has that tag/);
    await must("token update bob --expires 1d");
    assert.equal((await bob.does("GET /whoami")).team, "blue");
    const viewer = await member("watch", "--team blue");
    assert.equal((await viewer.does("GET /vms")).items.length, 2);
    assert.equal((await viewer.send("POST /vms", defined("no"))).status, 403);
  });

  await step("a scoped token that joins brings its images, and takes only those with it", async () => {
    const old = await member("old", "--role operator --vms old*");
    await old.addIso("legacy");
    assert.deepEqual(await ada.images(), ["tools"]);
    await must("token update old --team blue");
    await old.addIso("newer");
    assert.deepEqual(await ada.images(), ["legacy", "newer", "tools"]);
    await must("token update old --reset-scope --vms old*");
    assert.deepEqual([await ada.images(), await old.images()], [["newer", "tools"], ["legacy"]]);
  });

  await step("a member's backup counts for the team, and another member can delete it", async () => {
    await run("qemu-io", "-c", "write -P 7 0 1M", host.root.at("ds/web.qcow2"));
    await admin.does(`POST /vms/${web}/backups`);
    assert.equal((await bob.does("GET /quota")).space.backups, undefined);
    const { name } = await ada.does(`POST /vms/${web}/backups`, { full: true });
    assert.equal((await bob.does("GET /quota")).space.backups, 2);
    assert.equal((await eve.send(`DELETE /vms/${web}/backups?name=${name}`)).status, 403);
    await bob.does(`DELETE /vms/${web}/backups?name=${name}`);
    assert.equal((await ada.does("GET /quota")).space.backups, undefined);
    await bob.does(`POST /vms/${web}/backups`, { full: true });
  });

  await step("a hand-over says what goes with the VM, and its dry run changes nothing", async () => {
    await eve.does("POST /vms", defined("own"));
    await bob.does(`POST /vms/${web}/snapshots`, { name: "before" });
    const preview = await must("vm hand-over web --team green --dry-run");
    for (
      const said of [/"blue" loses access/, /"green" gains access/, /backups and snapshots/, /2 of 1 VMs/]
    ) {
      assert.match(preview, said);
    }
    const both = await must("vm hand-over web db --team green --dry-run");
    assert.match(both, /3 of 1 VMs/);
    await must("team update green --max-disk 3MiB");
    const [, predicted] = /(\d+) of 3 MiB/.exec(await must("vm hand-over web --team green --dry-run")) ?? [];
    await bob.does(`GET /vms/${web}`);
    await fails("vm hand-over web --team green", /--yes/);
    assert.match(await must("vm hand-over web --team green --yes"), /"green" gains access/);
    assert.equal((await bob.send(`GET /vms/${web}`)).status, 404);
    const { used, space } = await eve.does("GET /quota");
    assert.ok(space.snapshots > 0 && space.backups > 0, JSON.stringify(space));
    assert.equal(used.disk, Number(predicted));
    await eve.does(`DELETE /vms/${web}`, { deletestorage: true });
  });

  await step("the plan of a hand-over names a VM whose disk cannot be measured", async () => {
    const vms = [await admin.does("POST /vms", defined("lost"))];
    await Deno.remove(host.root.at("ds/lost.qcow2"));
    assert.match(
      `${(await admin.does("POST /teams/blue/plan", { vms })).warnings}`,
      /lost cannot be measured/,
    );
  });

  await step("apply manages teams and accounts, and leaves its own export unchanged", async () => {
    const file = host.root.at("access.yaml");
    const files = [
      { kind: "user", name: "kim", role: "operator", team: "red" },
      { kind: "user", name: "lee", role: "operator", scope: { name: "lee*", limits: { memory: "1536MiB" } } },
      { kind: "team", name: "red", scope: { private: true, limits: { vms: 4, memory: "8GiB" } } },
    ];
    await Deno.writeTextFile(file, JSON.stringify(files));
    assert.match(await must(`apply ${file} --yes`), /virtx user reset kim/);
    assert.deepEqual((await admin.does("GET /users/kim")).scope.limits, { vms: 4, memory: 8192 });
    assert.match(await must(`apply ${file} --dry-run`), /^0 to create, 0 to change, 0 to delete/);
    await Deno.writeTextFile(file, JSON.stringify([{ kind: "user", name: "lee", team: "red" }]));
    await must(`apply ${file} --yes`);
    assert.partialDeepStrictEqual(await admin.does("GET /users/lee"), { role: "viewer", team: "red" });
    await Deno.writeTextFile(file, (await virtx("export --kind team --kind user")).stdout);
    assert.match(await must(`apply ${file} --dry-run`), /^0 to create, 0 to change, 0 to delete/);
  });

  await step(
    "a team of a reused name only gets the earlier one's VMs on request, and never its images",
    async () => {
      await fails("team delete blue", /first remove its members: token "ada", token "bob", token "watch"/);
      await must("token revoke ada bob watch");
      assert.match(await must("team delete blue"), /"blue" loses access to VM db/);
      await fails("team create blue", /already have its tag \(.*db.*\); .*--adopt/);
      await fails("team create heir --tag team=blue", /--adopt/);
      assert.match(await must("team create blue --adopt"), /"blue" gains access to VM db/);
      assert.deepEqual(await (await member("ada", "--role operator --team blue")).images(), []);
    },
  );

  await step("a deleted VM in the trash keeps its team's name from being reused", async () => {
    await must("team create brief");
    await must("vm create payroll --memory 64MiB --disk size=1MiB --tag team=brief");
    await must("vm delete payroll --storage --yes");
    await must("team delete brief");
    await fails("team create brief", /its tag \(payroll\)/);
    await must("trash empty payroll --yes");
    await must("team create brief");
  });

  await step("a team only gets the VMs that already have its tag on request, also from a file", async () => {
    await must("vm create orphan --memory 64MiB --disk size=1MiB --tag team=gone");
    await fails("team create gone", /its tag \(orphan\)/);
    await fails("team update brief --tag team=gone", /its tag \(orphan\)/);
    const file = host.root.at("gone.yaml");
    await Deno.writeTextFile(file, "kind: team\nname: gone\n");
    await fails(`apply ${file} --yes`, /its tag \(orphan\); .*--adopt/);
    await must(`apply ${file} --yes --adopt`);
    await must("team update gone --max-vms 2");
    const vm = { name: "first", memory: "64MiB", custom: { team: "fresh" }, disks: [{ size: "1MiB" }] };
    await Deno.writeTextFile(file, JSON.stringify([vm, { kind: "team", name: "fresh" }]));
    await must(`apply ${file} --yes`);
  });
});
