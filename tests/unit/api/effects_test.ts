// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BY_NAME } from "../../../lib/registry/cluster_objects.ts";
import { effectsIn } from "../../../lib/http/effects.ts";
import { effectSentences } from "../../../lib/model/effect.ts";
import { DiskManagement, DiskProvisioning } from "../../../lib/model/enums.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { teamScene } from "../../support/team_scene.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const NEW = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
const PROD = { name: "env", value: "prod" };
const RED = { name: "team", value: "red" };
const BLUE = { name: "team", value: "blue" };
const ACCEPT = { prefer: "accept-losses" };
const NEVER = "0 0 29 2 *";

function defined(name: string, custom: readonly object[], network?: string) {
  const nets = network ? [{ name: `vtx.${network}`, nettype: 1, model: 0, mac: "" }] : [];
  return { vmdef: { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, NEW), custom, nets } };
}

/** The fields `effects` at any depth of an answer. */
function effectLists(json: unknown): unknown[] {
  if (typeof json !== "object" || json === null) return [];
  return Object.entries(json).flatMap(([key, value]) => key === "effects" ? [value] : effectLists(value));
}

Deno.test("a change and its dry run name what VMs gain or lose", async (t) => {
  await using scene = await teamScene();
  const { admin, team } = scene;
  const virtx = (line: string) =>
    runInProcess(line, { env: { VIRTX_API_SERVER: `unix:${scene.host.socket}` } });
  const uuidOf = async (name: string): Promise<string> =>
    (await admin.does(`GET /vms?name=${name}`)).items[0].uuid;
  /** Runs a change after its dry run, and requires the same effects of both. */
  const effectsOf = async (line: string, body?: unknown, user = admin) => {
    const found = [];
    for (const request of [`${line}?dry_run=true`, line]) {
      const response = await user.open(request, body, ACCEPT);
      const text = await response.text();
      assert.ok(response.ok, `${request}: ${text}`);
      found.push(effectsIn(response.headers));
      const verdict = JSON.parse(text || "null");
      if (verdict?.fits !== undefined) assert.deepEqual(verdict.effects, found.at(-1), text);
    }
    assert.deepEqual(found[0], found[1]);
    return effectSentences(found[1] ?? []);
  };

  await admin.does("POST /networks/lan", { driver: "overlay", users: ["*"] });
  await admin.does("POST /networks/crimson-net", { driver: "overlay", users: ["red"] });
  await admin.does("POST /firewalls/web", { rules: [], tags: ["env=prod"] });
  await admin.does("PUT /backup-jobs/daily", { selector: { custom: PROD }, schedule: NEVER, pool: "/vms" });
  await team("red", { custom: RED });
  const blue = await team("blue", { custom: BLUE, private: true });

  await t.step("a new VM gains what selects it", async () => {
    assert.deepEqual(await effectsOf("POST /vms", defined("files", [PROD], "lan")), [
      'VM files gains backup job "daily" and firewall group "web"',
    ]);
    await admin.does("POST /vms", defined("mail", [PROD], "lan"));
    assert.deepEqual(await effectsOf("POST /vms", defined("plain", [])), []);
  });

  await t.step("a tag that leaves a VM unprotected needs consent, by whichever way it comes", async () => {
    const uuid = await uuidOf("files");
    const read = await admin.open(`GET /vms/${uuid}`);
    const { def } = await read.json();
    const untagged = { vmdef: { ...def, custom: [] } };
    const refusals = [
      await admin.open(`POST /vms/${uuid}/tags`, { remove: ["env"] }),
      await admin.open(`PUT /vms/${uuid}`, untagged, { "if-match": read.headers.get("etag") ?? "" }),
    ];
    for (const response of refusals) {
      const { code, detail } = await response.json();
      assert.equal(code, "unaccepted_loss");
      assert.match(detail, /left without a backup job; it would be left without a firewall group/);
    }
    assert.equal((await admin.does(`PUT /vms/${uuid}?dry_run=true`, untagged)).losses.length, 2);
    for (const line of ["vm tag files mail --remove env", "vm update files --tag env=test"]) {
      const { code, stdout, stderr } = await virtx(line);
      assert.notEqual(code, 0, line);
      assert.match(stdout + stderr, /without a firewall group.*add --yes/);
    }
    assert.match(
      (await virtx("vm update files --tag env=test --dry-run")).stderr,
      /^to confirm: it would be left/m,
    );
    assert.deepEqual((await admin.does(`GET /vms/${uuid}`)).def.custom, [PROD]);
  });

  await t.step(
    "an old definition takes nothing away, unless its sender has read the present one",
    async () => {
      const uuid = await admin.does("POST /vms", defined("aged", []));
      const path = `/vms/${uuid}`;
      const { def: old } = await admin.does(`GET ${path}`);
      const added = await virtx(
        "vm update aged --disk size=8MiB --tag team=red --backup-every 1d --backup-pool /vms",
      );
      assert.equal(added.code, 0, added.stderr);
      for (const headers of [{}, { "if-match": "*" }]) {
        const { detail } = await (await admin.open(`PUT ${path}`, { vmdef: old }, headers)).json();
        assert.match(
          detail,
          /disk ".*" would be detached; its backup schedule would end; it would leave its team/,
        );
      }
      const deleting = await admin.open(`PUT ${path}`, { vmdef: old, deletestorage: true });
      assert.match((await deleting.json()).detail, /disk ".*" would be deleted; its backup schedule/);
      const read = await admin.open(`GET ${path}`);
      assert.equal((await read.json()).def.disks.length, 1);
      const done = await admin.open(
        `PUT ${path}`,
        { vmdef: old, deletestorage: true },
        { "if-match": read.headers.get("etag") ?? "" },
      );
      assert.ok(done.ok, await done.text());
      assert.equal((await virtx("vm delete aged --storage --now --yes")).code, 0);
    },
  );

  await t.step("a tag takes a VM out of its job and its firewall group", async () => {
    const path = `POST /vms/${await uuidOf("files")}/tags`;
    assert.deepEqual(await effectsOf(path, { set: [{ name: "env", value: "staging" }] }), [
      'VM files loses backup job "daily" and firewall group "web"',
      "VM files is left without a backup job or a firewall group",
    ]);
    assert.deepEqual(await effectsOf(path, { set: [PROD, { name: "virtx.spread", value: "db" }] }), [
      'VM files gains backup job "daily", firewall group "web" and placement rule "spread=db"',
    ]);
  });

  await t.step("an edit of an object names the VMs that it reaches", async () => {
    const job = { selector: { name: "l" }, schedule: NEVER, keep: { last: 1 } };
    assert.deepEqual(await effectsOf("PUT /snapshot-jobs/hourly", job), [
      'VMs files, mail, plain gain snapshot job "hourly"',
    ]);
    assert.deepEqual(await effectsOf("PUT /snapshot-jobs/hourly", { keep: { last: 2 } }), []);
    assert.deepEqual(await effectsOf("PUT /backup-jobs/daily", { exclude: [await uuidOf("mail")] }), [
      'VM mail loses backup job "daily"',
      "VM mail is left without a backup job",
    ]);
    assert.deepEqual(await effectsOf("PUT /firewalls/web", { tags: [] }), [
      'VMs files, mail lose firewall group "web"',
      "VMs files, mail are left without a firewall group",
    ]);
    assert.deepEqual(await effectsOf("PUT /networks/lan", { firewall: "web" }), [
      'VMs files, mail gain firewall group "web"',
    ]);
    await team("ops", { name: "mail" });
    assert.deepEqual(await effectsOf("PUT /tokens/ops", { scope: { name: "files" } }), [
      'token "ops" may change the VMs with name files',
      'team "ops" gains access to VM files',
      'team "ops" loses access to VM mail',
    ]);
    assert.deepEqual(await effectsOf("DELETE /tokens/ops"), ['team "ops" loses access to VM files']);
  });

  await t.step("an edit of an object needs consent for the VMs that it leaves unprotected", async () => {
    const files = await uuidOf("files");
    const mail = await uuidOf("mail");
    const isRefused = async (line: string, body: object, why: RegExp, headers = {}) => {
      for (const request of [`${line}?dry_run=true`, line]) {
        const { code, detail } = JSON.parse((await admin.send(request, body, headers)).text || "{}");
        assert.equal(code, "unaccepted_loss", request);
        assert.match(detail, why);
      }
    };
    const ifMatch = async () => {
      const response = await admin.open("GET /objects/snapshot-jobs/hourly");
      await response.body?.cancel();
      return { "if-match": response.headers.get("etag") ?? "" };
    };

    const hourly = "PUT /snapshot-jobs/hourly";
    const narrow = { selector: { name: "files" } };
    await isRefused(hourly, narrow, /job "hourly": VMs mail, plain would be left without a snapshot job/);
    await isRefused(hourly, narrow, /VMs mail, plain would/, await ifMatch());
    await isRefused(hourly, { ...narrow, exclude: [mail] }, /: VM plain would/);
    await isRefused(
      "PUT /backup-jobs/daily",
      { only: [mail] },
      /VM files would be left without a backup job/,
    );
    await isRefused(
      "PUT /networks/lan",
      { firewall: "" },
      /VMs files, mail would be left without a firewall/,
    );
    assert.equal((await admin.does("GET /snapshot-jobs")).items[0].vms, 3);

    // These name their losses.
    await admin.does(`${hourly}?dry_run=true`, { exclude: [mail] });
    await admin.does(`${hourly}?dry_run=true`, { ...narrow, enabled: false });
    await admin.does("DELETE /snapshot-jobs/hourly?dry_run=true");
    await admin.does(hourly, { only: [files, mail] }, ACCEPT);
    await isRefused(hourly, { only: [files] }, /VM mail would/);
    await admin.does(hourly, { only: [files] }, await ifMatch());
    await admin.does(hourly, { only: [] });

    // The network's group makes up for the tag, and a missing group closes the NICs.
    await admin.does("PUT /networks/lan?dry_run=true&defer_references=true", { firewall: "later" });
    await admin.does("PUT /firewalls/web", { tags: ["env=prod"] });
    await admin.does("PUT /firewalls/web?dry_run=true", { tags: [] });
    await admin.does("PUT /networks/lan", { firewall: "" });
    await isRefused("PUT /firewalls/web", { tags: ["env=test"] }, /group "web": VMs files, mail would/);

    for (
      const line of [
        "firewall update web --remove-tag env=prod",
        "snapshot job update hourly --selector name=files",
        "backup job set daily --vm plain",
      ]
    ) {
      const { code, stderr } = await virtx(line);
      assert.equal(code, 5, line);
      assert.match(stderr, /would be left without .*add --yes/);
      assert.equal((await virtx(`${line} --yes`)).code, 0, line);
    }
    await admin.does("PUT /networks/lan", { firewall: "web" });
    assert.equal((await virtx("network update lan --firewall none")).code, 5);
    assert.equal((await virtx("network update lan --firewall none --yes")).code, 0);

    await admin.does("PUT /networks/lan", { firewall: "web" });
    await admin.does(hourly, { selector: { name: "l" } });
    await admin.does("PUT /backup-jobs/daily", { selector: { custom: PROD } }, ACCEPT);
  });

  await t.step("a group of the identity provider is a team", async () => {
    const issuer = "http://127.0.0.1:1";
    const roles = { viewer: [], operator: [], admin: ["ops"] };
    await admin.does("PUT /oidc", {
      issuer,
      keys: `${issuer}/keys`,
      client: "virtx",
      claim: "groups",
      roles,
    });
    const group = (name: string) => ({ role: "operator", scope: { name } });
    assert.deepEqual(await effectsOf("PUT /oidc/groups/dev", group("mail")), [
      'team "group:dev" gains access to VM mail',
    ]);
    assert.deepEqual(await effectsOf("PUT /oidc/groups/dev", group("files")), [
      'SSO group "dev" may change the VMs with name files',
      'team "group:dev" gains access to VM files',
      'team "group:dev" loses access to VM mail',
    ]);
    assert.deepEqual(await effectsOf("DELETE /oidc/groups/dev"), [
      'team "group:dev" loses access to VM files',
    ]);
  });

  await t.step("a rename leaves a job that selects by name", async () => {
    const { def } = await admin.does(`GET /vms/${await uuidOf("plain")}`);
    const body = { vmdef: { ...def, name: "bare" }, deletestorage: false };
    assert.deepEqual(await effectsOf(`PUT /vms/${await uuidOf("plain")}`, body), [
      'VM bare loses snapshot job "hourly"',
      "VM bare is left without a snapshot job",
    ]);
  });

  await t.step("a host's tag is lost to the VMs that require it", async () => {
    const [{ uuid: host }] = (await admin.does("GET /hosts")).items;
    await admin.does(`PUT /hosts/${host}/settings`, { tags: ["ssd"] });
    await admin.does(`POST /vms/${await uuidOf("bare")}/tags`, {
      set: [{ name: "virtx.host-tags", value: "ssd" }],
    });
    assert.deepEqual(await effectsOf(`PUT /hosts/${host}/settings`, { tags: [] }), [
      'VM bare loses required host tag "ssd"',
    ]);
  });

  await t.step("a VM that changes teams keeps its network, and takes its data along", async () => {
    await admin.does("POST /firewalls/crimson-fw", { rules: [], tags: ["team=red"] });
    const shop: string = await admin.does("POST /vms", defined("shop", [RED], "crimson-net"));
    await admin.does(`POST /vms/${shop}/backups`);
    await admin.does(`POST /vms/${shop}/snapshots`, { name: "before" });
    assert.deepEqual(await effectsOf(`POST /vms/${shop}/tags`, { set: [BLUE] }), [
      'team "red" loses access to VM shop',
      'VM shop loses firewall group "crimson-fw"',
      'team "blue" gains access to VM shop',
      "VM shop is left without a firewall group",
      'VM shop stays on network "crimson-net", which team "blue" may not use',
      'team "blue" also gets the existing backups and snapshots of VM shop',
    ]);
  });

  await t.step("a private team learns no name from effects", async () => {
    const shop = await uuidOf("shop");
    await team("crimson-audit", { custom: PROD });
    assert.deepEqual(await effectsOf(`POST /vms/${shop}/tags`, { set: [PROD] }, blue), [
      "VM shop gains a backup job",
    ]);
    const batch = { route: "POST /vms/{uuid}/tags", body: { remove: ["env"] }, items: [{ uuid: shop }] };
    const answers = [
      await blue.send("POST /batches?dry_run=true", batch),
      await blue.send("POST /batches", batch, ACCEPT),
      await blue.send("POST /vms?dry_run=true", defined("azure", [BLUE, PROD])),
      await blue.send("GET /operations"),
    ];
    for (const { text } of answers) {
      const lists = effectLists(JSON.parse(text));
      assert.match(JSON.stringify(lists), /"kind":"backup-job"/);
      assert.doesNotMatch(JSON.stringify(lists), /crimson|daily|"red"/);
    }
  });

  await t.step("a deleted VM loses everything, and regains it from the trash or a backup", async () => {
    const files = await uuidOf("files");
    const { name: backup } = await admin.does(`POST /vms/${files}/backups`);
    const regained = /VM files2? gains backup job "daily", snapshot job "hourly", firewall group "web"/;
    assert.match(
      (await effectsOf(`POST /vms/${files}/backups/restore`, { backup, name: "files2" })).join(),
      regained,
    );
    assert.deepEqual(await effectsOf(`DELETE /vms/${files}`, { deletestorage: true }), []);
    const [{ effects }] = (await admin.does(`GET /operations?vm=${files}`)).items;
    assert.ok(
      effects.some(({ name, deleted }: { name: string; deleted: boolean }) => name === "daily" && deleted),
    );
    const { id } = (await admin.does("GET /trash")).items.find(({ vm }: { vm: string }) => vm === files);
    assert.match((await effectsOf(`POST /trash/${id}/restore`, {})).join(), regained);
  });

  await t.step("the CLI says each effect once, for all VMs that share it", async () => {
    const tried = await virtx("vm update files --tag env=staging --dry-run");
    assert.equal(
      tried.stderr.match(/^effect: VM files loses backup job "daily"$/gm)?.length,
      1,
      tried.stderr,
    );
    const tagged = await virtx("vm tag files files2 --remove env --yes -o json");
    assert.match(tagged.stderr, /^effect: VMs files, files2 lose backup job "daily"$/m);
    assert.equal(JSON.parse(tagged.stdout)[0].effects.length, 3);
    const deleted = await virtx("snapshot job delete hourly --yes -o json");
    assert.match(deleted.stderr, /^effect: VMs files, files2, mail lose snapshot job "hourly"$/m);
    assert.equal(JSON.parse(deleted.stdout)[0].effects[0].vmcount, 3);
  });

  await t.step("a flag that adds a twin of a device names the way to change the first", async () => {
    const { stderr } = await virtx("vm update mail --net lan,link=down --disk size=1GiB --dry-run");
    const ways = Array.from(
      stderr.matchAll(/^warning: --\w+ adds another .*, use (.*)$/gm),
      ([, way]) => way,
    );
    assert.equal(ways.length, 2, stderr);
    const changed = await virtx(`vm update mail ${ways.join(" ")}`);
    assert.doesNotMatch(changed.stderr, /adds another/);
    const { def } = await admin.does(`GET /vms/${await uuidOf("mail")}`);
    assert.deepEqual([def.nets.length, def.nets[0].link, def.disks, def.osdisk.size], [1, "down", [], 1024]);
    const meant = await virtx("vm update mail --net crimson-net --disk name=data,size=2GiB --dry-run");
    assert.doesNotMatch(meant.stderr, /adds another/);
  });

  await t.step("a new VLAN that takes a VM out of its job needs consent", async () => {
    const path = `/vms/${await uuidOf("bare")}`;
    const { def } = await admin.does(`GET ${path}`);
    await admin.does("PUT /snapshot-jobs/untagged", { selector: { vlanid: 0 }, schedule: NEVER });
    const { text } = await admin.send(`PUT ${path}`, { vmdef: { ...def, vlanid: 7 } });
    assert.match(text, /it would be left without a snapshot job/);
  });

  await t.step("a job that cannot be read may be lost by another name or tag", async () => {
    const path = `/vms/${await uuidOf("mail")}`;
    const job = `${scene.host.root.path}/.virtxd/backup-jobs/${BY_NAME.keyOf("daily")}`;
    await Deno.writeTextFile(`${job}/999.json`, JSON.stringify({ value: "damaged" }));
    const { def } = await admin.does(`GET ${path}`);
    const refusals = [
      await admin.send(`POST ${path}/tags`, { remove: ["env"] }),
      await admin.send(`PUT ${path}`, { vmdef: { ...def, name: "post" } }),
    ];
    for (const { text } of refusals) assert.match(text, /a job or a firewall group may be lost.*--yes/);
    await admin.does(`PUT ${path}`, { vmdef: { ...def, description: "No selector reads this" } });
    await admin.does(`POST ${path}/tags`, { set: [{ name: "further", value: "tag" }] });
    await admin.does(`POST ${path}/tags`, { remove: ["env"] }, ACCEPT);
  });
});
