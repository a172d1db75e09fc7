// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TeamView } from "../../../../lib/api/privacy/team_view.ts";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { mention, msg, safe, withFields, withListFields } from "../../../../lib/model/message.ts";
import { coded } from "../../../../lib/model/message_codes.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { VmScope } from "../../../../lib/model/access/vm_scope.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";
import { ApiCluster } from "../../../support/api_cluster.ts";
import { teamScene } from "../../../support/team_scene.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const [OWN, OTHER, DELETED] = [numberedUuid(1), numberedUuid(2), numberedUuid(3)];
const OTHER_VM = "a VM outside your scope is involved; ask an administrator";
const UNDECLARED = "the details may concern another team; ask an administrator";
const NEW = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };

function viewBeside(others: readonly string[], request?: unknown) {
  const inventory = new Inventory();
  const host = hostEntry();
  inventory.putHost(host);
  inventory.putVm(vmInfo({ uuid: OWN, name: "blue1", host: host.uuid }));
  for (const [at, name] of others.entries()) {
    inventory.putVm(vmInfo({ uuid: at === 0 ? OTHER : numberedUuid(10 + at), name, host: host.uuid }));
  }
  const scope = { name: "blue*", private: true } as const;
  return new TeamView("blue", scope, inventory, { request });
}

Deno.test("a declared message is judged by the identity of its subjects", () => {
  const view = viewBeside(["db"]);
  const hidden = [
    msg`${mention.vm("db", OTHER)} starts first`,
    msg`${mention.vm("blue0", DELETED)} starts first`,
    msg`${mention.path("/vms/ds/a.qcow2", OTHER)} is locked`,
    msg`${mention.team("red")} loses it`,
  ];
  for (const reason of hidden) {
    assert.equal(
      view.message(msg`Cannot start VM "blue1": ${reason}`),
      `Cannot start VM "blue1": ${OTHER_VM}`,
    );
  }
  const own = msg`VM "${mention.vm("blue1", OWN)}" has "${mention.value("db")}" for ${mention.team("blue")}`;
  assert.equal(view.message(own), own.text);
});

Deno.test("a message without fields is hidden, also in an operation that an early release has stored", () => {
  const texts = ['it clashes with "db"', "VM db starts first", "cannot lock '/vms/ds/db/disk0.qcow2'"];
  const harmless = "it waits for something";
  for (const view of [viewBeside([]), viewBeside(["db"])]) {
    for (const text of [...texts, harmless]) assert.equal(view.message(text), UNDECLARED, text);
  }
  for (const text of [...texts, "it waits for db"]) {
    const stored = (detail: string) => ({ op: "VmBoot", vm: OWN, warning: detail, error: { detail } });
    assert.deepEqual(viewBeside(["db"]).messages(stored(text)), stored(UNDECLARED), text);
  }
});

Deno.test("an undeclared value is hidden unless the user knows it, whether or not another team has it", () => {
  for (const view of [viewBeside([], { label: "mine" }), viewBeside(["db", "mine"], { label: "mine" })]) {
    const shown = (value: string) => view.message(msg`it clashes with ${value}; wait ${3} s`);
    for (const value of ["db", "192.0.2.9", "100", "blue1, db", "/vms/ds/db/a.qcow2", OTHER]) {
      assert.equal(shown(value), "it clashes with (hidden); wait 3 s", value);
    }
    for (const value of ["mine", "blue1", '"blue1" and mine', OWN, "blue", "1.5 GiB"]) {
      assert.equal(shown(value), `it clashes with ${value}; wait 3 s`);
    }
    const failure = VirtxError.wrap(new Error("db has locked it"), msg`Cannot start VM "${"blue1"}"`);
    assert.equal(view.message(failure.detail), `Cannot start VM "blue1": ${UNDECLARED}`);
  }
});

Deno.test("the noun in a template declares the value after it", () => {
  const view = viewBeside(["db", "staging"]);
  const own = msg`VM "${"blue1"}" has no snapshot "${"staging"}" of disk "${"/vms/ds/old-name.qcow2"}"`;
  assert.equal(view.message(own), own.text);
  for (const other of [msg`VM "${"db"}" on host ${"virt2"} has it`, msg`VM ${OTHER} has it`]) {
    assert.equal(view.message(other), OTHER_VM);
  }
  assert.equal(view.message(msg`its disk ${"belongs to db"}`), "its disk (hidden)");
  assert.equal(view.message(msg`it has ${"snapshot "}${"db"}`), "it has (hidden)(hidden)");
});

Deno.test("the team's own files stay visible where the code vouches for them", () => {
  const view = viewBeside(["db"]);
  const rejected = msg`Cannot import it: ${safe('the manifest names "db" twice')}`;
  assert.equal(view.message(rejected), rejected.text);
  const note = '"/vms/ds/before-its-rename.qcow2" may be damaged';
  const conditions = [{ vm: OWN, reason: note }, { reason: note }];
  assert.deepEqual(view.messages({ conditions }), { conditions: [conditions[0], { reason: UNDECLARED }] });
});

Deno.test("an earlier operation does not show the tag of the team that had the VM", () => {
  const scope = { custom: { name: "team", value: "blue" }, private: true };
  const view = new TeamView("blue", scope, new Inventory());
  const operation = (tags: string) => ({
    op: "VmCreate",
    ...withFields("warning", safe(`the copy keeps ${tags}`)),
  });
  assert.deepEqual(view.messages(operation("env=prod, team=bluebird; it is off")), {
    op: "VmCreate",
    warning: "the copy keeps env=prod, team=(hidden); it is off",
  });
  const own = operation("team=blue, steam=red");
  assert.deepEqual(view.messages(own), own);
});

Deno.test("the condition of a host stays visible, unless it names another VM", () => {
  const host = (reason: string) => ({ conditions: [{ reason }] });
  const view = viewBeside(["db"]);
  assert.deepEqual(view.messages(host("libvirt does not answer")), host("libvirt does not answer"));
  assert.deepEqual(view.messages(host('VM "db" hangs')), host(OTHER_VM));
});

Deno.test("each text of a list is judged by its own fields", () => {
  const own = msg`run [virtx vm stop ${mention.vm("blue1", OWN)}]`;
  const warnings = withListFields("warnings", [msg`${mention.vm("db", OTHER)} has it`, own, "db has it"]);
  assert.deepEqual(
    viewBeside(["db"]).messages(warnings),
    withListFields("warnings", [OTHER_VM, own, UNDECLARED]),
  );
});

Deno.test("a VM that another team is still creating reveals neither its host nor its UUID", () => {
  const claimed = msg`a VM named "${mention.vm("blue2", DELETED)}" is being created on virt2 (${DELETED})`;
  assert.equal(
    viewBeside([], { name: "blue2" }).message(msg`Cannot create VM "blue2": ${coded("name_taken", claimed)}`),
    "the name is already taken; choose another",
  );
});

Deno.test("a hidden message loses its fields and remedies", () => {
  const db = mention.vm("db", OTHER);
  const error = {
    ...withFields("detail", msg`run [virtx vm stop ${db}]`),
    remedies: [{ text: "virtx vm stop db", uuid: OTHER }],
  };
  assert.deepEqual(viewBeside(["db"]).messages({ error }), { error: { detail: OTHER_VM, remedies: [] } });
});

Deno.test("an operation's own VM stays visible after its deletion, and data stays data", () => {
  const message = msg`VM "${mention.vm("old", DELETED)}" keeps disk "${"/vms/ds/old.qcow2"}"`;
  const operation = { op: "VmDelete", vm: DELETED, vmname: "old", ...withFields("warning", message) };
  const data = { operation, model: 'Xeon "Gold" 6230', os: "VM edition x86_64" };
  assert.deepEqual(viewBeside(["Gold", "edition", "x86_64"]).messages(data), data);
});

Deno.test("a private team reads an administrator's refusals, whatever other VMs are called", async () => {
  await using all = await teamScene();
  const { admin, team } = all;
  const blue = await team("blue", { name: "blue-*", private: true });
  const defined = (name: string, more: object = {}) => ({
    vmdef: { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, NEW), ...more },
  });
  const vm = await blue.does("POST /vms", defined("blue-web", { deletion_protection: true }));
  const nic = { name: "vtx.lan-2", nettype: 1, model: 0, mac: "" };
  const requests = [
    [`POST /vms/${vm}/snapshots/revert`, { name: "staging" }],
    [`DELETE /vms/${vm}/snapshots?name=pre-upgrade`],
    [`DELETE /vms/${vm}`, {}],
    [`POST /vms/${vm}/runstate/pause`],
    [`POST /vms/${vm}/restore`, { name: "20270102-183915" }],
    [`POST /vms/${vm}/runstate/resume`],
    [`POST /vms/${vm}/runstate/reset`],
    [`POST /vms/${vm}/runstate/migrate`, { host: "", migration_type: 0 }],
    [`POST /vms/${vm}/snapshots`, { name: "a b/c" }],
    [`POST /vms/${vm}/snapshots`, { name: "a", exclude: ["/vms/ds/none.qcow2"] }],
    [`POST /vms/${vm}/backups`, { target: "nowhere" }],
    [`GET /vms/${vm}/screenshot`],
    [`PUT /vms/${vm}`, defined("blue-web", { memory: { total: 0, hp: false } })],
    [`PUT /vms/${vm}`, defined("red-web")],
    [`POST /trash/${DELETED}/restore`, {}],
    ["POST /vms", {}],
    ["POST /vms", defined("blue-2", { osdisk: disk("/vms/ds/blue-web.qcow2", NEW) })],
    ["POST /vms", defined("blue-2", { osdisk: disk("/vms/ds/missing.qcow2") })],
    ["POST /vms", defined("blue-2", { osdisk: disk("/etc/blue-2.qcow2", NEW) })],
    [
      "POST /vms",
      defined("blue-2", {
        osdisk: disk("/vms/ds/blue-2.qcow2", { ...NEW, size: 2 ** 30, prov: DiskProvisioning.thick }),
      }),
    ],
    ["POST /vms", defined("blue-2", { nets: [nic] })],
    [
      "POST /vms",
      defined("blue-2", { osdisk: disk("/vms/ds/blue-2.qcow2", { ...NEW, source: "debian-12" }) }),
    ],
  ] as const;
  const accepted: string[] = [];
  const answersTo = async (user: typeof blue) => {
    const answers = [];
    for (const [line, body] of requests) {
      const { status, text } = await user.send(line, body);
      if (status < 400) accepted.push(line + JSON.stringify(body));
      const { detail, errors = [] } = JSON.parse(text || "{}") ?? {};
      // The free space changes, and only one of the scopes is private.
      answers.push(
        [detail, ...errors.map(({ message }: { message: string }) => message)].join("; ").replace(
          /[\d.]+ [MG]iB/g,
          "N",
        ).replace(", private", ""),
      );
    }
    return answers;
  };
  const failures = async (user: typeof blue) =>
    (await user.does(`GET /operations?vm=${vm}&state=failed`)).items
      .map(({ error }: { error: { detail: string } }) => error.detail);
  const open = await team("open", { name: "blue-*" });
  const expected = await answersTo(open);
  assert.deepEqual(await answersTo(blue), expected);
  assert.deepEqual(accepted, []);

  const words = new Set(expected.join(" ").match(/[a-z][\w.-]*\w/g));
  const likeNames = [...words].filter((word) => /[\d_.-]|staging/.test(word) && !word.startsWith("blue-"));
  assert.ok(likeNames.includes("staging") && likeNames.includes("pre-upgrade"));
  for (const name of likeNames.filter((word) => !vm.includes(word))) {
    await admin.does("POST /vms", defined(name));
  }
  assert.deepEqual(await answersTo(blue), expected);
  assert.deepEqual(await failures(blue), await failures(admin));
});

Deno.test("a forwarded refusal has its fields, and is hidden by them", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { access } = signer;
  await using cluster = await ApiCluster.start(2, { access }, { secured: true });
  const [asked, owner] = [cluster.host(0), cluster.host(1)];
  const create = async (name: string): Promise<string> => {
    const vmdef = { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, NEW) };
    return await (await owner.call("POST", "/vms", { vmdef, host: "" })).json();
  };
  const [own, other] = [await create("blue1"), await create("db")];
  cluster.gossip();
  const db = mention.vm("db", other);
  owner.vms.obstacle = new VirtxError(
    "conflict",
    msg`${db} has it; run [virtx ha disable ${db}] before you retry`,
  );
  const userOf = async (name: string, scope?: VmScope) => {
    const expires = Date.now() + 3_600_000;
    const { text } = await access.createToken({
      name,
      role: "operator",
      expires,
      by: "local",
      ...scope && { scope },
    });
    return async () => {
      const headers = { authorization: `Bearer ${text}` };
      const request = new Request(`http://virt1/vms/${own}/runstate/boot`, { method: "POST", headers });
      const connection = { loopback: false, principal: undefined, client: () => "192.0.2.7" };
      return await (await asked.app.fetch(request, connection)).json();
    };
  };
  const asOperator = await userOf("otto");
  const asTeam = await userOf("blue", { name: "blue*", private: true });
  assert.partialDeepStrictEqual(await asOperator(), {
    detail_fields: { subjects: [{ kind: "vm", name: "db", uuid: other }] },
    remedies: [{ command: "virtx ha disable db", uuid: other }],
  });
  const hidden = await asTeam();
  assert.deepEqual([hidden.detail, hidden.detail_fields, hidden.remedies], [OTHER_VM, undefined, undefined]);
});
