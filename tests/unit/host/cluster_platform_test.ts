// SPDX-License-Identifier: GPL-2.0-or-later
/** Unequal hosts. libvirt's test driver has the real definitions of CPU models. */
import assert from "node:assert/strict";
import { platformNeedsInXml } from "../../../lib/domain_xml/checks/needs.ts";
import { buildDomainXml, type DomainContext, parseDomainCapabilities } from "../../../lib/domain_xml/mod.ts";
import { lacking } from "../../../lib/features/ha/server/observe/fitness.ts";
import type { HaParts } from "../../../lib/features/ha/server/observe/parts.ts";
import { ClusterPlatform } from "../../../lib/host/cluster_platform.ts";
import { Equipment } from "../../../lib/host/equipment.ts";
import { placementHost } from "../../../lib/placement/from_inventory.ts";
import { platformRecords } from "../../../lib/registry/platform_record.ts";
import { Reach } from "../../../lib/scheduler/cluster_facts.ts";
import { type StepParts, stepsFor } from "../../../lib/vm/changes/modernization.ts";
import { fixture } from "../../support/fixtures.ts";
import { VmHost } from "../../support/vm_host.ts";
import { hostEntry, numberedUuid } from "../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const OFFERED = parseDomainCapabilities(fixture("domain_xml/libvirt-9.0/domcapabilities-pc.xml"));
const VM = numberedUuid(9);

/** @param usable the first one is its host-model */
function contextOf(usable: readonly string[], versions: readonly string[]): DomainContext {
  const hostCpu = { model: usable[0] ?? "", added: ["ssbd", "invtsc"], removed: [] };
  return {
    arch: "x86_64",
    domainType: "kvm",
    libvirtVersion: 9_000_000,
    capabilities: { ...OFFERED, hostCpu, cpuModels: new Set([...usable, "Nehalem", "qemu64", "486"]) },
    machines: new Set(versions.map((version) => `pc-i440fx-${version}`)),
  };
}
const NEW = contextOf(["Skylake-Server", "Haswell", "IvyBridge"], ["10.0", "7.2", "6.2"]);
const OLD = contextOf(["Haswell", "IvyBridge"], ["7.2", "6.2"]);

Deno.test("each host finds the same best CPU model and machine type", async () => {
  await using scene = await VmHost.start();
  const hosts = [0, 1, 2].map((n) => hostEntry({ uuid: numberedUuid(n + 1) })); // the last one records nothing
  const platforms = [NEW, OLD].map((context, n) =>
    new ClusterPlatform({
      hypervisor: scene.host.hypervisor,
      monitor: { uuid: numberedUuid(n + 1), context: () => context },
      inventory: { hosts: () => new Map(hosts.entries()).values() },
      storage: scene.shared.storage(),
      records: platformRecords(scene.shared.tree),
      clock: () => 0,
    })
  );
  for (const platform of platforms) await platform.publish();
  for (const platform of platforms) {
    const { model, removed, extra, machines, skipped } = await platform.cpu();
    assert.deepEqual(
      [model, removed, extra, machines, skipped.length],
      ["Haswell", [], ["ssbd"], ["pc-i440fx-7.2"], 1],
    );
    const asked = { ...SMALL_VMDEF, cpudef: { ...SMALL_VMDEF.cpudef, model: "cluster" } };
    assert.deepEqual((await platform.resolve(asked)).cpu_features, ["+ssbd"]);
    assert.deepEqual((await platform.resolve({ ...asked, cpu_features: ["-ssbd"] })).cpu_features, ["-ssbd"]);
  }

  const aged = { ...OLD, clusterMachines: new Set(["pc-i440fx-6.2"]) };
  for (
    const [more, isUpgraded] of [
      [{}, true],
      [{ machine: "pc-i440fx-6.2" }, false],
      [{ os: "windows" }, false],
    ] as const
  ) {
    const xml = buildDomainXml(VM, { ...SMALL_VMDEF, ...more }, aged);
    const steps = await stepsFor({ platform: platforms[0] } as unknown as StepParts, VM, xml);
    assert.equal(steps.some((step) => step.edit(xml).includes("pc-i440fx-7.2")), isUpgraded);
  }
});

Deno.test("a host is no failover target without the machine type, a device, the emulator or numad", async () => {
  await using scene = await VmHost.start();
  const equipment = new Equipment({
    libc: { findKernelFile: () => undefined, kernelNames: () => [] },
    hypervisor: scene.host.hypervisor,
    monitor: { context: () => OLD, domains: () => scene.host.monitor.domains() },
    mappingsFile: "",
  });
  const machines = [...OLD.machines ?? []];
  const offer = {
    arch: "x86_64",
    emulator: OFFERED.emulator,
    machines,
    deprecated: [],
    missing: { pc: ["video:qxl"] },
  };
  scene.host.hypervisor.offers.current = () => Promise.resolve(offer);
  const why = (xml: string): Promise<string | undefined> =>
    lacking({ equipment, hypervisor: scene.host.hypervisor } as unknown as HaParts, {
      uuid: VM,
      xml: xml.replace(/<disk .*<\/disk>/s, ""),
    });
  const def = { ...SMALL_VMDEF, nets: [], machine: "pc-i440fx-7.2" }, xml = buildDomainXml(VM, def, NEW);
  assert.equal(await why(xml), undefined);
  assert.match(await why(xml.replace("</os>", "<future/></os>")) ?? "", /needs settings .* os\/future/);
  assert.match(await why(xml.replaceAll("-7.2", "-10.0")) ?? "", /machine type pc-i440fx-10\.0/);
  assert.match(await why(buildDomainXml(VM, { ...def, video: "qxl" }, NEW)) ?? "", /video card qxl/);
  assert.match(await why(xml.replace(OFFERED.emulator, "/usr/libexec/qemu-kvm")) ?? "", /emulator/);
  assert.match(
    await why(buildDomainXml(VM, { ...def, numa: { placement: true } }, NEW)) ?? "",
    /package numad/,
  );
});

Deno.test("a host whose version tells nothing of its platform still gets VMs", () => {
  const host = placementHost(hostEntry({}), undefined), platform = ["machine:pc-i440fx-7.2"];
  const survey = { memory: 1, hp: 0, nets: [], disks: [], pools: [], vms: [] };
  for (const [answer, meets] of [[survey, platform], [{ ...survey, platform: [] }, []]] as const) {
    const reach = new Reach({ vms: false, nets: [], disks: [], platform }, new Map([[host.uuid, answer]]));
    assert.deepEqual(reach.host(host).meets, meets);
  }
});

Deno.test("a host's record is only read again when it has changed", async () => {
  await using scene = await VmHost.start();
  const hosts = [1, 2].map((n) => hostEntry({ uuid: numberedUuid(n) }));
  const records = platformRecords(scene.shared.tree), read = records.read.bind(records);
  let now = 0, reads = 0;
  records.read = (key) => (reads++, read(key));
  const platformOf = (n: number, context: DomainContext) =>
    new ClusterPlatform({
      hypervisor: scene.host.hypervisor,
      monitor: { uuid: numberedUuid(n), context: () => context },
      inventory: { hosts: () => new Map(hosts.entries()).values() },
      storage: scene.shared.storage(),
      records,
      clock: () => now += 1_000,
    });
  const ours = platformOf(1, NEW);
  for (const published of [[], [OLD], [NEW], [OLD, NEW, OLD]]) {
    for (const context of published) await platformOf(2, context).publish();
    assert.equal((await ours.cpu()).model, published.at(-1) === OLD ? "Haswell" : "Skylake-Server");
    reads = 0;
    await ours.cpu();
    assert.equal(reads, 0);
  }
});

Deno.test("libvirt 10.8 to 11.10 get no long chains, but a failover tries those that may start", async () => {
  await using scene = await VmHost.start();
  const { hypervisor, monitor } = scene.host;
  const storage = { disks: { identify: () => Promise.resolve() } };
  const cases = [
    [10_007_000, 34, "fits"],
    [10_008_000, 21, "fits"],
    [10_008_000, 22, "tried"],
    [11_010_000, 25, "tried"],
    [11_010_000, 26, "refused"],
    [12_000_000, 34, "fits"],
  ] as const;
  for (const [libvirtVersion, images, expected] of cases) {
    const equipment = new Equipment({
      libc: { findKernelFile: () => undefined, kernelNames: () => [] },
      hypervisor,
      monitor: { context: () => ({ ...OLD, libvirtVersion }), domains: () => monitor.domains() },
      mappingsFile: "",
    });
    const bases = "<backingStore type='file'><source file='/vms/ds/base.qcow2'/>".repeat(images - 1) +
      "<backingStore/>" + "</backingStore>".repeat(images - 1);
    const xml = buildDomainXml(VM, { ...SMALL_VMDEF, machine: "pc-i440fx-7.2" }, OLD)
      .replace("</disk>", `${bases}</disk>`);
    const lacks = await equipment.lacks(platformNeedsInXml(xml));
    const why = await lacking({ equipment, hypervisor, storage } as unknown as HaParts, { uuid: VM, xml });
    assert.equal(why ? "refused" : lacks.length > 0 ? "tried" : "fits", expected, `${images} images: ${why}`);
  }
});
