// SPDX-License-Identifier: GPL-2.0-or-later
/** The checks before the first shutdown: of each VM, and of all together. */
import type { ImportCheck } from "../../../../model/api.gen.ts";
import { HostState } from "../../../../model/enums.ts";
import { orFailure, orRefusal, VirtxError } from "../../../../model/error.ts";
import { SHARED_ROOT } from "../../../../model/paths.ts";
import { allDisks } from "../../../../model/vm.ts";
import { ceilSize } from "../../../../model/sizes.ts";
import type { Storage } from "../../../../storage/host/storage.ts";
import { remainingObstacles } from "../../../../vm/foreign/obstacles.ts";
import { isVsphere } from "../../model/plan.ts";
import type { Entry, Plan } from "../../schema/plans.ts";
import { type Creation, type Destination, planCreation, unsettledWarnings } from "./creation.ts";
import { inPlanTerms } from "./plan_terms.ts";
import { type PoolBudgets, poolBudgets } from "./pool_budgets.ts";
import type { FoundVm, Original } from "./source.ts";
import { backupKey, isNewerBackup } from "./survey.ts";

export type Findings = Pick<ImportCheck, "obstacles" | "warnings">;

export interface CheckedVm extends Findings {
  readonly found: FoundVm;
  readonly method: ImportCheck["method"];
  readonly creation?: Creation;
}

export function startsHere({ source }: Plan, { start, template }: Entry, wasRunning: boolean): boolean {
  return !template && (start ?? (wasRunning || !isVsphere(source)));
}

export function explained({ message, issues }: VirtxError): string {
  const untold = issues.filter((issue) => !message.includes(issue.message));
  return [message, ...untold.map((issue) => `${issue.field} ${issue.message}`)].join("; ");
}

/** @throws VirtxError if the original is missing, or something does not answer */
export async function checkVm(
  destination: Destination,
  plan: Plan,
  entry: Entry,
  original: Original,
): Promise<CheckedVm> {
  const found = await original.inspect();
  const { running } = found.candidate;
  const starts = startsHere(plan, entry, running);
  const control = await original.controls?.check() ?? { obstacles: [], warnings: [] };
  const { restarts = [] } = found;
  const runsHere = starts || !entry.template && entry.autostart === true;
  const warnings = [
    ...found.candidate.warnings,
    ...runsHere ? [] : restarts,
    ...control.warnings,
    ...running && !starts ? ["it is running, but will stay off here; start: true starts it"] : [],
  ];
  const obstacles = [
    ...found.candidate.obstacles,
    ...remainingObstacles(found.sourceObstacles ?? [], { ...entry, startsAsOriginal: starts }).map(
      inPlanTerms,
    ),
  ];
  const refused = async (obstacles: readonly string[]): Promise<CheckedVm> => {
    const losses = await lossesOf(destination, entry, original) ?? found.losses ?? [];
    return {
      found,
      method: "none",
      obstacles,
      warnings: [...new Set([...warnings, ...losses.map(inPlanTerms)])],
    };
  };
  if (obstacles.length > 0) return await refused([...obstacles, ...control.obstacles]);
  const ofOriginal = [
    ...control.obstacles,
    ...running && !found.canShutDown ? runningObstacles(original, entry) : [],
    ...runsHere ? restarts : [],
  ];
  const checked = await orRefusal(original.preview(async (files): Promise<CheckedVm> => {
    const creation = await planCreation(destination, { plan, entry, files, nics: found.nics, starts });
    return {
      found,
      creation,
      method: files.isDownload ? "download" : creation.body.live ? "live" : "copy",
      obstacles: [...ofOriginal, ...creation.obstacles],
      warnings: [...new Set([...warnings, ...creation.warnings])],
    };
  }));
  return checked instanceof VirtxError ? await refused([...ofOriginal, explained(checked)]) : checked;
}

/** What a VM with obstacles would lose. Undefined if they keep its files from being read. */
async function lossesOf(
  { vms }: Destination,
  entry: Entry,
  original: Original,
): Promise<readonly string[] | undefined> {
  const proposal = await orFailure(
    original.preview(({ path, datastores }) => vms.readOva(path, { isAdmin: true, datastores })),
  );
  return proposal instanceof VirtxError ? undefined : unsettledWarnings(proposal, entry);
}

/** For an original that runs, and whose guest cannot be asked to shut down. */
function runningObstacles({ controls, isOff }: Original, entry: Entry): readonly string[] {
  const obstacle = "it cannot be shut down from here; do that yourself";
  if (isOff) return [obstacle];
  const override = controls ? "power_off" : "ignore_locks";
  return entry[override] ? [] : [`${obstacle}, or set ${override}: true`];
}

/** What the VMs of a plan take together. Each alone may fit. */
export class Totals {
  readonly #owners = new Map<string, string>();
  readonly #backups = new Map<string, FoundVm>();

  private constructor(
    private readonly plan: Plan,
    private readonly budgets: PoolBudgets,
    private memoryMiB: number,
  ) {}

  static async of({ api, pools }: Destination, plan: Plan, storage: Storage): Promise<Totals> {
    const hosts = (await api.call("GET /hosts")).items.filter(({ fields }) =>
      fields.cstate === HostState.active
    );
    return new Totals(
      plan,
      await poolBudgets(storage, await pools()),
      hosts.reduce((sum, { fields }) => sum + Math.max(0, fields.memoryheadroom ?? Infinity), 0),
    );
  }

  add(entry: Entry, { found, creation, method }: CheckedVm): Findings {
    if (!creation) return { obstacles: [], warnings: [] };
    const { candidate } = found;
    const { vmdef } = creation.body;
    const macs = vmdef.nets.flatMap(({ mac }) => mac ? [`MAC address ${mac}`] : []);
    const obstacles = ["name " + entry.name, ...macs].flatMap((what) => {
      const owner = this.#owners.getOrInsert(what, entry.id);
      return owner === entry.id ? [] : [`${owner} in this plan has the same ${what}`];
    });
    const key = backupKey(found);
    const earlier = key === undefined ? found : this.#backups.getOrInsert(key, found);
    if (obstacles.length > 0 && isNewerBackup(found, earlier)) {
      obstacles.push(`${earlier.candidate.id} is an older backup of this VM, so skip that one`);
    }
    if (startsHere(this.plan, entry, candidate.running) && (this.memoryMiB -= vmdef.memory.total) < 0) {
      obstacles.push(`with the VMs before it, the hosts lack ${ceilSize(-this.memoryMiB)} of memory`);
    }
    const { size, used = size } = candidate;
    const disks = allDisks(vmdef);
    const capacity = disks.reduce((sum, disk) => sum + disk.size, 0);
    const left = new Map<string, number>();
    for (const [at, { name }] of creation.pools.entries()) {
      const budget = this.budgets.get(name);
      if (budget) budget.mib -= used * (disks[at]?.size ?? 0) / capacity;
      left.set(name, this.#free(name));
    }
    if (method === "download") left.set(SHARED_ROOT, this.#free(SHARED_ROOT) - used);
    const shortages = [...left].filter(([, free]) => free < 0).map(([pool, free]) =>
      `with running copies and the VMs before it, pool ${pool} may lack ${ceilSize(-free)}`
    );
    // Capacities alone say little about thin disks.
    return entry.ignore_space || candidate.used === undefined ? { obstacles, warnings: shortages } : {
      obstacles: [...obstacles, ...shortages.map((text) => `${text}; ignore_space: true risks that`)],
      warnings: [],
    };
  }

  #free(pool: string): number {
    return this.budgets.get(pool)?.mib ?? Infinity;
  }
}
