// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Addresses } from "../../../../lib/features/networks/server/addresses.ts";
import { takenAddress } from "../../../../lib/features/networks/server/settings.ts";
import type { ManagedNic } from "../../../../lib/wire/nics.ts";
import { localTree } from "../../../support/local_tree.ts";
import { network } from "../../../support/network/wired_hosts.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { cloudInitDocuments } from "../../../../lib/model/definition/cloud_init_documents.ts";
import { normaliseVmdef } from "../../../../lib/model/definition/normalise.ts";
import { NetType } from "../../../../lib/model/enums.ts";

function nic(n: number, ip?: string): ManagedNic {
  return { network: "lan", mac: `52:54:00:00:00:${10 + n}`, ip, firewall: [] };
}

function host({ path }: TempDir, gone: ReadonlySet<string> = new Set()): Addresses {
  return new Addresses({ tree: localTree(path) }, (vm) => Promise.resolve(gone.has(vm)), () => ["10.2.0.2"]);
}

Deno.test("hosts that claim at once never share an address", async () => {
  await using dir = await TempDir.create();
  const lan = network("lan", { subnet: "10.1.0.0/16", range: "10.1.0.253-10.1.1.9" }),
    all = [0, 1, 2, 3, 4, 5];
  await Promise.all(all.map((n) => host(dir).claim(lan, `vm${n}`, nic(n))));
  const fixed = await Promise.allSettled(
    all.map((n) => host(dir).claim(lan, `fixed${n}`, nic(10 + n, "10.1.9.0"))),
  );
  assert.equal(fixed.filter(({ status }) => status === "fulfilled").length, 1);
  const reader = host(dir);
  await reader.read();
  assert.deepEqual(
    new Set(reader.of(lan).map(({ index }) => index)),
    new Set([253, 254, 255, 256, 257, 258, 2_304]),
  );
  assert.equal(new Set(reader.of(lan).map(({ vm }) => vm)).size, 7);
});

Deno.test("a deleted VM's address waits for its restore until the network is full", async () => {
  await using dir = await TempDir.create();
  const lan = network("lan", { subnet: "10.1.0.0/29" }),
    gone = new Set<string>(),
    addresses = host(dir, gone);
  const claim = async (vm: string, n: number, ip?: string): Promise<string> => {
    await addresses.claim(lan, vm, nic(n, ip));
    return addresses.of(lan).filter((claim) => claim.vm === vm).map(({ index }) => index).join();
  };
  assert.equal(await claim("a", 1), "2");
  await assert.rejects(claim("twin", 1), /has the MAC address/);
  gone.add("a");
  assert.deepEqual([await claim("b", 2), await claim("restored", 1)], ["3", "2"]);
  assert.equal(await claim("b", 2, "10.1.0.6"), "6");
  for (const last of [0, 1, 7, 8]) {
    await assert.rejects(claim("c", 3, `10.1.0.${last}`), /not an address for/);
  }
  for (const n of [3, 4, 5]) assert.equal(await claim(`vm${n}`, n), `${n}`);
  await assert.rejects(claim("late", 6), /all addresses of network "lan" are taken/);
  gone.add("vm4");
  assert.equal(await claim("late", 6), "4");
});

Deno.test("no guest gets the address of a host", async () => {
  await using dir = await TempDir.create();
  const lan = network("lan", { driver: "bridge", subnet: "10.2.0.0/24", gateways: ["10.2.0.1"] });
  assert.equal(await host(dir).choose(lan, "a", nic(1)), 3);
  await assert.rejects(host(dir).choose(lan, "a", nic(1, "10.2.0.2")), /not an address for guests/);
  const addr_info = ["fe80::1", "10.2.0.1", "10.2.0.7"].map((local) => ({ local }));
  const facts = { links: [{ ifname: "br0", ifindex: 2, mtu: 1_500, flags: [], addr_info }], routes: [] };
  assert.match(takenAddress(lan, facts) ?? "", /address 10.2.0.7;/);
  for (const change of [{ range: "10.2.0.8-10.2.0.99" }, { subnet: "" }]) {
    assert.equal(takenAddress({ ...lan, ...change }, facts), undefined);
  }
});

Deno.test("a NIC's first and extra addresses can change places, and cloud-init gets only free ones", async () => {
  await using dir = await TempDir.create();
  const lan = network("lan", { subnet: "10.1.0.0/24", subnet6: "fd01::/64" });
  const addresses = host(dir);
  const claim = async (vm: string, wanted: ManagedNic): Promise<string> => {
    await addresses.claim(lan, vm, wanted);
    return addresses.of(lan).filter((one) => one.vm === vm)
      .map(({ index, extraOf }) => index + (extraOf ? "+" : "")).sort().join(" ");
  };
  assert.equal(await claim("a", { ...nic(1), extra_ips: ["10.1.0.2"] }), "2+ 3");
  assert.equal(await claim("a", { ...nic(1, "10.1.0.2"), extra_ips: ["10.1.0.3"] }), "2 3+");
  assert.equal(await claim("b", { ...nic(2), guest_ips: ["10.1.0.3", "fd01::7", "192.0.2.1"] }), "4 7+");
  await assert.rejects(claim("b", { ...nic(2), extra_ips: ["10.1.0.3"] }), /belongs to VM a/);
  assert.equal(await claim("a", nic(1)), "2");
  assert.equal(await claim("b", { ...nic(2), extra_ips: ["10.1.0.3"] }), "3+ 4");
});

Deno.test("cloud-init adds the extra addresses to those from DHCP, as a new instance", () => {
  const { mac } = nic(1);
  const net = { name: "vtx.lan", nettype: NetType.bridge, mac };
  const [plain, extended] = [net, { ...net, extra_ips: ["10.1.0.9"] }].map((one) =>
    cloudInitDocuments(
      "uuid",
      normaliseVmdef({ name: "a", nets: [one], cloud_init: { user: "ada" } }),
      undefined,
      [
        { mac, addresses: ["10.1.0.2/24"], hasDhcp: true, gateways: [], dns: [], mtu: 1_450 },
      ],
    )
  );
  const { dhcp4, addresses } = JSON.parse(extended?.get("ci-networkconfig") ?? "").ethernets.eth0;
  assert.deepEqual({ dhcp4, addresses }, { dhcp4: true, addresses: ["10.1.0.9/24"] });
  assert.notEqual(extended?.get("ci-metadata"), plain?.get("ci-metadata"));
});
