// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks that nothing grows without bound, and that finished work leaves nothing behind. */
import type { Backup, ClusterSnapshot } from "../../../lib/model/api.gen.ts";
import { heldLeases } from "../../lab/support/leased_lab.ts";
import { residentMiB } from "../../support/resident_memory.ts";
import { comesTrue } from "./announcements.ts";
import type { Journal } from "./journal.ts";
import { BACKUPS_KEPT, HOST_OF, type Scene, SNAPSHOTS_KEPT } from "./scene.ts";

/** Connections that are kept open, and code that is loaded late, need a few more. */
const DESCRIPTOR_GROWTH_MAX = 15;
/** One for the backups and one for the replica, and for each the one before. */
const BITMAPS_MAX = 4;
const CLEANUP_MS = 60_000;

/** What only running work has, by internals/on-disk-format.md, as arguments of find(1). */
const TEMPORARY_FILES = [
  "-name '*.stage'",
  "-path '*/replica-stages/*' -type f",
  "-name '.hold.*'",
  "-name '.fold.*'",
  "-name '*.folded'",
  "-path '*/pulling-*' -type f",
  "-path '*/.journal/*.json'",
  "-path '*/.migrations/*.json'",
  "-path '*/.virtxd/work/*/*' -type f",
].join(" -o ");

interface Sample {
  readonly residentMiB: number;
  readonly descriptors: number;
}

/** Follows the two daemons that run from the start to the end. */
export class DaemonGrowth {
  readonly #samples = new Map<number, Sample[]>(Object.values(HOST_OF).map((n) => [n, []]));

  constructor(private readonly scene: Scene, private readonly journal: Journal) {}

  async sample(): Promise<void> {
    for (const [n, samples] of this.#samples) {
      const { pid } = this.scene.sites.hosts.daemon(n).process;
      samples.push({
        residentMiB: await residentMiB(pid),
        descriptors: (await Array.fromAsync(Deno.readDir(`/proc/${pid}/fd`))).length,
      });
    }
  }

  /** Compares the last third with the second, by which all code has been loaded. Memory is only printed. */
  judge(): void {
    for (const [n, samples] of this.#samples) {
      const third = Math.ceil(samples.length / 3);
      const thirds = [samples.slice(-2 * third, -third), samples.slice(-third)];
      const [earlierMiB = 0, laterMiB = 0] = thirds.map((some) => median(some.map((one) => one.residentMiB)));
      // Running work has descriptors of its own, so the lowest count is the one that shows a leak.
      const [earlier = 0, later = 0] = thirds.map((some) => Math.min(...some.map((one) => one.descriptors)));
      this.journal.note(
        `virtxd on virt${n}, from the second third to the last: ${earlier} to ${later} descriptors, ` +
          `${earlierMiB.toFixed(0)} to ${laterMiB.toFixed(0)} MiB, which is ${
            (laterMiB / earlierMiB).toFixed(2)
          } ×`,
      );
      if (later > earlier + DESCRIPTOR_GROWTH_MAX) {
        this.journal.violation(`virtxd on virt${n} leaks descriptors: ${earlier} have become ${later}`);
      }
    }
  }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
}

/** What `qemu-img info` says about a layer. */
interface Layer {
  readonly filename: string;
  readonly "format-specific": { readonly data: { readonly bitmaps?: readonly { readonly name: string }[] } };
}

/**
 * Reports what is left although no work runs.
 * @param disks the path of each VM's disk. The guests are off
 */
export async function checkLeftovers(
  scene: Scene,
  journal: Journal,
  disks: ReadonlyMap<string, string>,
): Promise<void> {
  let left: readonly string[] = ["what cannot be listed"];
  await comesTrue(async () => {
    left = [...await onHosts(scene), ...await inDisks(scene, disks), ...await beyondRetention(scene)];
    return left.length === 0;
  }, CLEANUP_MS);
  for (const leftover of left) journal.violation(`left behind: ${leftover}`);
}

async function onHosts(scene: Scene): Promise<readonly string[]> {
  const left: string[] = [];
  const add = (what: string, lines: string): void =>
    void left.push(
      ...lines.split("\n").filter((line) => line.trim() !== "").map((line) => `${what} ${line}`),
    );
  for (const site of ["a", "b"] as const) {
    add(`at site ${site}, the file`, await scene.run(site, `find /vms ${TEMPORARY_FILES}`));
  }
  for (const n of scene.sites.hosts.numbers) {
    const desk = scene.sites.desk(n);
    const checkpoints = "for vm in $(virsh list --all --uuid); do virsh checkpoint-list --name $vm; done";
    add(`on virt${n}, the checkpoint`, await desk.must(checkpoints));
    add(`on virt${n}, the guest`, await desk.must("virsh list --name"));
    add(
      `on virt${n}, the process`,
      await desk.must("cat /proc/[0-9]*/comm | grep -E '^(qemu|restic)' || true"),
    );
    add(`on virt${n}, the lease`, (await heldLeases(desk.host)).join("\n"));
  }
  for await (const { name } of Deno.readDir(scene.restic.repository.at("locks"))) add("restic's lock", name);
  return left;
}

async function inDisks(scene: Scene, disks: ReadonlyMap<string, string>): Promise<readonly string[]> {
  const left: string[] = [];
  const snapshots = await scene.list<ClusterSnapshot>("a", "/snapshots");
  for (const [name, path] of disks) {
    const info = await scene.run("a", `qemu-img info -U --backing-chain --output=json ${path}`);
    const chain: readonly Layer[] = JSON.parse(info);
    const files = (await scene.run("a", `find $(dirname ${path}) -name '*.qcow2'`)).trim().split("\n");
    const snapshotCount = snapshots.filter(({ vmname }) => vmname === name).length;
    const bitmaps = new Set(
      chain.flatMap((layer) => layer["format-specific"].data.bitmaps ?? []).map(({ name }) => name),
    );
    // The job may have been disabled between a snapshot and the deletion of the oldest.
    if (snapshotCount > SNAPSHOTS_KEPT + 1) left.push(`${snapshotCount} snapshots of ${name}`);
    if (chain.length > snapshotCount + 1) {
      left.push(`${chain.length} layers for ${snapshotCount} snapshots of ${name}`);
    }
    if (files.length > chain.length) left.push(`${files.length} files for ${chain.length} layers of ${name}`);
    if (bitmaps.size > BITMAPS_MAX) left.push(`the bitmaps of ${name}: ${[...bitmaps].join(", ")}`);
  }
  return left;
}

async function beyondRetention(scene: Scene): Promise<readonly string[]> {
  const backups = await scene.list<Backup>("a", "/backups");
  const groups = Map.groupBy(backups, ({ vm, job }) => `of ${scene.nameOf(vm)} by job ${job}`);
  return [...groups].filter(([, { length }]) => length > BACKUPS_KEPT + 1)
    .map(([group, { length }]) => `${length} backups ${group}`);
}
