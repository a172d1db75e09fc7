// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import {
  arrivingBootOrder,
  type Departure,
  devicesOf,
  omittedDevices,
  type Past,
} from "../../../../lib/features/replication/model/departure.ts";
import {
  entryFor,
  type KnownNetworks,
  mappedNet,
  overridden,
  resolveEntry,
  reverseMap,
  unmovedNet,
} from "../../../../lib/features/replication/model/network_map.ts";
import { NetModel, NetType } from "../../../../lib/model/enums.ts";
import type { Net, Vmdef } from "../../../../lib/model/vm.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const KNOWN: KnownNetworks = { managed: ["lan", "dr"], has: ({ name }) => /^(br\d|default)$/.test(name) };
const FIRST_VISIT: Past = { departure: undefined, omitted: undefined };

function nic(n: number, more: Partial<Net>): Net {
  const mac = `52:54:00:00:00:0${n}`;
  return { id: `nic${n}`, name: "vtx.lan", nettype: NetType.bridge, model: NetModel.virtio, mac, ...more };
}

function move(nets: readonly Net[], map: Record<string, string>, past = FIRST_VISIT): readonly Net[] {
  return nets.map((net) => {
    const entry = entryFor(map, net, nets);
    return entry === undefined ? net : mappedNet(net, resolveEntry(entry, net, KNOWN), 0, past);
  });
}

function departureOf(def: Partial<Vmdef>): Departure {
  return { ...devicesOf({ ...SMALL_VMDEF, ...def }), remote: "", diskPools: {}, pools: {}, networks: {} };
}

Deno.test("round trip: every spelling of a map between managed networks keeps the groups", () => {
  const nets = [nic(1, { firewall: ["ssh"] })];
  for (const from of ["lan", "vtx.lan", "52:54:00:00:00:01"]) {
    for (const to of ["dr", "vtx.dr", "bridge:vtx.dr", "network:dr"]) {
      assert.deepEqual(move(nets, { [from]: to }), [nic(1, { name: "vtx.dr", firewall: ["ssh"] })]);
    }
    for (const to of ["br0", "bridge:br0"]) {
      assert.deepEqual(move(nets, { [from]: to }), [nic(1, { name: "br0" })]);
    }
  }
  assert.equal(move(nets, overridden({ "vtx.lan": "br0" }, { lan: "br1" }, nets))[0]?.name, "br1");
  const namesakes = move([...nets, nic(2, { name: "lan" })], { lan: "br0" });
  assert.deepEqual(namesakes.map(({ name }) => name), ["vtx.lan", "br0"]);
});

Deno.test("round trip: random NICs return unchanged through random maps, and so does the map", () => {
  const random = seededRandom(1);
  const pick = <T>(...choices: T[]): T => choices[Math.floor(random() * choices.length)] as T;
  for (let round = 0; round < 500; round++) {
    const nets = [1, 2, 3].map((n) =>
      nic(
        n,
        pick<Partial<Net>>(
          { ip: `10.0.0.${n}`, extra_ips: [`10.0.1.${n}`], firewall: ["ssh"] },
          { name: "vtx.dr" },
          { name: "br0", vlan: 7, mtu: 9_000 },
          { name: "br1", trunk: [2, 3] },
          { name: "default", nettype: NetType.network },
        ),
      )
    );
    const map = Object.fromEntries(nets.map(({ mac }) => [
      pick("lan", "vtx.dr", "br0", "br1", "default", mac),
      pick("dr", "vtx.lan", "br0", "bridge:br1", "network:default"),
    ]));
    const away = move(nets, map);
    const omitted = omittedDevices({ ...SMALL_VMDEF, nets }, { ...SMALL_VMDEF, nets: away });
    const back = move(away, reverseMap(nets, away), { departure: departureOf({ nets }), omitted });
    assert.deepEqual(back, nets, JSON.stringify(map));
    assert.deepEqual(reverseMap(away, back, map), map);
  }
});

Deno.test("round trip: what a user removed at the remote stays removed, unlike what 0.4 dropped", () => {
  const nets = [nic(1, { ip: "10.0.0.9", firewall: ["ssh"] })];
  const departure = departureOf({ nets });
  const away = [nic(1, { name: "vtx.dr" })];
  assert.deepEqual(move(away, { dr: "lan" }, { departure, omitted: [] }), [nic(1, {})]);
  assert.deepEqual(move(away, { dr: "lan" }, { departure, omitted: undefined }), nets);
});

Deno.test("round trip: the boot order stays with its disks while one is left out", () => {
  const osdisk = disk("/vms/ds/os.qcow2", { id: "os" });
  const shared = disk("/vms/ds/shared.qcow2", { id: "shared", readonly: true });
  const data = disk("/vms/ds/data.qcow2", { id: "data" });
  const home = { ...SMALL_VMDEF, osdisk, disks: [shared, data], boot_order: ["disk1", "disk0", "disk2"] };
  const away = { ...home, disks: [data], boot_order: ["disk0", "disk1"] };
  assert.deepEqual(arrivingBootOrder(home, away, undefined), away.boot_order);
  assert.deepEqual(arrivingBootOrder(away, home, departureOf(home)), home.boot_order);
  const changed = { ...away, boot_order: ["disk1", "disk0"] };
  assert.deepEqual(arrivingBootOrder(changed, home, departureOf(home)), ["disk2", "disk0"]);
});

Deno.test("round trip: extra addresses return if 0.4.0 has dropped them, but not if a user has", () => {
  const sent = nic(1, { extra_ips: ["10.0.1.1"] });
  const departure = departureOf({ nets: [sent] });
  assert.deepEqual(unmovedNet(nic(1, {}), { departure, omitted: undefined }), sent);
  assert.deepEqual(unmovedNet(nic(1, {}), { departure, omitted: [] }), nic(1, {}));
});
