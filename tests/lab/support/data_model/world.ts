// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ExitCode } from "../../../../lib/cli/core/exit_code.ts";
import type { KeptDiskList, TrashList } from "../../../../lib/model/api.gen.ts";
import type { Backup } from "../../../../lib/model/storage/backup.ts";
import { allDisks, type Vmdef } from "../../../../lib/model/vm.ts";
import type { CliHost } from "../cli_host.ts";
import type { DryRunProxy } from "../dry_run_proxy.ts";
import { readFirmwareMarkers } from "../firmware_markers.ts";
import type { LabDaemon } from "../lab_daemon.ts";
import type { TwoSites } from "../two_sites.ts";
import { runAndKill } from "./dying_client.ts";
import { readDisks, readDomains, writeMarkers } from "./markers.ts";
import {
  hasLastingDisk,
  isInSnapshot,
  type MachineState,
  Model,
  type ModelDisk,
  type ModelVm,
  type Summary,
  type VmSummary,
} from "./model.ts";

const REFUSALS: readonly number[] = [ExitCode.refused, ExitCode.notFound, ExitCode.conflict, ExitCode.usage];

/** Far enough apart for each to have its own cluster and its own bit in a bitmap. */
const OFFSETS = Array.from({ length: 16 }, (_, cluster) => cluster * 2 ** 16);

/** What the sites of a walk share. */
export interface Course {
  readonly random: () => number;
  /** The share of workflows whose client is killed half-way. */
  readonly killRate: number;
  readonly startsUefiOften: boolean;
  /** The commands so far, for the report of a failure. */
  readonly history: string[];
  readonly dryRuns: DryRunProxy;
  readonly sites: TwoSites | undefined;
  readonly worlds: World[];
}

/** The lab host of a site, and the model that it must agree with. */
export class World {
  readonly model: Model;
  readonly history: string[];
  readonly random: () => number;
  killedClients = 0;
  #writes = 0;

  constructor(readonly desk: CliHost, readonly number: number, readonly course: Course) {
    this.model = new Model((number - 1) * 1_000_000);
    this.history = course.history;
    this.random = course.random;
  }

  get daemon(): LabDaemon {
    return this.desk.cluster.daemon(this.number);
  }

  get sites(): TwoSites {
    return this.course.sites ?? assert.fail("the walk has one site");
  }

  /** The other site. */
  get remote(): World {
    return this.course.worlds.find((world) => world !== this) ?? assert.fail("the walk has one site");
  }

  chance(share: number): boolean {
    return this.random() < share;
  }

  pick<T>(among: readonly T[]): T {
    assert.ok(among.length > 0);
    return among[Math.floor(this.random() * among.length)] as T;
  }

  /** Runs `virtx`, which must succeed. Returns its standard output, unless it has `--yes`. */
  async run(args: string): Promise<string> {
    if (await this.#passesUnconfirmed(args)) return "";
    this.history.push(`${this.desk.host.name}: virtx ${args}`);
    return await this.desk.must(`virtx ${args}`);
  }

  /** As `run`, but the client may be killed half-way. The server must finish without it. */
  async runWorkflow(args: string): Promise<void> {
    if (!this.chance(this.course.killRate)) return void await this.run(args);
    if (await this.#passesUnconfirmed(args)) return;
    this.history.push(`${this.desk.host.name}: virtx ${args}   # killed half-way`);
    if (await runAndKill(this.desk, this.daemon, `virtx ${args}`, this.course.dryRuns)) this.killedClients++;
  }

  /** Runs `virtx`, which may refuse. Returns the refusal. */
  async attempt(args: string): Promise<string | undefined> {
    if (await this.#passesUnconfirmed(args)) return undefined;
    const { code, stdout, stderr } = await this.desk.sh(`virtx ${args}`);
    this.history.push(`${this.desk.host.name}: virtx ${args}   # exit code ${code}`);
    assert.ok(code === 0 || REFUSALS.includes(code), `exit code ${code}: ${stderr}`);
    return code === 0 ? undefined : stderr + stdout;
  }

  /** Sends a confirmed command without its confirmation first. It must be refused, or lose nothing. */
  async #passesUnconfirmed(args: string): Promise<boolean> {
    const unconfirmed = args.replace(" --yes", "");
    if (unconfirmed === args || await this.attempt(unconfirmed) !== undefined) return false;
    await this.requireNothingLost();
    return true;
  }

  /** For a command whose result the model does not know yet: what it has still exists, in the same VMs. */
  async requireNothingLost(): Promise<void> {
    const before = this.model.summary();
    const after = await this.observe();
    for (const [uuid, vm] of Object.entries(before.vms)) {
      const lost = markersOf(vm).difference(markersOf(after.vms[uuid]));
      assert.deepEqual([...lost], [], `markers that ${vm.name} has lost without a confirmation`);
      assert.deepEqual(vm.snapshots.filter((name) => !after.vms[uuid]?.snapshots.includes(name)), []);
    }
    assert.deepEqual(before.backups.filter((backup) => !after.backups.includes(backup)), []);
    assert.deepEqual(after.keptFiles, before.keptFiles);
  }

  /** Stands in for the guest: gives each disk a new marker, and the variables and TPM of a stopped VM. */
  async write(vm: ModelVm): Promise<void> {
    const domain = (await readDomains(this.desk)).find(({ uuid }) => uuid === vm.uuid);
    assert.equal(domain?.disks.length, vm.disks.length, `the disks of ${vm.name}`);
    const offset = OFFSETS[this.#writes++ % OFFSETS.length] ?? 0;
    for (const disk of vm.disks) disk.markers = { ...disk.markers, [offset]: this.model.newMarker() };
    if (!domain.isRunning) {
      vm.variables = domain.variablesFile && this.model.newMarker();
      vm.tpm = domain.tpmFile && this.model.newMarker();
    }
    this.history.push(`# ${vm.name} writes ${vm.disks.map(({ markers }) => markers[offset]).join(" ")}`);
    await writeMarkers(this.desk, domain, vm, offset);
  }

  /** Adds the one VM that libvirt has and the model lacks. */
  async adopt(name: string, state: MachineState, isRunning = false): Promise<ModelVm> {
    const [domain, another] = (await readDomains(this.desk)).filter(({ uuid }) => !this.model.find(uuid));
    assert.ok(domain && !another, `one new VM ${name}`);
    const vm = { ...state, uuid: domain.uuid, name, isRunning, snapshots: new Map(), retained: [] };
    // The disks of a copy are new ones, which virtxd manages.
    for (const disk of this.model.lastNames.has(vm.uuid) ? [] : vm.disks) disk.unmanaged = undefined;
    this.model.add(vm);
    await this.followLastingDisks(vm);
    return vm;
  }

  /** Notes the present files of the VM's unmanaged disks, and that its disks are no longer left. */
  async followLastingDisks(vm: ModelVm): Promise<void> {
    if (!hasLastingDisk(vm)) return;
    const paths = await this.paths(vm);
    for (const [at, disk] of vm.disks.entries()) disk.unmanaged &&= { path: paths[at] ?? "" };
    for (const [path, { disk }] of this.model.leftDisks) {
      if (vm.disks.includes(disk)) this.model.leftDisks.delete(path);
    }
  }

  /** The former file of an unmanaged disk stays in place with its data. */
  expectFormerFile(vm: ModelVm, disk: ModelDisk): void {
    if (disk.unmanaged) this.model.leftDisks.set(disk.unmanaged.path, { disk, vmName: vm.name });
  }

  /** The ID of the one trash entry that the model lacks. */
  async newTrashEntry(): Promise<string> {
    const added = (await this.trash()).filter(({ id }) => this.model.trash.every((known) => known.id !== id));
    assert.equal(added.length, 1, "what one command removes goes into one trash entry");
    return added[0]?.id ?? "";
  }

  /** Each retained disk that no snapshot has any more must have got an entry of the trash. */
  async expectReleases(vm: ModelVm): Promise<void> {
    const released = vm.retained.filter((disk) => !isInSnapshot(vm, disk));
    const added = (await this.trash()).filter(({ id }) => this.model.trash.every((known) => known.id !== id));
    for (const [at, disk] of released.entries()) {
      this.model.trash.push({
        id: added[at]?.id ?? assert.fail("a disk is not in the trash"),
        kind: "removed",
        disk,
      });
    }
    vm.retained = vm.retained.filter((disk) => !released.includes(disk));
  }

  async trash(): Promise<TrashList["items"]> {
    return (await this.daemon.json<TrashList>("GET", "/trash")).items;
  }

  async backups(): Promise<readonly Backup[]> {
    return (await this.daemon.json<{ items: Backup[] }>("GET", "/backups")).items;
  }

  /** The paths by which a user names the VM's disks. */
  async paths({ uuid }: ModelVm): Promise<readonly string[]> {
    const { def } = await this.daemon.json<{ def: Vmdef }>("GET", `/vms/${uuid}`);
    return allDisks(def).map(({ path }) => path);
  }

  async snapshots(uuid: string): Promise<{ items: { name: string }[]; unfinished: boolean }> {
    return await this.daemon.json("GET", `/vms/${uuid}/snapshots`);
  }

  async observe(): Promise<Summary> {
    const domains = await readDomains(this.desk);
    const kept = [...this.model.keptFiles.keys(), ...this.model.leftDisks.keys()];
    const disks = await readDisks(this.desk, [
      ...domains.flatMap((d) => d.disks.map(({ file }) => file)),
      ...kept,
    ]);
    const vms: Record<string, VmSummary> = {};
    for (const domain of domains) {
      const { variables, tpm } = await readFirmwareMarkers(this.desk.host, domain);
      vms[domain.uuid] = {
        name: domain.name,
        isRunning: domain.isRunning,
        disks: domain.disks.map(({ file }) => disks.get(file) ?? ""),
        variables,
        tpm,
        snapshots: (await this.snapshots(domain.uuid)).items.map(({ name }) => name).sort(),
      };
    }
    const intact = (await this.trash()).filter(({ files }) => files.every(({ state }) => state === "kept"));
    return {
      vms,
      keptFiles: Object.fromEntries(kept.map((path) => [path, disks.get(path) ?? ""])),
      keptDisks: this.model.hasKeptDisks
        ? (await this.daemon.json<KeptDiskList>("GET", "/kept-disks")).items.map(({ path }) => path).sort()
        : [],
      backups: (await this.backups()).map(({ vm, name }) => `${vm}/${name}`).sort(),
      trash: intact.map(({ id }) => id).sort(),
    };
  }

  async verify(): Promise<void> {
    await this.course.dryRuns.verify();
    assert.deepEqual(await this.observe(), this.model.summary());
  }
}

function markersOf(vm: VmSummary | undefined): ReadonlySet<string> {
  return new Set([vm?.disks, vm?.variables, vm?.tpm].join(" ").match(/\bm\d+/g));
}
