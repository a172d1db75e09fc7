// SPDX-License-Identifier: GPL-2.0-or-later
import { counted, nameList } from "../../../cli/output/human.ts";
import type { BackupJob, Pool } from "../../../model/api.gen.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { ask } from "../../../page/live/api.ts";
import type { FirstStep, StepState } from "../../../page/parts/feature.ts";
import type { Offer } from "../../../page/parts/offers.tsx";
import { listed } from "../../../std/listed.ts";
import { editJob } from "./backup_jobs.tsx";
import { addBackupPool } from "../../../page/objects/pools.tsx";
import { addNightlyJob } from "./first_job.ts";
import { ADD_TARGET } from "./backup_targets.tsx";
import { INVITE_VAULT } from "./vault_forms.ts";

type Job = Pick<BackupJob, "name" | "enabled" | "schedule" | "pool" | "target" | "testdays">;

function offer(label: string, run: Offer["run"]): Offer {
  return { label, may: "admin", run };
}

function editOffer({ name }: Job): Offer {
  return offer("Edit job", () => editJob(name));
}

async function enabledJobs(signal: AbortSignal): Promise<readonly Job[]> {
  // The list of jobs would also name every VM that has none.
  const { items } = await ask("GET /objects/backup-jobs", { signal });
  return items.map(({ name, spec }) => ({ ...spec, name }) as Job).filter(({ enabled }) => enabled);
}

function placeState(pools: readonly Pool[], jobs: readonly Job[]): StepState {
  const places = pools.filter(({ path, backups_only }) =>
    path !== SHARED_ROOT && (backups_only || jobs.some(({ pool }) => pool === path))
  );
  const working = places.filter(({ health, failed_check }) => health === "ok" && !failed_check);
  if (working.length > 0) {
    const texts = working.map(({ path, kind, source }) => kind === "nfs" ? `${source} at ${path}` : path);
    return { isDone: true, text: `Backups can go to ${listed(texts)}.` };
  }
  if (places.length > 0) {
    const text = `${listed(places.map(({ path }) => path))} cannot be used now.`;
    return { isDone: false, text, link: ["Pools", "/ui/storage"] };
  }
  return {
    isDone: false,
    text: "Backups beside the disks would be lost with them.",
    offers: [offer("Add a NAS", addBackupPool)],
  };
}

function jobState(jobs: readonly Job[]): StepState {
  const safe = jobs.filter(({ pool, target }) => pool !== SHARED_ROOT || target !== "");
  if (safe.length > 0) {
    const texts = safe.slice(0, 3).map(({ name, schedule, pool, testdays }) =>
      `Job ${name} backs up to ${pool} (${schedule}), ` +
      (testdays ? `and runs a drill every ${counted(testdays, "day")}.` : "without drills.")
    );
    return { isDone: true, text: texts.join(" ") };
  }
  const [job] = jobs;
  if (job) {
    const text =
      `Job ${job.name} stores its backups in ${SHARED_ROOT}, beside the disks. Give it another pool.`;
    return { isDone: false, text, offers: [editOffer(job)] };
  }
  return {
    isDone: false,
    text: "A job backs up all VMs, also those that you add later, and tries whether the backups boot.",
    offers: [offer("Schedule backups", addNightlyJob)],
  };
}

async function secondCopyState(signal: AbortSignal): Promise<StepState> {
  const [jobs, targets, vaults] = await Promise.all([
    enabledJobs(signal),
    ask("GET /backup-targets", { signal }),
    ask("GET /vaults", { signal }).catch(() => ({ items: [] })), // only a secured cluster has vaults
  ]);
  const pulling = vaults.items.filter(({ source, pulled, state }) => !source && pulled > 0 && state === "ok");
  const used = targets.items.filter(({ name, problem }) =>
    !problem && jobs.some(({ target }) => target === name)
  );
  if (pulling.length + used.length > 0) {
    return { isDone: true, text: `Backups are also kept in ${nameList([...used, ...pulling])}.` };
  }
  const [job] = jobs;
  const [unused] = targets.items.filter(({ name }) => jobs.every(({ target }) => target !== name));
  if (job && unused) {
    const text = `No job uploads to ${unused.name} yet. Choose it as the off-site target of ${job.name}.`;
    return { isDone: false, text, offers: [editOffer(job)] };
  }
  return {
    isDone: false,
    text: "Against fire and ransomware: in S3 or on an SFTP server, or on a second server that pulls them.",
    offers: [{ ...ADD_TARGET, label: "Add off-site target" }, INVITE_VAULT],
  };
}

export const STEPS: readonly FirstStep[] = [{
  id: "backup pool",
  title: "Add a place for backups",
  async check(signal) {
    const [pools, jobs] = await Promise.all([ask("GET /storage", { signal }), enabledJobs(signal)]);
    return placeState(pools.items, jobs);
  },
}, {
  id: "backup job",
  title: "Back up every night",
  check: async (signal) => jobState(await enabledJobs(signal)),
}, {
  id: "second copy",
  title: "Keep a second copy",
  check: secondCopyState,
}];
