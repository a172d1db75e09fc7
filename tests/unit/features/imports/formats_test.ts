// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { readXml } from "../../../../lib/domain_xml/xml/read.ts";
import { parsePlan, printPlan } from "../../../../lib/features/imports/cli/plan_file.ts";
import { candidatesOf } from "../../../../lib/features/imports/server/plans/survey.ts";
import { describeVm, type VsphereVm } from "../../../../lib/features/imports/server/vsphere/inventory.ts";
import { flattenedDescriptor, flattenedVmx } from "../../../../lib/features/imports/server/vsphere/layout.ts";
import { licenceOf } from "../../../../lib/features/imports/server/vsphere/licence.ts";
import { objectsIn, readAnswer } from "../../../../lib/features/imports/server/vsphere/soap.ts";
import type { MappingInfo } from "../../../../lib/model/cluster/mapping.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { readVmx } from "../../../../lib/vm/foreign/vmx.ts";
import { SEED } from "../../../support/drawn_seed.ts";
import { esxiVmx } from "../../../support/imports/originals.ts";

const RUNS = { seed: SEED, numRuns: 150 };
const PLAN = "source: https://VC:443/ui/\nvms:\n  - name: db\n    id: x\n";
const DESCRIPTOR = 'CID=1\r\nRW 21474836480 VMFS "db-flat.vmdk"\r\n';

function object(type: string, id: string, properties: Readonly<Record<string, string>>): string {
  const values = Object.entries(properties).map(([name, value]) =>
    `<propSet><name>${name}</name><val>${value}</val></propSet>`
  );
  return `<objects><obj type="${type}">${id}</obj>${values.join("")}</objects>`;
}

/** A VM with disks of one name in two datastores. Another datacenter has a datastore "two" as well. */
function answer(properties: Readonly<Record<string, string>> = {}, backing: string = ""): string {
  const disks = ["one", "two"].map((name) =>
    `<d xsi:type="VirtualDisk"><backing><fileName>[${name}] my db/db.vmdk</fileName>${backing}</backing></d>`
  );
  const objects = [
    object("VirtualMachine", "vm", {
      "name": "my%2fdb",
      "runtime.host": "h",
      "runtime.connectionState": "connected",
      "config.files.vmPathName": "[one] my db/db.vmx",
      "config.hardware.device": disks.join(""),
      ...properties,
    }),
    object("HostSystem", "h", { datastore: "<r>d1</r><r>d2</r>" }),
    object("Datastore", "d0", { name: "two", "summary.type": "vsan" }),
    object("Datastore", "d1", { name: "one" }),
    object("Datastore", "d2", {
      "name": "two",
      "parent": "f",
      "summary.url": "ds:///vmfs/volumes/5f-22/",
      "info": "<nas><remoteHost>filer</remoteHost><remotePath>/two</remotePath></nas>",
    }),
    object("Folder", "f", { name: "datastore", parent: "dc" }),
    object("Datacenter", "dc", { name: "Oslo", parent: "eu" }),
    object("Folder", "eu", { name: "Europe", parent: "root" }),
  ];
  return `<s:Envelope><s:Body><R><returnval>${objects.join("")}</returnval></R></s:Body></s:Envelope>`;
}

function vmIn(xml: string): VsphereVm {
  const [vm, ...site] = objectsIn(readAnswer(xml));
  return describeVm(
    vm ?? { type: "", id: "", properties: new Map() },
    new Map(site.map((one) => [one.id, one])),
    "vc",
  );
}

function surveyed(vm: VsphereVm, mappings: readonly MappingInfo[] = []) {
  return candidatesOf("https://vc", [vm], mappings)[0] ?? assert.fail();
}

Deno.test("disks of one name in two datastores stay apart in a download", () => {
  const vm = vmIn(answer());
  assert.deepEqual([vm.candidate.name, vm.candidate.obstacles], ["my-db", []]);
  assert.deepEqual(vm.disks[1]?.datastore, {
    name: "two",
    volume: "5f-22",
    type: "",
    datacenter: "Europe/Oslo",
    nfsExport: "filer:/two",
  });
  const vmx = flattenedVmx(esxiVmx("db", ["/vmfs/volumes/5f-22/my db/db.vmdk", "db.vmdk"]), vm);
  assert.deepEqual(readVmx(vmx).disks.map(({ file }) => file), ["disk1.vmdk", "disk0.vmdk"]);
  assert.deepEqual(
    vm.disks.flatMap((disk, at) => flattenedDescriptor(DESCRIPTOR, disk, at).extents).map((
      { name, path, bytes },
    ) => [name, path, bytes]),
    [0, 1].map((at) => [`disk${at}-0-flat.vmdk`, "my db/db-flat.vmdk", 10 * 2 ** 40]),
  );
  assert.throws(
    () => flattenedDescriptor(DESCRIPTOR.replace("VMFS", "SESPARSE"), vm.vmx, 0),
    /not a flat file/,
  );
});

Deno.test("what cannot be imported from vSphere is an obstacle", () => {
  for (
    const [xml, why] of [
      [answer({ "guest.hostName": "VC" }), /this vCenter/],
      [answer({ "runtime.powerState": "suspended" }), /suspended/],
      [answer({ "runtime.connectionState": "orphaned" }), /orphaned/],
      [answer({}, "<keyId><keyId>1</keyId></keyId>"), /disks are encrypted/],
      [answer({ "config.template": "true" }), /it is a template, and becomes one here/],
      [answer({}, "<parent/>"), /delta/],
      [answer({}, "<sharing>sharingMultiWriter</sharing>"), /shares/],
      [answer().replace("<backing", '$& xsi:type="VirtualDiskRawDiskMappingVer1BackingInfo"'), /raw device/],
      [answer().replace("<r>d2", "<r>d0"), /Storage vMotion/],
    ] as const
  ) assert.match(surveyed(vmIn(xml)).obstacles.join(), why);
});

Deno.test("a vTPM, which gives a VM a key but leaves its disks plain, is no obstacle", () => {
  const xml = answer({ "config.keyId": "<keyId>1</keyId>" }).replace("<d ", '<d xsi:type="VirtualTPM"/>$&');
  assert.deepEqual(surveyed(vmIn(xml)).obstacles, []);
});

Deno.test("a survey of vSphere proposes autostart, custom attributes and mappings", () => {
  const pci = (backing: string) =>
    `<d xsi:type="VirtualPCIPassthrough"><key>9</key><backing>${backing}</backing></d>`;
  const autostart = (
    isEnabled: boolean,
  ) => `<propSet><name>config.autoStart</name><val><defaults><enabled>${isEnabled}</enabled></defaults><powerInfo>
    <key>vm</key><startOrder>2</startOrder><startDelay>-1</startDelay><startAction>powerOn</startAction>
    </powerInfo></val></propSet>`;
  const read = (isEnabled: boolean) =>
    surveyed(
      vmIn(
        answer({
          "runtime.powerState": "poweredOn",
          "guest.toolsRunningStatus": "guestToolsRunning",
          "availableField":
            "<f><key>1</key><name>owner</name></f><f><key>2</key><name>virtx.lease</name></f>",
          "customValue": "<v><key>1</key><value>ann</value></v><v><key>2</key><value>no</value></v>",
        }).replace('"HostSystem">h</obj>', `$&${autostart(isEnabled)}`).replace(
          "<d ",
          pci("<deviceId>10d3</deviceId><vendorId>-32634</vendorId>") + pci("<vgpu>grid_a100-8c</vgpu>") +
            "$&",
        ),
      ),
      [{ name: "nic", kind: "pci", source: "0000:03:00.0", identity: "8086:10d3" }],
    );
  const { settings, warnings } = read(true);
  assert.deepEqual(settings, {
    start: true,
    autostart: true,
    start_order: 2,
    tags: ["owner=ann"],
    mappings: ["nic"],
  });
  assert.deepEqual(warnings, [
    'its PCI device "device 9" (grid_a100-8c) matches no resource mapping',
    'its tag "virtx.lease=no" cannot be imported',
  ]);
  assert.equal(read(false).settings?.autostart, undefined);
});

Deno.test("a survey chooses the newest backup of each VM, also if its VMID was reused", () => {
  const backup = (id: string, uuid: string, takenAt: number) => {
    const vm = vmIn(answer());
    return { ...vm, candidate: { ...vm.candidate, id, uuid }, facts: { backup: { vm: "100", takenAt } } };
  };
  const found = [backup("a", "one", 1), backup("b", "one", 3), backup("c", "one", 2), backup("d", "two", 1)];
  const older = ['"b" is a newer backup of it'];
  assert.deepEqual(candidatesOf("/vms/ds/dump", found, []).map(({ obstacles }) => obstacles), [
    older,
    [],
    older,
    [],
  ]);
});

Deno.test("licenceOf knows free, expired and unreadable licences", () => {
  const now = Date.parse("2026-06-01T00:00:00Z");
  const read = (edition: string, values: Record<string, string> = {}) => {
    const properties = Object.entries(values).map(([key, value]) =>
      `<properties><key>${key}</key><value>${value}</value></properties>`
    );
    return licenceOf(readXml(`<l><editionKey>${edition}</editionKey>${properties.join("")}</l>`, "l"), now);
  };
  assert.deepEqual(
    [
      read("esx.hypervisor.cpuPackageCoreLimited"),
      read("esxBasic"),
      read("esx.vsphere.core", { expirationDate: "2026-05-31T00:00:00Z" }),
      read("eval", { expirationHours: "0", expirationMinutes: "0" }),
      read("eval", { expirationHours: "0", expirationMinutes: "30" }),
      read("esx.vsphere.core", { expirationDate: "2026-06-02T00:00:00Z" }),
      read(""),
    ],
    ["free", "free", "expired", "expired", "valid", "valid", "unknown"],
  );
});

Deno.test("a plan file keeps the proposed settings, and one with too many VMs is not parsed", () => {
  const settings = {
    start: false,
    autostart: true,
    start_order: 0,
    tags: ["2024", "a, b=c]"],
    mappings: ["1"],
  };
  const vm = { ...vmIn(answer()).candidate, settings };
  const { vms } = parsePlan(printPlan({ source: "https://vc", datastores: [], vms: [vm] }), "");
  assert.deepEqual(vms, [{ id: "vm", name: "my-db", ...settings }]);
  assert.throws(() => parsePlan(`[\n${"  - id: x\n".repeat(10_001)}`, ""), /more than 10000 VMs/);
});

Deno.test("a plan file keeps any names that a source has", async () => {
  const text = fc.oneof(
    fc.string({ minLength: 1 }),
    fc.string({ minLength: 1, unit: fc.constantFrom(..."ä😀\t\r\n\0\u0085\u2028#: ") }),
    fc.constantFrom("007", "null", "<<", "a\n  - id: b", "a: b", "constructor"),
  ).filter((one) => one !== "__proto__");
  await fc.assert(
    fc.property(text, text, (name, id) => {
      const vm = {
        name,
        id,
        running: true,
        cpus: 1,
        memory: 1,
        size: 1,
        networks: [id],
        datastores: [],
        obstacles: [name],
        warnings: [],
      };
      const plan = parsePlan(
        printPlan({ source: "https://vc", datastores: [{ name, mount: "" }], vms: [vm] }),
        "",
      );
      assert.deepEqual(
        [plan.vms, Object.keys(plan.datastores), plan.networks],
        [[{ id, name, skip: true }], [name], {}],
      );
    }),
    RUNS,
  );
});

Deno.test("a mistyped skip never imports a VM", () => {
  assert.equal(parsePlan(`\uFEFF${PLAN}`.replaceAll("\n", "\r\n"), "").source, "https://vc");
  for (const line of ["    skip:", "    skip: yes", "    skipp: true", "skip: true"]) {
    assert.throws(
      () => parsePlan(PLAN + line, ""),
      ({ issues }: VirtxError) => /skip/.test(`${issues[0]?.field}`),
    );
  }
});

Deno.test("damaged plans, answers and descriptors are read or refused", async () => {
  const { vmx } = vmIn(answer());
  const readers: readonly (readonly [string, (text: string) => unknown])[] = [
    [PLAN, (text) => parsePlan(text, "")],
    [answer(), vmIn],
    [DESCRIPTOR, (text) => flattenedDescriptor(text, vmx, 0)],
  ];
  await fc.assert(
    fc.property(
      fc.constantFrom(...readers),
      fc.nat(),
      fc.nat(20),
      fc.string(),
      ([text, read], place, lost, noise) => {
        const at = place % text.length;
        try {
          read(text.slice(0, at) + noise + text.slice(at + lost));
        } catch (error) {
          assert.ok(error instanceof VirtxError && error.kind !== "internal", `${error}`);
        }
      },
    ),
    RUNS,
  );
});
