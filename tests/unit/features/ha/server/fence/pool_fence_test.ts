// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../../../lib/diagnostics/log.ts";
import { withLeases } from "../../../../../../lib/domain_xml/devices/leases.ts";
import {
  PoolFence,
  type PoolFenceOptions,
} from "../../../../../../lib/features/ha/server/fence/pool_fence.ts";
import { beyondFence } from "../../../../../../lib/features/ha/server/fence/pool_reach.ts";
import { Runstate } from "../../../../../../lib/model/enums.ts";
import { mountsIn } from "../../../../../../lib/posix/mounts.ts";
import { numberedUuid } from "../../../../../support/vm_info.ts";

const MOUNTS = "1 0 0:1 / /vms rw - ceph mon:/ rw\n2 1 0:2 / /vms/ds/nfs rw - nfs4 filer:/ rw";
const domain = (devices: string): string => `<domain><name>web</name><devices>${devices}</devices></domain>`;
const file = (path: string, more = ""): string => `<disk type='file'><source file='${path}'/>${more}</disk>`;
const rbd = (pool: string, usage = `virtxd-pool-rbd-${pool}`): string =>
  `<disk type='network'><source protocol='rbd' name='${pool}/a'><auth><secret usage='${usage}'/></auth></source></disk>`;
const LUN = "<disk type='block'><source dev='/dev/sdb'/><shareable/></disk>";

Deno.test("a pool fences only what a guest writes to /vms itself and to its own volumes", () => {
  const why = (devices: string) => beyondFence(domain(devices), ["rbd://vms"], mountsIn(MOUNTS));
  assert.equal(why(rbd("vms") + file("/vms/ds/a.raw") + file("/vms/ds/nfs/a.iso", "<readonly/>")), undefined);
  for (
    const device of [
      LUN,
      rbd("other"),
      rbd("vms", "of virsh"),
      file("/vms/ds/nfs/a.raw"),
      file("/vms/../mnt/a.raw"),
      file("/vms/ds/a.raw", "<mirror><source file='/vms/ds/nfs/a.raw'/></mirror>"),
      "<disk type='volume'><source pool='p' volume='v'/></disk>",
      "<disk type='network'><source protocol='nbd' name='a'/></disk>",
      "<filesystem type='mount'/>",
      "<disk",
    ]
  ) assert.ok(why(device), device);
});

/** What is evicted, and the proof or the refusal, if /vms says this of a host whose heartbeat was fine. */
async function cutOff(
  { disks = rbd("vms"), live = "", held = ["vm"], clients = ["guest"], generation = 1 },
): Promise<string> {
  const evicted: string[] = [], gives = (value?: unknown) => () => Promise.resolve(value);
  const files = (devices: string) => ({ list: gives(["vm"]), read: gives(domain(devices)) });
  const fence = new PoolFence({
    storage: {
      disks: {
        native: gives({
          hosts: {
            write: gives(),
            clientsOf: gives(clients),
            evict: (_: string, all: string[]) => evicted.push(...all),
          },
        }),
      },
      network: { all: [{ path: "rbd://vms" }] },
      leases: {
        hostLeases: gives(new Map([["b", { generation, stamp: 1n }]])),
        list: gives(held.map((key) => ({ key, holder: { uuid: "b", generation } }))),
      },
    },
    registry: { of: () => ({ ...files(disks), live: files(live) }) },
    libc: { readKernelFile: () => MOUNTS },
  } as unknown as PoolFenceOptions);
  const device = { host: "b", system: "b", address: "rbd://vms", user: "", poweron: false };
  const result = await fence.cutOff(device, { beat: "", generation: 1, clients: ["mount"], witnesses: [] })
    .then((lease) => lease ? "proof" : "none", String);
  return `${evicted}: ${result}`;
}

Deno.test("an eviction is proof only if it covers all that the host's leases guard", async () => {
  assert.equal(await cutOff({}), "mount,guest: proof");
  assert.equal(await cutOff({ clients: [], held: [] }), "mount: proof");
  assert.equal(await cutOff({ generation: 2 }), "mount: none");
  assert.match(await cutOff({ disks: LUN }), /^mount: .*writes to "\/dev\/sdb"/);
  assert.match(await cutOff({ live: LUN }), /^mount: .*writes to "\/dev\/sdb"/);
  assert.match(await cutOff({ held: ["vm", "arriving"] }), /^mount: .*lease arriving/);
  assert.match(await cutOff({ clients: [] }), /^mount: .*not recorded/);
});

Deno.test("a fenced host ends its leased guests, but not those of a later generation", async () => {
  const uuid = numberedUuid(1),
    ended: string[] = [],
    gives = (value?: unknown) => () => Promise.resolve(value);
  const plain = domain(rbd("vms")).replace("<name>", `<uuid>${uuid}</uuid><name>`),
    running = { summary: {}, runstate: Runstate.running };
  let generation = 1, note = "1 another mount";
  const hosts = { write: gives(), mountClient: gives("mount"), read: () => note };
  const fence = new PoolFence({
    storage: {
      disks: { native: gives({ hosts }) },
      network: { all: [{ path: "rbd://vms" }] },
      leases: { generation: () => generation },
    },
    monitor: {
      domains: () => [
        { ...running, uuid, xml: withLeases(plain, [uuid]) },
        { ...running, uuid: "unleased", xml: plain },
      ],
    },
    hypervisor: { destroy: (vm: string) => ended.push(vm) },
    libc: { readKernelFile: () => MOUNTS },
    health: new Health(),
    log: silentLogger,
  } as unknown as PoolFenceOptions);
  const device = { host: "b", system: "b", address: "rbd://vms", user: "", poweron: false };
  await fence.survey({ device, password: "" });
  await fence.beat(device);
  [note, generation] = ["1 mount", 2];
  await fence.beat(device);
  assert.equal(ended.length, 0);
  generation = 1;
  await fence.beat(device);
  assert.deepEqual(ended, [uuid]);
});
