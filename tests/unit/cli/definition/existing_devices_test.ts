// SPDX-License-Identifier: GPL-2.0-or-later
import * as fc from "fast-check";
import assert from "node:assert/strict";
import { namedDisk } from "../../../../lib/model/definition/disk_names.ts";
import { diffDefinitions } from "../../../../lib/cli/definition/diff.ts";
import { ExistingVm } from "../../../../lib/cli/definition/existing_vm.ts";
import { definitionFromFlags } from "../../../../lib/cli/definition/flags.ts";
import { definitionTree } from "../../../../lib/cli/definition/print.ts";
import { readDefinition } from "../../../../lib/cli/definition/read.ts";
import { reconnectedNets } from "../../../../lib/features/backups/cli/restored_nets.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { allDisks, type Vmdef } from "../../../../lib/model/vm.ts";

type Entry = number | ({ size?: number } & Record<string, unknown>);
type Nic = Record<string, unknown>;

const fileOf = (disks: Entry[], nets: Nic[] = []) => ({
  name: "web",
  memory: "64MiB",
  disks: disks.map((one) => typeof one === "number" ? { size: one } : one)
    .map((one) => ({ ...one, size: one.size && `${one.size}MiB` })).map(({ size, ...one }) =>
      size ? { ...one, size } : one
    ),
  nets,
});

/** The VM that a host makes of a file. */
function vmOf(disks: Entry[], nets: Nic[] = []): Vmdef {
  const def = readDefinition(fileOf(disks, nets), "f");
  const [osdisk = def.osdisk, ...others] = allDisks(def).map(({ image, ...disk }, at) => ({
    ...disk,
    id: `n${at}`,
    ...image && { origin: image },
  }));
  const nics = def.nets.map((net, at) => ({ ...net, id: `nn${at}`, mac: `52:54:00:00:00:0${at}` }));
  return { ...def, osdisk, disks: others, nets: nics };
}

function updated(old: Vmdef, disks: Entry[], nets: Nic[] = [], existing = new ExistingVm(old, {})) {
  return readDefinition(fileOf(disks, nets), "f", {
    old,
    existing,
    taken: allDisks(old).map(({ path }) => path),
  });
}

/** The old position of each entry's device, -1 for a new one, or undefined if the file is refused. */
function reading(old: Vmdef, disks: Entry[], nets?: Nic[], flags = {}): number[] | undefined {
  try {
    const def = updated(old, disks, nets, new ExistingVm(old, flags));
    return nets
      ? def.nets.map(({ mac }) => old.nets.findIndex((one) => one.mac === mac))
      : allDisks(def).map(({ path }) => allDisks(old).findIndex((one) => one.path === path));
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    for (const { message } of error.issues) assert.match(message, /^is ambiguous: add "(path|mac): /);
  }
}

const trim = { size: 16, discard: true };
const slow = { size: 16, iops: 500 };
const named = (name: string, size = 16) => ({ name, size });

Deno.test("a file with one reading needs no keys", () => {
  const cases: [Entry[], Entry[], number[]][] = [
    [[8, trim, slow], [8, slow], [0, 2]],
    [[8, 16], [12, 32], [0, 1]],
    [[8, 16, 16], [8, 32, 16], [0, 1, 2]],
    [[8, 10, 16], [8, 16, 16], [0, 1, 2]],
    [[8, 16], [8, 16, 16, 32], [0, 1, -1, -1]],
    [[8, 16], [8, 4, 16], [0, -1, 1]],
    [[8, 16], [8, 32, 4], [0, 1, -1]],
    [[8, 16, 32], [8, 32], [0, 2]],
    [[8, 16, 32], [8, 32, trim], [0, 2, 1]],
    [[16, 16], [16], [0]],
    [[8], [16, 8], [0, -1]],
    [[8, 16], [8, 10], [0, 1]], // the host refuses to shrink it
    [[8, 16], [{ image: "v1" }, { image: "v1" }, 32], [0, 1, -1]],
    [[8, 16], [8, 16, named("new")], [0, 1, -1]],
    [[8, named("a"), 16], [8, 16], [0, 2]],
  ];
  for (const [before, after, expected] of cases) {
    assert.deepEqual(reading(vmOf(before), after), expected, JSON.stringify([before, after]));
  }
});

Deno.test("a file with several readings is refused, with the keys to add", () => {
  const cases: [Entry[], Entry[]][] = [
    [[8, 16], [8, 32, 16]],
    [[8, 10, 16], [8, 32]],
    [[8, 16, 16], [8, 16]],
    [[8, 16, 32], [8, 32, 64]],
    [[8, 16], [16]],
    [[8, 16], [8, named("a"), named("b")]],
    [[8, named("a")], [8, named("b")]],
  ];
  for (const [before, after] of cases) {
    assert.equal(reading(vmOf(before), after), undefined, JSON.stringify(after));
  }
  assert.throws(() => updated(vmOf([8, 10, named("data")]), [8, 32]), {
    issues: [{
      field: "disks[1]",
      message:
        'is ambiguous: add "path: /vms/ds/web/disk1.qcow2" (10 MiB) or "path: /vms/ds/web/disk2.qcow2" ' +
        "(data, 16 MiB) to the entry that means that disk; for a new disk, add a path that is free",
    }],
  });
});

Deno.test("each key settles it, and keys that contradict each other are refused", () => {
  const old = vmOf([8, { ...named("data"), serial: "s1" }]);
  for (const key of [{ name: "data" }, { id: "n1" }, { serial: "s1" }, { path: old.disks[0]?.path }]) {
    assert.deepEqual(reading(old, [8, 16, { ...key, size: 32 }]), [0, -1, 1]);
  }
  assert.deepEqual(reading(old, [8, { name: "data" }]), [0, 1]);
  assert.deepEqual(reading(old, [8, named("data")], undefined, { removeDisk: ["data"] }), [0, -1]);
  const refusal = (entry: Entry, text: RegExp) =>
    assert.throws(
      () => updated(old, [entry]),
      (error: VirtxError) => text.test(error.issues[0]?.message ?? ""),
    );
  refusal({ ...named("data"), path: old.osdisk.path }, /path of one disk and the name of another/);
  refusal({ id: "n7", size: 8 }, /has the id "n7"/);
  refusal(named("a.b"), /must be a letter/);
});

Deno.test("names that are added to a file are only recorded, and stay if a file lacks them", () => {
  const nets = [{ bridge: "br0" }, { bridge: "br0" }];
  const old = vmOf([8, 16, 16], nets);
  const def = updated(
    old,
    [named("os", 8), named("a"), named("b")],
    nets.map((net, at) => ({ ...net, name: `nic${at}` })),
  );
  assert.deepEqual(
    diffDefinitions(old, def).map(({ field, after }) => `${field.replace(/.*[/:]/, "")} ${after}`),
    [
      "disk0.qcow2 name os",
      "disk1.qcow2 name a",
      "disk2.qcow2 name b",
      "00 name nic0",
      "01 name nic1",
    ],
  );
  assert.deepEqual(diffDefinitions(def, updated(def, [8, 16, 16], nets)), []);
  assert.deepEqual(readDefinition(definitionTree(def), "export"), def);
  const unnamed = updated(def, [8, named(""), 16], [{ ...nets[0], name: "" }, { bridge: "br0" }]);
  assert.deepEqual([unnamed.disks[0]?.label, unnamed.nets[0]?.label], [undefined, undefined]);
});

Deno.test("NICs are read by the same rules", () => {
  const br0 = { bridge: "br0" };
  const br1 = { bridge: "br1" };
  const small = { ...br0, mtu: 1400 };
  const cases: [Nic[], Nic[], number[] | undefined][] = [
    [[{ ...br0, link: "down" }, small], [small], [1]],
    [[br0, br1], [br1, small], [1, 0]],
    [[br0], [br1], [0]],
    [[br0], [br0, br0], [0, -1]],
    [[br0, br1], [br1, { bridge: "br2" }], [1, -1]],
    [[br0, { ...br0, name: "lan" }], [{ ...br1, name: "lan" }], [1]],
    [[br0, br0], [{ ...br0, mac: "52:54:00:00:00:09" }, br0], [-1, 1]],
    [[br0, br0], [br0], undefined],
    [[br0, br0], [small], undefined],
    [[br0, br1], [{ bridge: "br2" }], undefined],
  ];
  for (const [before, after, expected] of cases) {
    assert.deepEqual(reading(vmOf([8], before), [8], after), expected, JSON.stringify([before, after]));
  }
});

Deno.test("in an editor, an entry without its path is that disk only if nothing else has changed", () => {
  const old = vmOf([8, 16]);
  const os = { path: old.osdisk.path, size: 8 };
  const edit = (entry: Entry) => reading(old, [os, entry], undefined, { isEdit: true });
  assert.deepEqual([edit(16), edit(32), edit(4)], [[0, 1], undefined, [0, -1]]);
  assert.deepEqual(edit({ path: "/vms/ds/other/disk1.qcow2", size: 16 }), [0, -1]);
});

Deno.test("a changed image is reported as ignored", () => {
  const notes = (old: Vmdef, image: string) => {
    const existing = new ExistingVm(old, {});
    updated(old, [8, { size: 16, image }], [], existing);
    return [...existing.notes.keys()];
  };
  const old = vmOf([8, { size: 16, image: "v1" }]);
  assert.deepEqual(notes(old, "v1"), []);
  assert.deepEqual(notes(old, "v2"), [
    "The image v2 is ignored: disk /vms/ds/web/disk1.qcow2 was made from v1, and keeps its content.",
  ]);
  assert.match(notes(vmOf([8, 16]), "v2").join(), /is ignored: .* already exists/);
});

Deno.test("flags and arguments select a device by its name or ID", () => {
  const old = vmOf([8, named("data")], [{ bridge: "br0" }, { bridge: "br0", name: "lan" }]);
  const changes = (flags: object) =>
    diffDefinitions(old, definitionFromFlags(flags, old, old)).map(({ field, after }) =>
      `${field.replace(/.*[/:]/, "")}=${after}`
    );
  assert.deepEqual(changes({ disk: ["name=data,size=32MiB"] }), ["disk1.qcow2 size=32 MiB"]);
  assert.deepEqual(changes({ disk: ["id=n1,name=logs"] }), ["disk1.qcow2 name=logs"]);
  assert.match(changes({ disk: ["name=logs,size=8MiB"] }).join(), /^disk2.qcow2=logs, 8 MiB/);
  assert.deepEqual(changes({ net: ["name=lan,link=down"] }), ["01 link=down"]);
  assert.deepEqual(changes({ net: ["id=nn0,name=wan"] }), ["00 name=wan"]);
  assert.deepEqual(changes({ removeDisk: ["data"], removeNet: ["lan"] }), ["disk1.qcow2=", "01="]);
  for (const name of ["data", "n1", "disk1.qcow2"]) {
    assert.equal(namedDisk(name, allDisks(old), old.name), old.disks[0]);
  }
  const refused = {
    'names "dta", which the VM does not have': { disk: ["name=dta,iops=5"] },
    "is already used by another disk": { disk: [`path=${old.osdisk.path},name=data`] },
    "only virtx vm move-disk": { disk: ["name=data,pool=/vms/ds/fast"] },
    'no NIC named "wan"': { net: ["name=wan,link=down"] },
  };
  for (const [text, flags] of Object.entries(refused)) {
    assert.throws(
      () => changes(flags),
      (error: VirtxError) => error.issues.some(({ message }) => message.includes(text)),
      text,
    );
  }
});

Deno.test("a restore connects or removes a NIC by its name", () => {
  const old = vmOf([8], [{ bridge: "br0", name: "wan" }, { bridge: "br0", name: "lan" }]);
  const nets = (flags: string[], removed: string[] = []) =>
    reconnectedNets(old, flags, removed).map(({ label, name }) => `${label} ${name}`);
  assert.deepEqual(nets(["name=lan,bridge=br1"]), ["wan br0", "lan br1"]);
  assert.deepEqual(nets(["name=wan,bridge=br1", "bridge=br2"]), ["wan br1", "lan br2"]);
  assert.deepEqual(nets(["bridge=br1"], ["wan"]), ["lan br1"]);
  for (const from of ["ops", "vtx.ops"]) {
    const [nic] = reconnectedNets(vmOf([8], [{ bridge: "vtx.ops" }]), [`from=${from},bridge=br1`], []);
    assert.equal(nic?.name, "br1");
  }
});

type Plain = { size: number; discard: boolean };
const sizeAt = (all: Plain[], at: number) => all[at]?.size ?? 0;

/** Every way to keep as many disks as possible without shrinking one, in which most entries agree. */
function bestReadings(disks: Plain[], entries: Plain[]): number[][] {
  const all = entries.reduce<number[][]>(
    (partial, entry) =>
      partial.flatMap((chosen) =>
        [-1, ...disks.keys()].filter((at) =>
          at < 0 || !chosen.includes(at) && sizeAt(disks, at) <= entry.size
        )
          .map((at) => [...chosen, at])
      ),
    [[]],
  );
  const score = (one: number[]) =>
    10 * one.filter((at, index) => JSON.stringify(disks[at]) === JSON.stringify(entries[index])).length +
    one.filter((at) => at >= 0).length;
  const best = Math.max(...all.map(score));
  return all.filter((one) => score(one) === best);
}

Deno.test("whatever is accepted has exactly one reading, and paths make any file acceptable", async () => {
  const plain = fc.record({ size: fc.constantFrom(8, 16, 32), discard: fc.boolean() });
  const list = fc.array(plain, { maxLength: 4 });
  const seen = { accepted: 0, refused: 0 };
  await fc.assert(
    fc.property(list, list, (disks, entries) => {
      const old = vmOf([4, ...disks]);
      const readings = bestReadings(disks, entries);
      const [best = []] = readings;
      const found = reading(old, [4, ...entries])?.slice(1).map((at) => Math.max(-1, at - 1));
      seen[found ? "accepted" : "refused"]++;
      const keyed = entries.map((entry, index) => ({
        ...entry,
        path: old.disks[best[index] ?? -1]?.path ?? `/vms/ds/web/new${index}.qcow2`,
      }));
      assert.deepEqual(reading(old, [4, ...keyed])?.slice(1), best.map((at) => at < 0 ? -1 : at + 1));
      if (found === undefined) return;
      const growth = found.map((at, index) => at < 0 ? 0 : sizeAt(entries, index) - sizeAt(disks, at));
      if (growth.some((mib) => mib < 0)) return; // the host refuses it
      const isOneForOne = disks.length === entries.length && !found.includes(-1);
      const isUnmoved = found.every((at, index) => at === index);
      if (isOneForOne && (isUnmoved || growth.every((mib) => mib === 0))) return;
      // Readings that only exchange equal entries give each disk the same fate.
      const fates = (one: number[]) => JSON.stringify(disks.map((_, at) => entries[one.indexOf(at)]));
      assert.deepEqual([...new Set(readings.map(fates))], [fates(found)]);
    }),
    { seed: 20_261, numRuns: 3_000 },
  );
  assert.ok(seen.accepted > 1_000 && seen.refused > 300, JSON.stringify(seen));
});
