// SPDX-License-Identifier: GPL-2.0-or-later
/** Backup jobs and snapshot jobs in files, which have names where the API has UUIDs. */
import { isAway, VirtxError } from "../../model/error.ts";
import type { JobSelector, ScheduledJob } from "../../model/storage/job.ts";
import { selectorOf, selectorText } from "../changes/stored_selector.ts";
import { type Fields, type Need, requireNone, type Site } from "./kind.ts";
import { namedVms, uuidOfVm } from "./vm_names.ts";

type Selection = Pick<ScheduledJob, "selector" | "exclude" | "only">;

/** The fields that list VMs. */
const VM_LISTS = ["exclude", "only"] as const;

/** The API keeps what a request leaves out. */
const KEEP_NONE = { last: 0, daily: 0, weekly: 0, monthly: 0, yearly: 0 };

/** A job of the API as a file writes it. */
export function jobInFile<Job extends Selection & { readonly name: string }>(
  job: Job,
  site: Site,
): { readonly name: string } {
  return { ...job, ...withNames(job, site) };
}

/** Checks a file's job, and spells it as {@link jobInFile} does. @param job has its defaults */
export async function completeJob(job: Fields, site: Site): Promise<Fields> {
  requireNone(
    Object.entries({ selector: "all or custom.tier=db", schedule: '"02:30"' })
      .filter(([field]) => typeof job[field] !== "string")
      .map(([field, example]) => ({ field, message: `must be text such as ${example}` })),
  );
  if (typeof job.keep !== "object") {
    requireNone([{ field: "keep", message: "must be a table such as {daily: 7}" }]);
  }
  return { ...job, ...withNames(await withUuids(job, site), site) };
}

/** The VMs that a file's job names. */
export function jobNeeds(job: Fields): readonly Need[] {
  return VM_LISTS.flatMap((field) =>
    [job[field] ?? []].flat().map((name, at) => ({ id: `vm/${name}`, field: `${field}[${at}]` }))
  );
}

/** The request for a file's job. */
export async function jobBody(job: Fields, site: Site): Promise<Fields> {
  return { ...job, keep: { ...KEEP_NONE, ...Object(job.keep) }, ...await withUuids(job, site) };
}

/** The selector and the lists of VMs as a file writes them. */
export function withNames({ selector, exclude, only }: Selection, site: Site): Fields {
  const vms = namedVms(site);
  const nameIn = (all: readonly { name: string; uuid: string }[], uuid: string): string => {
    const name = all.find((one) => one.uuid === uuid)?.name;
    return name !== undefined && all.filter((one) => one.name === name).length === 1 ? name : uuid;
  };
  const namesOf = (uuids: readonly string[]): readonly string[] =>
    uuids.map((uuid) => nameIn(vms, uuid)).sort();
  const { name, host, runstate, lastrunstate, vlanid, custom } = selector;
  return {
    selector: selectorText({
      name,
      host: host && nameIn(site.directory.hosts, host),
      runstate,
      lastrunstate,
      vlanid,
      custom,
    }),
    exclude: namesOf(exclude),
    ...only && { only: namesOf(only) },
  };
}

/** The same as the API takes them. @throws VirtxError invalid */
export async function withUuids(job: Fields, site: Site): Promise<Selection> {
  return {
    selector: await selectorIn(String(job.selector), site),
    exclude: await uuidsIn(job, "exclude", site),
    ...job.only !== undefined && { only: await uuidsIn(job, "only", site) },
  };
}

async function selectorIn(text: string, { directory }: Site): Promise<JobSelector> {
  return text === "all" ? {} : await selectorOf(directory, text).catch((error) => {
    if (!(error instanceof VirtxError) || isAway(error)) throw error;
    const message = error.message.replace(/^(--selector )?/, (flag) => flag ? "" : "is not valid: ");
    throw new VirtxError("invalid", message, { issues: [{ field: "selector", message }] });
  });
}

async function uuidsIn(job: Fields, field: string, site: Site): Promise<readonly string[]> {
  return await Array.fromAsync([job[field]].flat().map(String), async (name, at) => {
    const uuid = await uuidOfVm(name, site);
    if (uuid === "") {
      requireNone([{ field: `${field}[${at}]`, message: `must be a VM, but "${name}" was not found` }]);
    }
    return uuid;
  });
}
