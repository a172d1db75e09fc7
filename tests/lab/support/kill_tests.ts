// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning } from "../../../lib/model/enums.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import type { LabDaemon } from "./lab_daemon.ts";
import { TestLab } from "./test_lab.ts";
import { Victim } from "./victim.ts";

const managed = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
const OLD: Vmdef = {
  ...SMALL_VMDEF,
  name: "old",
  osdisk: disk("/vms/ds/os.qcow2", managed),
  disks: [disk("/vms/ds/old/data.raw", managed)],
};
const NEW: Vmdef = { ...OLD, name: "new", disks: [disk("/vms/ds/new/data.raw", managed)] };

/**
 * The things that a change may leave behind: titles of domains and of registry files, and files below /vms,
 * including the journal but not the trash.
 */
export interface State {
  readonly domains: readonly string[];
  readonly registry: readonly string[];
  readonly files: readonly string[];
  /** Disks that have a record of their VM. */
  readonly owned: readonly string[];
}

const NOTHING: State = { domains: [], registry: [], files: [], owned: [] };
/** The directories below /vms with the records of owners. */
const RECORDS = ".virtxd/";
const OLD_FILES = ["ds/old/data.raw", "ds/os.qcow2"];
const NEW_FILES = ["ds/new/data.raw", "ds/os.qcow2"];
const WITH_OLD: State = { domains: ["old"], registry: ["old"], files: OLD_FILES, owned: OLD_FILES };
const WITH_NEW: State = { domains: ["new"], registry: ["new"], files: NEW_FILES, owned: NEW_FILES };

interface Change {
  readonly name: "create" | "update" | "delete";
  readonly before: State;
  readonly after: State;
  /** Every point at which the daemon is killed, up to the decision and after it. */
  readonly undecided: readonly string[];
  readonly decided: readonly string[];
}

/** The steps that create and update have in common; the second writing of the journal is the decision. */
const TAKING = ["disks.written", "disks.linked", "disks.decided", "disks.replaced"];
const PREPARING = [
  "journal.renamed",
  "prepared",
  ...TAKING,
  "taken",
  "storage.reserved",
  "storage.created",
  "storage.linked",
];
const DEFINING = [
  "provisioned",
  "defined",
  "registry.written",
  "registry.renamed",
  "registered",
  "journal.written:2",
];

const CHANGES: readonly Change[] = [
  {
    name: "create",
    before: NOTHING,
    after: WITH_OLD,
    undecided: ["journal.written", ...PREPARING, "storage.linked:2", ...DEFINING],
    decided: [
      "journal.renamed:2",
      "committed",
      "storage.committed",
      "storage.committed:2",
      "kept",
      "journal.removed",
    ],
  },
  {
    name: "update",
    before: WITH_OLD,
    after: WITH_NEW,
    undecided: ["journal.written", ...PREPARING, ...DEFINING],
    decided: [
      "journal.renamed:2",
      "committed",
      "storage.committed",
      "kept",
      ...["trash.recorded", "trash.renamed", "trash.moved", "deleted", "released"],
      "journal.removed",
    ],
  },
  {
    name: "delete",
    before: WITH_OLD,
    after: NOTHING,
    undecided: ["journal.written"],
    decided: [
      ...["journal.renamed", "committed", "undefined", "registry.removed", "unregistered", "kept"],
      ...["trash.recorded", "trash.renamed", "trash.moved", "trash.renamed:2", "trash.moved:2"],
      ...["deleted", "released", "journal.removed"],
    ],
  },
];

/** Points of the recovery of a creation, at which the daemon is killed once more. */
const RECOVERY = [
  "create.reverted",
  "storage.unlinked",
  "storage.undone",
  "storage.undone:2",
  "journal.removed",
];

async function stateOf(host: LabHost): Promise<State> {
  const titles = (text: string) =>
    [...text.matchAll(/<title>(.*?)<\/title>/g)].map(([, title]) => title ?? "");
  const uuids = (await host.exec(["virsh", "list", "--all", "--uuid"])).trim().split(/\s+/).filter(Boolean);
  const xmls = await Promise.all(uuids.map((uuid) => host.exec(["virsh", "dumpxml", "--inactive", uuid])));
  const find = ["find", "/vms", "-name", ".virtxd", "-prune", "-o", "-type", "f", "-printf", "%P\\n"];
  const { stdout } = await host.run(find); // What vanishes while find looks makes it exit with 1.
  const files = stdout.trim().split("\n").sort();
  const registry = files.filter((name) => /^xml\/[^.]*\/[^.]*\.xml$/.test(name));
  const registered = await Promise.all(registry.map((name) => host.exec(["cat", `/vms/${name}`])));
  return {
    domains: xmls.flatMap(titles),
    registry: registered.flatMap(titles),
    files: files.filter((name) => name !== "" && !registry.includes(name)),
    owned: await ownedOn(host),
  };
}

/** The time limit for the daemon to finish writing a file. */
const WRITING_MS = 60_000;

/**
 * Returns the state at a moment when no file is being written. The daemon may be comparing the registry with
 * libvirt, for which it writes a temporary file.
 */
export async function restingState(host: LabHost): Promise<State> {
  const began = performance.now();
  return await until("no file to be half written", async () => {
    const state = await stateOf(host);
    const isHalfWritten = state.files.some((name) => name.endsWith(".tmp"));
    // If a file stays, the caller reports it with more details.
    return isHalfWritten && performance.now() - began < WRITING_MS ? undefined : state;
  }, 2 * WRITING_MS);
}

async function ownedOn(host: LabHost): Promise<string[]> {
  const { stdout } = await host.run(["find", `/vms/${RECORDS}disks`, "-name", "*.json", "-printf", "%P\\n"]);
  const current = new Map<string, number>();
  for (const name of stdout.split("\n")) {
    const [, key = "", generation] = /^(.*)\/(\d+)\.json$/.exec(name) ?? [];
    if (generation !== undefined) current.set(key, Math.max(current.get(key) ?? 0, Number(generation)));
  }
  const paths = await Promise.all(Array.from(current, async ([key, generation]) => {
    const { value } = JSON.parse(await host.exec(["cat", `/vms/${RECORDS}disks/${key}/${generation}.json`]));
    return value === null ? [] : [String(value.path).replace("/vms/", "")];
  }));
  return paths.flat().sort();
}

/** Brings the host to the state before a change. Returns the UUID of its VM, or undefined if it has none. */
async function prepare({ host, daemon }: Victim, state: State): Promise<string | undefined> {
  const { items } = await daemon.json<{ items: { uuid: string }[] }>("GET", "/vms");
  for (const { uuid } of items) await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: true });
  await host.exec(["rm", "-rf", "/vms/ds/old", "/vms/ds/new"]);
  const uuid = state === NOTHING
    ? undefined
    : await daemon.json<string>("POST", "/vms", { vmdef: OLD, host: "" });
  assert.deepEqual(await restingState(host), state);
  return uuid;
}

function act(change: Change, uuid = ""): (daemon: LabDaemon) => Promise<unknown> {
  return async (daemon) => {
    if (change.name === "create") return await daemon.json("POST", "/vms", { vmdef: OLD, host: "" });
    if (change.name === "delete") return await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: true });
    return await daemon.redefine(uuid, NEW, { deletestorage: true });
  };
}

/**
 * Kills the daemon at steps of each change, and at steps of the recovery from that.
 * @param isChosen whether to kill it at the step with this number, beside those around the decision
 */
export function killTests(isChosen: (step: number) => boolean): void {
  Deno.test("killed at any step of a change, the daemon finds back to the state before or after it", async (t) => {
    await using lab = await TestLab.up({ hosts: 1, certified: true });
    await using victim = new Victim(lab.host());
    await victim.start();
    for (const change of CHANGES) {
      const decision = change.undecided.length;
      for (const [at, point] of [...change.undecided, ...change.decided].entries()) {
        if (!isChosen(at) && at !== decision - 1 && at !== decision) continue;
        const expected = change.undecided.includes(point) ? change.before : change.after;
        const end = expected === change.before ? "before" : "after";
        await t.step(`${change.name}, ${point}: ${end}`, async () => {
          const uuid = await prepare(victim, change.before);
          await victim.killAt(point.includes(".") ? point : `${change.name}.${point}`, act(change, uuid));
          await victim.start();
          assert.deepEqual(await restingState(victim.host), expected);
        });
      }
    }

    const [create] = CHANGES;
    assert.ok(create);
    for (const [at, point] of RECOVERY.entries()) {
      if (!isChosen(at)) continue;
      await t.step(`killed again in the recovery from that, ${point}`, async () => {
        await prepare(victim, NOTHING);
        await victim.killAt("create.registered", act(create));
        await victim.startAndKillAt(point);
        await victim.start();
        assert.deepEqual(await restingState(victim.host), NOTHING);
      });
    }
  });
}
