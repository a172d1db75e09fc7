// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isLive } from "../../../../lib/domain_xml/live/difference.ts";
import { hasEnded, pendingChanges, planEdit } from "../../../../lib/domain_xml/live/plan.ts";
import { leasePath, LOCKSPACE } from "../../../../lib/model/lease.ts";

function domain(
  devices: string,
  { top = "<vcpu>2</vcpu>", mib = 1024, current = mib, id = "" } = {} as Options,
): string {
  return `<domain type='kvm' ${id}><name>web1</name><memory unit='MiB'>${mib}</memory>
    <currentMemory unit='MiB'>${current}</currentMemory>${top}<devices>${
      disk("os", "vda")
    }${devices}</devices></domain>`;
}
interface Options {
  top?: string;
  mib?: number;
  current?: number;
  id?: string;
}

const at = (bus: number, slot = 0) => `<address type='pci' bus='0x0${bus}' slot='0x0${slot}'/>`;
const net = (n: number, more = "") =>
  `<interface type='bridge'><mac address='52:54:00:00:00:0${n}'/><source bridge='br0'/>${more}</interface>`;
function disk(name: string, dev: string, more = "", bus = "virtio"): string {
  return `<disk type='file' device='disk'><source file='/vms/ds/${name}.raw'/><target dev='${dev}' bus='${bus}'/>${more}</disk>`;
}
const BALLOON = "<memballoon model='virtio'/>";
const ONE_PORT =
  "<controller type='pci' index='0' model='pcie-root'/><controller type='pci' index='1' model='pcie-root-port'/>";
const LEASE = `<lease><lockspace>${LOCKSPACE}</lockspace><key>k</key><target path='${
  leasePath("k")
}'/></lease>`;

/** For each step the kinds of its actions, or why it waits. */
function plan(before: string, after: string, live = before): string[] {
  return planEdit(live, before, after).map(({ remedy }) =>
    isLive(remedy) ? remedy.map(({ kind }) => kind).join("+") : String(remedy)
  );
}

function actionsOf(before: string, after: string, live = before): string {
  return JSON.stringify(planEdit(live, before, after).map(({ remedy }) => remedy)).replaceAll('\\"', "'");
}

Deno.test("only what the update changes is planned, and everything else is pending", () => {
  const live = domain(disk("of-virsh", "vdx"));
  assert.deepEqual(plan(domain(""), domain(net(1)), live), ["attach"]);
  assert.deepEqual(pendingChanges(live, domain(net(1))), [
    { field: "disks", what: 'remove disk "/vms/ds/of-virsh.raw"' },
    { field: "nets", what: "add a NIC on br0", device: "52:54:00:00:00:01" },
  ]);
  assert.deepEqual(plan(domain(net(1)), domain(""), domain("")), [], "the guest never had it");
});

Deno.test("the plan with swapped definitions takes back as much as the guest has got", () => {
  const [before, after] = [domain(net(1)), domain(net(2) + net(3))];
  assert.deepEqual(plan(before, after), ["detach", "attach", "attach"]);
  assert.deepEqual(plan(after, before, domain(net(2))), ["detach", "attach"]);
  assert.deepEqual(plan(after, before, before), []);
});

Deno.test("a guest has the lease of a disk before the disk, and until after it", () => {
  const [without, having] = [domain(""), domain(disk("data", "vdb") + LEASE)];
  const keys = (before: string, after: string) => planEdit(before, before, after).map(({ key }) => key);
  assert.deepEqual(keys(without, having), ["lease k", "disk /vms/ds/data.raw"]);
  assert.deepEqual(keys(having, without), ["disk /vms/ds/data.raw", "lease k"]);
  assert.equal(pendingChanges(without, having).length, 1);
  const detach = { kind: "detach", xml: "", key: "lease k" } as const;
  assert.deepEqual([having, without].map((xml) => hasEnded(detach, xml)), [false, true]);
});

Deno.test("PCI Express has as many places as free root ports, and a removal frees one", () => {
  assert.match(
    plan(domain(ONE_PORT), domain(ONE_PORT + net(1) + net(2))).join(),
    /^attach,.*no free PCI slot; virtx vm modernize/,
  );
  assert.deepEqual(plan(domain(ONE_PORT + net(1, at(1))), domain(ONE_PORT + net(2, at(1)))), [
    "detach",
    "attach",
  ]);
});

Deno.test("a device gets the address and the name of its definition, unless the guest has given them away", () => {
  const after = domain(disk("data", "vdb", `<driver iothread='2'/><boot order='2'/>${at(0, 5)}`));
  assert.match(actionsOf(domain(""), after), /^(?!.*<boot).*"iothread","id":2.*dev='vdb'.*slot='5'/);
  assert.match(
    actionsOf(domain(""), after, domain(disk("of-virsh", "vdb", at(0, 5)))),
    /dev='vdc'.*slot='31'/,
  );
});

Deno.test("disks that cannot be plugged say why", () => {
  assert.match(plan(domain(""), domain(disk("data", "sdb", "", "sata"))).join(), /only virtio/);
  const lun = "<disk type='block'><source dev='/dev/mapper/data'/><target dev='vdb' bus='virtio'/></disk>";
  assert.match(plan(domain(lun), domain("")).join(), /only files below/);
});

Deno.test("an interface changes its VLAN and its link in place, but not its model", () => {
  const before = domain(net(1));
  assert.deepEqual(pendingChanges(before, domain(net(1, "<vlan><tag id='7'/></vlan><link state='down'/>"))), [
    {
      field: "nets",
      what: "change NIC 52:54:00:00:00:01: put it into VLAN 7, set its link down",
      device: "52:54:00:00:00:01",
    },
  ]);
  assert.deepEqual(plan(before, domain(net(1, "<vlan><tag id='7'/></vlan>"))), ["update"]);
  assert.match(plan(before, domain(net(1, "<model type='e1000e'/>"))).join(), /cannot change its model/);
});

Deno.test("memory is taken by the balloon, and added in blocks up to the maximum", () => {
  const top = "<maxMemory unit='MiB'>4096</maxMemory>";
  const sized = (mib: number) => domain(BALLOON, { top, mib });
  assert.deepEqual(plan(sized(1024), sized(512)), ["balloon"]);
  assert.match(actionsOf(sized(1024), sized(1536)), /"mib":1024.*<size unit='MiB'>512</);
  assert.match(plan(sized(1024), sized(1100)).join(), /blocks of 128 MiB/);
  assert.match(plan(sized(1024), sized(8192)).join(), /maximum memory is 4 GiB/);
  assert.match(plan(domain(""), domain("", { mib: 512 })).join(), /no balloon/);
  const device =
    "<memory model='virtio-mem'><target><size unit='MiB'>512</size><requested unit='MiB'>512</requested></target></memory>";
  const grown = domain(BALLOON + device, { top, mib: 1536 });
  assert.match(actionsOf(sized(1536), sized(768), grown), /"mib":768.*<requested unit='MiB'>0</);
  assert.deepEqual(plan(sized(1536), sized(2048), grown), ["balloon+attach"]);
  assert.deepEqual(
    plan(sized(512), sized(1024), sized(1024)),
    ["balloon"],
    "a guest may obey an old request late",
  );
});

Deno.test("CPUs change within the room of the start", () => {
  const cpus = (current: number, all: number) =>
    domain("", { top: `<vcpu current='${current}'>${all}</vcpu>` });
  assert.deepEqual(plan(cpus(1, 4), cpus(3, 4)), ["vcpus"]);
  assert.match(plan(cpus(2, 4), cpus(1, 4)).join(), /cannot be unplugged/);
  assert.deepEqual(plan(domain(""), domain("", { top: "<vcpu>4</vcpu>" })), ["needs a restart"]);
});

Deno.test("CPUs leave one by one, and only with KVM", () => {
  const cpu = (id: number, online: number) =>
    `<vcpu id='${id}' enabled='${id < online ? "yes" : "no"}' hotpluggable='${id > 0 ? "yes" : "no"}'/>`;
  const cpus = (online: number) =>
    domain("", {
      top: `<vcpu current='${online}'>4</vcpu><vcpus>${
        [0, 1, 2, 3].map((id) => cpu(id, online)).join("")
      }</vcpus>`,
    });
  const [two, one] = [{ kind: "vcpus", count: 2 }, { kind: "vcpus", count: 1 }] as const;
  assert.deepEqual(planEdit(cpus(3), cpus(3), cpus(1)).map(({ remedy }) => remedy), [[two, one]]);
  assert.deepEqual([3, 2].map((online) => hasEnded(two, cpus(online))), [false, true]);
  assert.match(plan(cpus(3), cpus(1), cpus(3).replace("'kvm'", "'qemu'")).join(), /without KVM/);
});

Deno.test("what libvirt fills in at a start is not pending", () => {
  const expanded = "<vcpu>2</vcpu><cpu mode='custom'><model>EPYC</model><vendor>AMD</vendor></cpu>";
  const definition = domain("", { top: "<vcpu>2</vcpu><cpu mode='host-model'/>", current: 512 });
  assert.deepEqual(pendingChanges(domain("", { top: expanded, id: "id='3'" }), definition), []);
  assert.deepEqual(
    pendingChanges(domain("", { top: expanded, current: 512 }), definition),
    [],
    "a saved memory",
  );
});

Deno.test("a balloon that tells a little more memory than there is leaves nothing pending", () => {
  const live = domain("", { id: "id='3'" }).replace(
    "<currentMemory unit='MiB'>1024",
    "<currentMemory>1048584",
  );
  assert.deepEqual(pendingChanges(live, domain("")), []);
});

Deno.test("a limit comes and goes at once, although the disk's I/O thread follows it only at a start", () => {
  const threaded = domain(disk("data", "vdb", "<driver iothread='1'/>"));
  const throttled = domain(disk("data", "vdb", "<iotune><total_iops_sec>500</total_iops_sec></iotune>"));
  assert.deepEqual(plan(threaded, throttled), ["limits"]);
  assert.deepEqual(plan(throttled, threaded), ["limits"]);
});
