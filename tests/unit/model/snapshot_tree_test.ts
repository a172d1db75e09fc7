// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as trees from "../../../lib/model/storage/snapshot_tree.ts";
import { seededRandom } from "../../support/virtual_time.ts";

const DISKS = ["/vms/ds/a.qcow2", "/vms/ds/b.raw"];

/** A tree with files that are maps from block to value. */
class Model {
  tree = trees.NO_SNAPSHOTS;
  readonly files = new Map(DISKS.map((disk) => [disk, new Map<number, number>()]));
  #ids = 0;

  read(layer: trees.Layer): string {
    const chain = trees.chainOf(this.tree, layer).map((file) => this.files.get(file) ?? assert.fail(file));
    return [0, 1, 2, 3, 4, 5].map((block) => chain.find((file) => file.has(block))?.get(block)).join();
  }

  /** @param name empty if it is interrupted */
  take(name: string, disks: readonly string[]): void {
    const below = disks.map((disk) => trees.topOf(this.tree, disk));
    const layers = Object.fromEntries(below.map(({ disk, id }) => [disk, id]));
    const snapshot = {
      id: this.#id(),
      name: "",
      description: "",
      taken: 0,
      consistency: "off",
      layers,
    } as const;
    this.tree = { ...this.tree, snapshots: [...this.tree.snapshots, snapshot] };
    this.cover(below);
    if (name !== "") this.tree = trees.completed(this.tree, { ...snapshot, name });
  }

  cover(below: readonly trees.Layer[]): void {
    const tops = below.map(({ disk, id }) => ({ disk, id: this.#id(), parent: id }));
    for (const top of tops) this.files.set(trees.fileOf(top), new Map());
    this.tree = trees.withTops(trees.withLayers(this.tree, tops), tops);
  }

  /** Returns whether there was a step. */
  tidy(): boolean {
    const step = trees.nextStep(this.tree);
    if (step?.kind === "remove") this.files.delete(trees.fileOf(step.layer));
    if (step?.kind === "merge") {
      const [from, to] = trees.chainOf(this.tree, step.layer).map((file) => this.files.get(file));
      from?.forEach((value, block) => to?.set(block, value));
    }
    if (step) this.tree = trees.after(this.tree, step);
    return step !== undefined;
  }

  #id(): string {
    return String(++this.#ids).padStart(8, "0");
  }
}

Deno.test("no step of tidying changes what a guest or a snapshot reads, however late it comes", () => {
  for (let seed = 1; seed <= 40; seed++) {
    const [random, model] = [seededRandom(seed), new Model()];
    const pick = <T>(among: readonly T[]) => among[Math.floor(random() * among.length)];
    const layersOf = ({ layers }: trees.SnapshotRecord) =>
      Object.entries(layers).map(([disk, id]) => ({ disk, id }));
    const present = () => DISKS.map((disk) => model.read(trees.topOf(model.tree, disk)));
    const moments = () =>
      new Map(
        trees.named(model.tree).map((one) => [one.name, layersOf(one).map((layer) => model.read(layer))]),
      );
    const tidy = () => {
      const before = [present(), moments()], hasStepped = model.tidy();
      assert.deepEqual([present(), moments()], before, `seed ${seed}`);
      assert.ok(trees.isWellFormed(model.tree));
      return hasStepped;
    };
    for (let n = 0; n < 60; n++) {
      model.files.get(trees.fileOf(trees.topOf(model.tree, pick(DISKS) ?? "")))?.set(n % 6, n);
      const [snapshot, chance] = [pick(trees.named(model.tree)), random()];
      if (!snapshot || chance < 0.4) {
        model.take(random() < 0.2 ? "" : `s${n}`, DISKS.slice(random() < 0.3 ? 1 : 0));
      } else if (chance < 0.7) model.cover(layersOf(snapshot));
      else model.tree = trees.deleted(model.tree, snapshot);
      while (random() < 0.7) tidy();
    }
    for (const snapshot of trees.named(model.tree)) model.tree = trees.deleted(model.tree, snapshot);
    while (tidy());
    assert.deepEqual([model.tree.disks, model.tree.snapshots, [...model.files.keys()]], [{}, [], DISKS]);
  }
});

Deno.test("a chain may only lack a layer whose parent no snapshot needs", () => {
  const [model, disk = ""] = [new Model(), ...DISKS];
  model.take("a", [disk]);
  assert.ok(!trees.isSound(model.tree, disk, [disk]));
  for (const snapshot of model.tree.snapshots) model.tree = trees.deleted(model.tree, snapshot);
  assert.ok(trees.isSound(model.tree, disk, [disk]));
  assert.equal(trees.nextStep(model.tree, new Map([[disk, [disk]]]))?.kind, "merged");
});
