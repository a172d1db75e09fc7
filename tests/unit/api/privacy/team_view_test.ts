// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readSignedList } from "../../../../lib/access/signed_list.ts";
import { explicitScope } from "../../../../lib/model/access/scope_defaults.ts";
import { PrivacyGuard } from "../../../../lib/api/pipeline/privacy_guard.ts";
import { PRIVACY_RULES } from "../../../../lib/api/privacy/routes.ts";
import { TeamView } from "../../../../lib/api/privacy/team_view.ts";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { ApiCluster } from "../../../support/api_cluster.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";

const SCOPE = { name: "blue*", private: true } as const;
const [OWN, OTHER, DELETED] = [numberedUuid(1), numberedUuid(2), numberedUuid(3)];
const HIDDEN = "a VM outside your scope is involved; ask an administrator";

function known() {
  const inventory = new Inventory();
  const host = hostEntry();
  inventory.putHost({ ...host, def: { ...host.def, name: "virt1" } });
  const names = ["blue1", "red1", "db", "is", "virt1"];
  const uuids = [OWN, OTHER, numberedUuid(4), numberedUuid(5), numberedUuid(6)];
  names.forEach((name, at) => inventory.putVm(vmInfo({ uuid: uuids[at] ?? "", name, host: host.uuid })));
  return inventory;
}

Deno.test("a text in data that names another VM is replaced, and all others stay", () => {
  const view = new TeamView("blue", SCOPE, known());
  const shown = (why: string) => Object(view.messages({ why })).why;
  const subject = 'Cannot create VM "blue2"';
  for (
    const reason of [
      'VM "red1" on host "virt1" has this MAC',
      `"/vms/ds/x.qcow2" belongs to ${OTHER}`,
      'it is needed by a disk of VM "long-gone" in the trash',
      `it belongs to VM ${DELETED} of host virt1`,
      "domain 'db' already exists",
    ]
  ) {
    assert.equal(shown(reason), HIDDEN, reason);
    assert.equal(shown(`${subject}: ${reason}`), `${subject}: ${HIDDEN}`);
  }
  assert.equal(shown('Cannot create VM "db": A VM named db already exists on virt1'), HIDDEN);
  for (
    const text of [
      `${subject}: host "virt1" has no room for VM "blue2"`,
      `${subject}: it is a clone of VM "blue1" (${OWN})`,
      "The VM is running, and its db is busy",
      `Cannot find VM ${OTHER}: there is no such VM`,
    ]
  ) assert.equal(shown(text), text);
  const typed = { description: 'a copy of VM "red1"' };
  assert.deepEqual(view.messages({ def: typed, why: ['see VM "red1"'] }), { def: typed, why: [HIDDEN] });
});

Deno.test("problems, LUNs, volumes, drains and HA show only the team's VMs", () => {
  const view = new TeamView("blue", SCOPE, known());
  const shown = (id: string, answer: unknown) =>
    JSON.stringify(PRIVACY_RULES.get(id)?.json?.(answer as never, view));
  const both = <T>(item: (vm: string) => T) => [OWN, OTHER].map(item);
  const volumes = both((vm) => ({ name: `disk-of-${vm}`, vm }));
  const answers = {
    ProblemList: {
      items: [...both((uuid) => ({ subject: { kind: "vm", uuid } })), {
        subject: { kind: "host" },
        reason: OTHER,
      }],
    },
    StorageList: {
      items: [],
      luns: both((vm) => ({ kind: "lun", path: `/dev/${vm}`, vms: [vm] })),
      lvm: [{ kind: "lvm", volumes, vms: [OWN, OTHER] }],
      paused: both((vm) => ({ vm })),
    },
    StorageGet: { kind: "rbd", volumes, vms: [OWN, OTHER] },
    HostDrainGet: { vms: both((vm) => ({ vm })), guests: [OTHER], problem: OTHER },
    HaStatus: { vms: both((uuid) => ({ uuid })) },
    HostAddresses: { items: both((uuid) => ({ uuid })) },
    FirewallStatusGet: { nics: both((vm) => ({ vm })) },
  };
  for (const [id, answer] of Object.entries(answers)) {
    const text = shown(id, answer);
    assert.deepEqual([text.includes(OWN), text.includes(OTHER)], [true, false], id);
  }
});

Deno.test("a route without a rule is refused before its handler runs", () => {
  const guard = new PrivacyGuard({ inventory: known(), unsure: () => undefined });
  const exchange = { principal: { kind: "user", name: "blue", role: "operator", scope: SCOPE } } as never;
  const added = { id: "VmSomethingNew", access: "viewer" };
  assert.throws(
    () => guard.answer(added, { uuid: OWN, exchange }, () => assert.fail()),
    /your scope is private/,
  );
});

Deno.test("what another host answers is filtered too", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { access } = signer;
  await using cluster = await ApiCluster.start(2, { access });
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const vms = [];
  for (const name of ["blue1", "red1"]) {
    const osdisk = disk(`/vms/ds/${name}.qcow2`, {
      man: DiskManagement.managed,
      prov: DiskProvisioning.thin,
      size: 8,
    });
    vms.push(
      await (await b.call("POST", "/vms", { vmdef: { ...SMALL_VMDEF, name, osdisk }, host: "" })).json(),
    );
  }
  cluster.gossip();
  const expires = Date.now() + 3_600_000;
  const { text } = await access.createToken({
    name: "blue",
    role: "operator",
    expires,
    by: "local",
    scope: explicitScope(SCOPE, "operator"),
  });
  const ask = async (path: string) => {
    const request = new Request(`http://virt1${path}`, { headers: { authorization: `Bearer ${text}` } });
    const response = await a.app.fetch(request, {
      loopback: false,
      principal: undefined,
      client: () => "192.0.2.7",
    });
    return { status: response.status, text: await response.text() };
  };
  for (const path of ["/vms", "/operations", `/operations?host=${b.uuid}`]) {
    const answer = await ask(path);
    assert.deepEqual(vms.map((vm) => answer.text.includes(vm)), [true, false], path);
  }
  assert.equal((await ask(`/vms?view=${b.uuid}`)).status, 403);
  assert.deepEqual([(await ask(`/vms/${vms[0]}`)).status, (await ask(`/vms/${vms[1]}`)).status], [200, 404]);
});

Deno.test("private tokens and groups are stored where 0.3 rejects them, and only them", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { access, credentials } = signer;
  const expires = Date.now() + 3_600_000;
  const { text } = await access.createToken({
    name: "blue",
    role: "operator",
    expires,
    by: "local",
    scope: explicitScope(SCOPE, "operator"),
  });
  const groups = [
    { name: "blue", role: "operator", scope: SCOPE },
    { name: "red", role: "operator", scope: { name: "red*" } },
  ] as const;
  const roles = { viewer: [], operator: [], admin: [] };
  const issuer = "http://127.0.0.1:9";
  await access.changeOidc({
    issuer,
    keys: `${issuer}/keys`,
    client: "virtx",
    claim: "groups",
    roles,
    groups: groups.map((group) => ({ ...group, scope: explicitScope(group.scope, group.role) })),
  });
  const open = { name: "red*", limits: { vms: 1 } };
  await access.createToken({
    name: "red",
    role: "operator",
    expires,
    by: "local",
    scope: explicitScope(open, "operator"),
  });
  const stored = await Deno.readTextFile(hosts.path("latest"));
  const list = JSON.parse(JSON.parse(stored).list);
  // 0.3 drops unknown fields of the scopes in `limited`, and rejects them in `confined` and `groups`.
  assert.deepEqual([list.tokens, list.limited, list.confined[0].scope], [[], [], SCOPE]);
  assert.deepEqual(list.confined[1].scope, open);
  assert.deepEqual(list.oidc.groups, [groups[1]]);
  assert.deepEqual(readSignedList(stored, credentials.current).oidc?.groups, groups);
  assert.deepEqual(access.userOf(text)?.scope, SCOPE);
});
