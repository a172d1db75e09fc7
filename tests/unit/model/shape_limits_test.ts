// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { cloneDefinition } from "../../../lib/cli/definition/copy.ts";
import { definitionFromFlags } from "../../../lib/cli/definition/flags.ts";
import { definitionTree } from "../../../lib/cli/definition/print.ts";
import { readDefinition } from "../../../lib/cli/definition/read.ts";
import { buildDomainXml } from "../../../lib/domain_xml/build.ts";
import { parseDomainXml } from "../../../lib/domain_xml/parse.ts";
import { isKeptNet } from "../../../lib/model/definition/kept.ts";
import { withNeededLimits, withoutUntrusted } from "../../../lib/model/definition/recreation.ts";
import { validateVmdef } from "../../../lib/model/definition/validate.ts";
import { DiskBus, DiskDevice, NetModel, NetType } from "../../../lib/model/enums.ts";
import { allDisks, type Net, vcpus, type Vmdef } from "../../../lib/model/vm.ts";
import { requireValidClone } from "../../../lib/vm/changes/valid_change.ts";
import { FOREIGN_DOMAINS, foreignXml } from "../../support/foreign_domains.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const CONTEXT = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
} as const;
const NIC: Net = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "" };
const { osdisk, cpudef } = SMALL_VMDEF;

for (const domain of FOREIGN_DOMAINS) {
  Deno.test(`the definition of ${domain.name} makes a clone, a file and a VM without its XML`, () => {
    const original = parseDomainXml(foreignXml(domain, "qemu")).def;
    const { def: trusted } = withoutUntrusted({
      ...original,
      nets: original.nets.filter((net) => !isKeptNet(net)),
    });
    const [osdisk = trusted.osdisk, ...disks] = allDisks(trusted).map((disk) =>
      disk.device === DiskDevice.disk ? { ...disk, size: 1 } : disk
    );
    const def = { ...trusted, osdisk, disks };
    if (!domain.usesHost) requireValidClone(cloneDefinition(def, "clone"), original);
    const read = readDefinition(definitionTree(def), "the file");
    const built = parseDomainXml(buildDomainXml(crypto.randomUUID(), read, CONTEXT)).def;
    const shape = ({ name, cpudef, memory, nets, cpu_features, ...rest }: Vmdef) => [
      [name, cpudef, memory, cpu_features, rest.cpu_shares, rest.serial_ports, rest.smbios],
      nets.map(({ name, mtu, bandwidth, trunk }) => [name, mtu, bandwidth, trunk]),
      [rest.osdisk, ...rest.disks].map(({ path, bus, serial, iops }) => [path, bus, serial, iops]),
    ];
    assert.deepEqual(shape(built), shape(def));
  });
}

Deno.test("relaxed_limits lifts no rule that guards the host, other VMs or a quota", () => {
  const cd = { ...osdisk, device: DiskDevice.cdrom, bus: DiskBus.sata, man: 0, prov: 0, size: 0 } as const;
  const cases: [string, Partial<Vmdef>][] = [
    ["osdisk.path", { osdisk: { ...osdisk, path: "/srv/a.qcow2" } }],
    ["disks[0].path", { disks: [osdisk] }],
    ["disks[0].path", { disks: [{ ...cd, path: "/srv/a.iso" }, { ...cd, path: "/srv/a.iso" }] }],
    ["disks[0].readonly", { disks: [{ ...cd, device: DiskDevice.disk, path: "/dev/sdz", readonly: true }] }],
    ["nets[0].name", { nets: [{ ...NIC, name: "direct:eth0" }] }],
    ["nets[0].name", { nets: [{ ...NIC, name: "a/b", nettype: NetType.network }] }],
    ["nets[0].vlan", { nets: [{ ...NIC, name: "vtx.lan", vlan: 7 }] }],
    ["nets[0].mac", { nets: [{ ...NIC, mac: "52:54:0:0:0:1" }] }],
    ["cpu_features", { cpu_features: ["+a,b"] }],
    ["nets", { nets: Array(256).fill(NIC) }],
    ["cpudef", { cpudef: { ...cpudef, cores: 4096, threads: 2 } }],
    ["cpudef.model", { cpudef: { ...cpudef, model: "a b" } }],
    ["memory.total", { memory: { total: -1, hp: false } }],
    ["serial_ports", { serial_ports: 1e9 }],
    ["smbios", { smbios: { oem: ["/srv"] } }],
    ["name", { name: "a\nb" }],
  ];
  for (const [field, change] of cases) {
    const fields = validateVmdef({ ...SMALL_VMDEF, ...change, relaxed_limits: true }).map(({ field }) =>
      field
    );
    assert.ok(fields.includes(field), `${JSON.stringify(change).slice(0, 200)}: ${fields}`);
  }
});

Deno.test("relaxed_limits is only sent where it is needed, and does not cover what flags add", () => {
  assert.deepEqual(withNeededLimits({ ...SMALL_VMDEF, relaxed_limits: true }), SMALL_VMDEF);
  const router = { ...SMALL_VMDEF, nets: Array(10).fill(NIC) };
  assert.deepEqual(validateVmdef(router).map(({ field }) => field), ["nets"]);
  assert.equal(withNeededLimits(router, router).relaxed_limits, undefined);
  assert.equal(definitionFromFlags({ memory: "1GiB" }, withNeededLimits(router)).relaxed_limits, true);
  assert.throws(() => definitionFromFlags({ name: "n".repeat(33) }, withNeededLimits(router)), /valid VM/);
});

Deno.test("threads count as vCPUs, and survive --max-cpus", () => {
  const smt = definitionFromFlags({ cpus: "cores=2,threads=2" }, SMALL_VMDEF);
  assert.equal(vcpus(smt.cpudef), 4);
  const withMax = (maxCpus: string) => {
    const { sockets, cores, threads, online } = definitionFromFlags({ maxCpus }, smt).cpudef;
    return [sockets, cores, threads, online];
  };
  assert.deepEqual(["8", "7", "512"].map(withMax), [[1, 4, 2, 4], [1, 7, 1, 4], [4, 64, 2, 4]]);
});
