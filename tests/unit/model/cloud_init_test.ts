// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { cloudInitDocuments } from "../../../lib/model/definition/cloud_init_documents.ts";
import { NetModel, NetType } from "../../../lib/model/enums.ts";
import { validateVmdef } from "../../../lib/model/definition/validate.ts";
import type { CloudInit, CloudInitName, Vmdef } from "../../../lib/model/vm.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const NET = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "52:54:00:00:00:01" };
const told = (cloud_init: CloudInit): Vmdef => ({ ...SMALL_VMDEF, name: "web_1", nets: [NET], cloud_init });
const read = (name: CloudInitName, def: Vmdef, uuid = "a") =>
  JSON.parse(cloudInitDocuments(uuid, def).get(name)?.replace("#cloud-config\n", "") ?? "null");

Deno.test("cloud-init is told the account, the keys and the address", () => {
  const def = told({
    user: "me",
    ssh_keys: ['ssh-rsa AAAA "x": y'],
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
  for (const [settings, id] of recorded) assert.equal(read("ci-metadata", told(settings))["instance-id"], id);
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
    { ssh_keys: ["ssh-rsa AAAA x\nssh-rsa BBBB"] },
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
