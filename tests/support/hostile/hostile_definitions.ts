// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { NetModel, NetType } from "../../../lib/model/enums.ts";
import { newNameProblem, validateVmdef } from "../../../lib/model/definition/validate.ts";
import { allDisks, type Disk, type Net, type Vmdef } from "../../../lib/model/vm.ts";
import { disk, SMALL_VMDEF } from "../vmdef_examples.ts";
import { draw, hostileText } from "./hostile_text.ts";
import { withoutIds } from "../../../lib/model/definition/identity.ts";

/** What makes VMs, and reads them back. */
export interface VmMaker {
  /** How the disks of new VMs are to be. */
  readonly disk: Partial<Disk>;
  /** Returns the fields at which a definition is refused that breaks the rules. */
  refuse(def: Vmdef): Promise<readonly string[]>;
  /** Makes a VM. Returns its definition as it is read back, and as XML of libvirt. */
  make(def: Vmdef): Promise<{ readonly def: Vmdef; readonly xml: string }>;
}

/** A place for a text in a definition. */
interface Place {
  /** The field's path if the definition has no other such field. */
  readonly field: string;
  /** Adds the text to a definition. */
  readonly put: (def: Vmdef, text: string, disk: Partial<Disk>) => Vmdef;
  /** Whether it takes only names of a few letters, digits and marks. */
  readonly isStrict?: true;
}

const withDisk = (def: Vmdef, path: string, fields: Partial<Disk>) => ({
  ...def,
  disks: [...def.disks, disk(path, fields)],
});
const withNet = (def: Vmdef, fields: Partial<Net>) => {
  const mac = `52:54:00:00:00:0${def.nets.length}`;
  const net: Net = { name: "default", nettype: NetType.network, model: NetModel.virtio, mac, ...fields };
  return { ...def, nets: [...def.nets, net] };
};
const withCustom = (def: Vmdef, name: string, value: string) => ({
  ...def,
  custom: [...def.custom, { name, value }],
});

const PLACES: readonly Place[] = [
  { field: "name", put: (def, name) => ({ ...def, name }) },
  { field: "disks[0].path", put: withDisk },
  { field: "disks[0].path", put: (def, text, fields) => withDisk(def, `/vms/ds/a${text}.qcow2`, fields) },
  { field: "disks[0].path", put: (def, text, fields) => withDisk(def, `/vms/ds/${text}/b.raw`, fields) },
  { field: "nets[0].name", put: (def, name) => withNet(def, { name }) },
  { field: "custom[0].name", put: (def, name) => withCustom(def, name, "") },
  { field: "custom[0].value", put: (def, value) => withCustom(def, `field${def.custom.length}`, value) },
  { field: "custom[0].value", put: (def, value) => withCustom(def, `more${def.custom.length}`, value) },
  {
    field: "nets[0].name",
    put: (def, name) => withNet(def, { name, nettype: NetType.bridge }),
    isStrict: true,
  },
  { field: "nets[0].mac", put: (def, mac) => withNet(def, { mac }), isStrict: true },
  { field: "genid", put: (def, genid) => ({ ...def, genid }), isStrict: true },
  {
    field: "cpudef.model",
    put: (def, model) => ({ ...def, cpudef: { ...def.cpudef, model } }),
    isStrict: true,
  },
];

/**
 * Puts hostile texts into all fields of definitions that take text. Each is either refused at its field, or
 * the VM has just that text, and no more elements than it should have.
 */
export async function tryHostileDefinitions(
  vms: VmMaker,
  count: number,
): Promise<{ readonly refused: number; readonly kept: number }> {
  const base: Vmdef = { ...SMALL_VMDEF, osdisk: disk("/vms/ds/os.qcow2", vms.disk) };
  const harmless = PLACES.filter(({ isStrict, put }) => !isStrict && put !== withDisk)
    .reduce((def, { put }, at) => put(def, `a${at}`, vms.disk), base);
  const known = elementsOf((await vms.make(harmless)).xml);

  let refused = 0, kept = 0, def = base;
  for (const [at, text] of (await draw(hostileText, count)).entries()) {
    const { field, put, isStrict } = PLACES[at % PLACES.length] as Place;
    const alone = put(base, text, vms.disk);
    const what = `${JSON.stringify(text)} as ${field}`;
    if (problemsOf(alone).length > 0) {
      // A path of a device makes the disk a LUN, which cannot be made.
      const refusedAt = (await vms.refuse(alone)).map((at) => at === "disks[0].prov" ? "disks[0].path" : at);
      assert.deepEqual([...new Set(refusedAt)], [field], what);
      refused++;
    } else if (isStrict) {
      assert.match(text, /^[\w.+:-]*$/, what);
    } else if (problemsOf(put(def, text, vms.disk)).length === 0) { // it has not the same disk or field yet
      def = put(def, text, vms.disk);
      kept++;
    }
    if (at % PLACES.length < PLACES.length - 1 && at < count - 1) continue;
    const made = await vms.make(def);
    assert.deepEqual(withoutIds(made.def), def);
    const elements = elementsOf(made.xml);
    const counts = ["disk", "interface", "field"].map((name) => elements.get(name) ?? 0);
    assert.deepEqual(counts, [allDisks(def).length, def.nets.length, def.custom.length], made.xml);
    for (const name of elements.keys()) assert.ok(known.has(name), `<${name}> in ${made.xml}`);
    def = base;
  }
  return { refused, kept };
}

/** The fields at which a new definition breaks the rules. */
function problemsOf(def: Vmdef): readonly string[] {
  const fields = validateVmdef(def).map(({ field }) => field);
  return newNameProblem(def.name) === undefined ? fields : [...fields, "name"];
}

/** How often XML that libvirt has printed has each element. */
function elementsOf(xml: string): ReadonlyMap<string, number> {
  const elements = new Map<string, number>();
  for (const [, name = ""] of xml.matchAll(/<([^\s<>/]+)/g)) {
    elements.set(name, (elements.get(name) ?? 0) + 1);
  }
  return elements;
}
