// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseDefinition } from "../../../lib/cli/definition/parse.ts";
import { printDefinition } from "../../../lib/cli/definition/print.ts";
import { cloudInitDocuments } from "../../../lib/model/definition/cloud_init_documents.ts";
import { NetModel, NetType } from "../../../lib/model/enums.ts";
import { validateVmdef } from "../../../lib/model/definition/validate.ts";
import type { CloudInit, CloudInitName, Vmdef } from "../../../lib/model/vm.ts";
import { run } from "../../support/run.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { publicKey } from "../../support/ssh_keys.ts";

const NET = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "52:54:00:00:00:01" };
const told = (cloud_init: CloudInit): Vmdef => ({ ...SMALL_VMDEF, name: "web_1", nets: [NET], cloud_init });
const read = (name: CloudInitName, def: Vmdef, uuid = "a") =>
  JSON.parse(cloudInitDocuments(uuid, def).get(name)?.replace("#cloud-config\n", "") ?? "null");

Deno.test("cloud-init is told the account, the keys and the address", () => {
  const def = told({
    user: "me",
    ssh_keys: [`${publicKey()} "x": y`],
    address: "fd00::2/64",
    gateway: "fd00::1",
  });
  assert.deepEqual(validateVmdef(def), []);
  assert.deepEqual(read("ci-userdata", def), {
    user: { name: "me" },
    ssh_authorized_keys: def.cloud_init?.ssh_keys,
  });
  assert.equal(read("ci-metadata", def)["local-hostname"], "web-1");
  assert.deepEqual(read("ci-networkconfig", def).ethernets.first, {
    match: { macaddress: NET.mac },
    addresses: ["fd00::2/64"],
    routes: [{ to: "::/0", via: "fd00::1" }],
  });
  assert.deepEqual(read("ci-networkconfig", told({ user: "me" })).ethernets, {
    eth0: { "match": { macaddress: NET.mac }, "dhcp4": true, "dhcp-identifier": "mac" },
  });
});

Deno.test("every NIC is configured, and the first gateway gives the default route", () => {
  const kinds = {
    bridge: undefined,
    isolated: { hasDhcp: true, addresses: ["10.78.0.2/24", "fd01::2/64"], gateways: [] },
    office: { hasDhcp: false, addresses: ["192.0.2.9/24"], gateways: ["192.0.2.1"] },
    dmz: {
      hasDhcp: false,
      addresses: ["198.51.100.9/24", "fd02::9/64"],
      gateways: ["198.51.100.1", "fd02::1"],
    },
  };
  const config = (...names: (keyof typeof kinds)[]) => {
    const nets = names.map((_, at) => ({ ...NET, mac: `52:54:00:00:00:0${at}` }));
    const assigned = nets.flatMap(({ mac }, at) => {
      const kind = kinds[names[at] ?? "bridge"];
      return kind ? [{ ...kind, mac, dns: [], mtu: 1_500 }] : [];
    });
    const documents = cloudInitDocuments("a", { ...told({ user: "me" }), nets }, "a", assigned);
    return JSON.parse(documents.get("ci-networkconfig") ?? "").ethernets;
  };
  assert.deepEqual(config("isolated", "office").eth1.routes, [{
    to: "0.0.0.0/0",
    via: "192.0.2.1",
    metric: 201,
  }]);
  assert.deepEqual(config("office", "dmz").eth1.routes, [{ to: "::/0", via: "fd02::1", metric: 201 }]);
  const { eth0, eth1, eth2 } = config("bridge", "bridge", "isolated");
  assert.deepEqual([eth0.optional, eth0["dhcp4-overrides"]], [undefined, { "route-metric": 100 }]);
  assert.deepEqual(eth1, {
    "match": { macaddress: "52:54:00:00:00:01" },
    "dhcp4": true,
    "dhcp-identifier": "mac",
    "dhcp4-overrides": { "route-metric": 201 },
    "optional": true,
  });
  assert.deepEqual(
    [eth2["dhcp4-overrides"], eth2["dhcp6-overrides"]],
    Array(2).fill({ "route-metric": 202 }),
  );
});

Deno.test("a key that is cut off anywhere is refused, unless the VM has it already", async () => {
  await using dir = await TempDir.create();
  for (const type of ["ed25519", "ecdsa", "rsa"]) {
    await run("ssh-keygen", "-q", "-t", type, "-N", "", "-C", "", "-f", dir.at(type));
    const key = (await Deno.readTextFile(dir.at(`${type}.pub`))).trim();
    assert.deepEqual(validateVmdef(told({ ssh_keys: [`${key} me@desk`] })), []);
    for (let end = key.indexOf(" ") + 2; end < key.length; end++) {
      assert.match(validateVmdef(told({ ssh_keys: [key.slice(0, end)] }))[0]?.message ?? "", /is cut off/);
    }
  }
  const cut = publicKey().slice(0, -4);
  const old = told({ ssh_keys: [cut] });
  assert.deepEqual(validateVmdef(told({ user: "me", ssh_keys: [publicKey(), cut] }), old), []);
  assert.equal(validateVmdef(told({ ssh_keys: [cut, cut.slice(0, -4)] }), old).length, 1);
  const copy = { ...old, osdisk: { ...old.osdisk, source: "/vms/ds/a.qcow2" } };
  assert.deepEqual(validateVmdef(copy).filter(({ field }) => field.startsWith("cloud_init")), []);
});

Deno.test("keys may be written as a YAML block", async () => {
  const keys = [`${publicKey()} ann`, `${publicKey("B")} bob`];
  const file = `${await printDefinition(SMALL_VMDEF, "yaml")}cloud_init:
  ssh_keys:
    - |
      ${keys.join("\n      ")}
`;
  assert.deepEqual((await parseDefinition(file, "yaml", "a file")).cloud_init?.ssh_keys, keys);
});

Deno.test("a gateway outside all subnets is on-link", () => {
  const cases = [
    ["192.0.2.10/32", "198.51.100.1", true],
    ["192.0.2.130/25", "192.0.2.1", true],
    ["192.0.2.126/25", "192.0.2.1", undefined],
    ["2001:db8::5/64", "2001:DB8:0:0:1::1", undefined],
    ["2001:db8::5/64", "2001:db8:0:1::1", true],
    ["2001:db8::5/64", "fe80::1", undefined],
  ] as const;
  for (const [address, gateway, onLink] of cases) {
    const def = told({ address: "10.0.0.2/8", extra_addresses: [address], gateway });
    assert.deepEqual(validateVmdef(def), []);
    const { addresses, routes } = read("ci-networkconfig", def).ethernets.first;
    assert.deepEqual([addresses, routes[0]["on-link"]], [["10.0.0.2/8", address], onLink], gateway);
  }
});

Deno.test("an upgrade keeps the instance IDs of earlier releases", () => {
  const recorded: readonly (readonly [CloudInit, string])[] = [
    [{ user: "me", ssh_keys: ["ssh-rsa AAAA"], packages: ["vim"] }, "a-ad23a569"],
    [{ dns: ["192.0.2.53"] }, "a-5a5640d2"],
    [{ address: "192.0.2.10/32", gateway: "198.51.100.1" }, "a-0b3be767"],
    [{ address: "fd00::2/64", dns: ["fd00::1"] }, "a-11b08a81"],
  ];
  for (const [settings, id] of recorded) {
    for (const nets of [[NET], [NET, { ...NET, mac: "52:54:00:00:00:02" }]]) {
      assert.equal(read("ci-metadata", { ...told(settings), nets })["instance-id"], id);
    }
  }
});

Deno.test("the instance is a new one for a clone and for other settings, and only then", () => {
  const id = (def: Vmdef, uuid?: string) => read("ci-metadata", def, uuid)["instance-id"];
  const def = told({ user: "me" });
  assert.equal(id({ ...def, memory: { total: 999, hp: false } }), id(def));
  assert.equal(new Set([id(def), id(def, "b"), id(told({ user: "you" }))]).size, 3);
});

Deno.test("what cloud-init would misread is refused, and so is a private key", () => {
  const wrong: readonly CloudInit[] = [
    { user: "a b" },
    { ssh_keys: ["-----BEGIN OPENSSH PRIVATE KEY-----"] },
    { ssh_keys: [`${publicKey()} x\n${publicKey("B")}`] },
    { packages: ["--force"] },
    { address: "192.0.2.9" },
    { gateway: "fd00::1", address: "192.0.2.9/24" },
    { dns: ["example.org"] },
    { extra_addresses: ["fd00::2/64"] },
    { extra_addresses: ["fd00::2"], address: "192.0.2.9/24" },
    { extra_gateway: "192.0.2.2", gateway: "192.0.2.1", address: "192.0.2.9/24" },
  ];
  for (const one of wrong) {
    assert.deepEqual(validateVmdef(told(one)).map(({ field }) => field), [
      `cloud_init.${Object.keys(one)[0]}`,
    ]);
  }
});
