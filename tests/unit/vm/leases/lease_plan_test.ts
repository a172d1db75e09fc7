// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isGuarded, leasesIn, withLeases, withoutLeases } from "../../../../lib/domain_xml/devices/leases.ts";
import { isLeaseKey, leaseKey, lunLeaseKey } from "../../../../lib/model/storage/lease_key.ts";
import { planLeases, whyLocksFail } from "../../../../lib/vm/leases/lease_plan.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { HostPaths } from "../../../../lib/storage/host_paths.ts";

const VM = numberedUuid(1);
const WWN = "6001405000000000000000000000000";
const FOREIGN = "<lease><lockspace>other</lockspace><key>k</key><target path='/srv/k'/></lease>";
/** /dev/mapper/lun3 is the LUN whose name ends with 3. */
const STORAGE = {
  paths: {
    worldWideName: (path: string) => /^\/dev\/mapper\/lun\d$/.test(path) ? WWN + path.at(-1) : undefined,
    isOnSharedMount: () => false,
  },
};

function disk(path: string, { man = "U", more = "" } = {}): string {
  const source = path.startsWith("/dev") ? `dev='${path}'` : `file='${path}'`;
  return `<disk device='disk'><source ${source}/><alias name='ua-${man}_U_virtio__0'/>${more}</disk>`;
}

function domain(...devices: string[]): string {
  return `<domain><name>a</name><uuid>${VM}</uuid><devices>${devices.join("")}</devices></domain>`;
}

const plan = (...devices: string[]) => planLeases(VM, domain(...devices), STORAGE);

Deno.test("a VM gets its own lease, and those of its LUNs and managed disks in one order", () => {
  const disks = [disk("/vms/ds/a.raw", { man: "M" }), disk("/vms/ds/b.raw"), disk("/dev/mapper/lun1")];
  const keys = [VM, ...[leaseKey("/vms/ds/a.raw"), `3${WWN}1`].sort()];
  assert.deepEqual(plan(...disks), { keys, unleased: [] });
  assert.deepEqual(plan(...disks.toReversed()).keys, keys);
});

Deno.test("a LUN that guests share or only read gets no lease, and a VM with local disks none at all", () => {
  for (const more of ["<shareable/>", "<readonly/>"]) {
    assert.deepEqual(plan(disk("/dev/mapper/lun1", { more })).keys, [VM]);
  }
  assert.deepEqual(plan(disk("/var/lib/libvirt/images/a.raw"), disk("/dev/sdb")).keys, []);
});

Deno.test("of more leases than libvirt takes, those of LUNs come first, and the others are told", () => {
  const luns = [1, 2, 3, 4, 5, 6, 7].map((n) => disk(`/dev/mapper/lun${n}`));
  const { keys, unleased } = plan(disk("/vms/ds/a.raw", { man: "M" }), ...luns, FOREIGN);
  assert.deepEqual(keys, [VM, ...[1, 2, 3, 4, 5, 6].map((n) => `3${WWN}${n}`)]);
  assert.deepEqual(unleased, ["/dev/mapper/lun7"]);
});

Deno.test("a LUN has the key that the prototype gives it, and any name makes a key that sanlock takes", () => {
  assert.equal(lunLeaseKey(`${WWN}1`), leaseKey(`/dev/disk/by-id/wwn-0x${WWN}1`));
  for (const name of [`LVM-${"x".repeat(64)}`, "/dev/mapper/a:b", `${WWN}1-part2`]) {
    assert.ok(isLeaseKey(lunLeaseKey(name)), name);
  }
  for (const key of ["", "..", "a/b", "a:b", "x".repeat(48), "__VIRTX__DISKS__"]) {
    assert.ok(!isLeaseKey(key), key);
  }
});

Deno.test("only the VM's own lease, at its place in the cluster's lockspace, guards a definition", () => {
  const xml = withLeases(domain(FOREIGN), [VM, "disk"]);
  assert.deepEqual(leasesIn(xml), { keys: [VM, "disk"], foreign: 1, isGuarded: true });
  assert.deepEqual(leasesIn(withoutLeases(xml)), { keys: [], foreign: 1, isGuarded: false });
  assert.ok(!isGuarded(withLeases(xml, [numberedUuid(2)]))); // a copy of another VM
  assert.ok(!isGuarded(xml.replace(`/vms/lock/${VM}/`, "/vms/lock/elsewhere/")));
  assert.ok(!isGuarded(xml.replaceAll("__VIRTX__DISKS__", "other")));
  assert.ok(!isGuarded("<domain><lease>"));
});

Deno.test("only a VM whose written disks QEMU locks across hosts can do without leases", () => {
  const why = (devices: string, options = "vers=4.2,hard", recovers = "N"): string => {
    const libc = {
      readKernelFile: () => `30 1 0:53 / /vms rw - nfs4 nas:/vms rw,${options}\n`,
      findKernelFile: () => `${recovers}\n`,
    };
    const parts = [libc, { root: "/vms/ds" }] as unknown as ConstructorParameters<typeof HostPaths>;
    return whyLocksFail(domain(devices), new HostPaths(...parts)) ?? "";
  };
  const file = disk("/vms/ds/a.raw"), cd = disk("/srv/a.iso", { more: "<readonly/>" });
  assert.equal(why(file + cd), "");
  assert.match(why(cd), /no writable disk/);
  assert.match(why(file + disk("/dev/mapper/lun1")), /outside the file pools/);
  assert.match(why(file + "<disk type='network'><source protocol='rbd' name='a/b'/></disk>"), /not an image/);
  assert.match(why(file + disk("/vms/ds/b.raw", { more: "<shareable/>" })), /shareable/);
  for (const option of ["nolock", "local_lock=all", "vers=3"]) {
    assert.match(why(file, option), new RegExp(option));
  }
  assert.match(why(file, undefined, "Y"), /recover_lost_locks/);
});
