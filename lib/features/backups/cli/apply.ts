// SPDX-License-Identifier: GPL-2.0-or-later
import { poolPath } from "../../../client/pools.ts";
import type { BackupJob } from "../../../model/api.gen.ts";
import { DEFAULT_KEEP } from "../../../model/storage/backup.ts";
import { JOB_DEFAULTS } from "../model/backup_job.ts";
import { isAway, VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { selectorOf, selectorText } from "./stored_selector.ts";
import { type Fields, type Kind, type Need, requireNone, type Site } from "../../../cli/apply/kind.ts";
import { newPoolOf } from "../../../cli/apply/storage.ts";
import { clusterObject } from "../../../cli/apply/objects.ts";

type Selection = Pick<BackupJob, "selector" | "exclude">;

/** The API keeps what a request leaves out. */
const KEEP_NONE = { last: 0, daily: 0, weekly: 0, monthly: 0, yearly: 0 };

const BACKUP_JOB = {
  async list(site: Site): Promise<readonly { readonly name: string }[]> {
    return (await site.cluster.call("GET /backup-jobs")).items.map((job) => ({
      ...job,
      ...withNames(job, site),
    }));
  },
  async complete(fields: Fields, site: Site): Promise<Fields> {
    const job = { ...JOB_DEFAULTS, keep: { last: DEFAULT_KEEP }, ...fields };
    requireNone(
      Object.entries({ selector: "all or custom.tier=db", schedule: '"02:30"' })
        .filter(([field]) => typeof fields[field] !== "string")
        .map(([field, example]) => ({ field, message: `must be text such as ${example}` })),
    );
    if (typeof job.keep !== "object") {
      requireNone([{ field: "keep", message: "must be a table such as {daily: 7}" }]);
    }
    return { ...job, pool: poolPath(String(job.pool)), ...withNames(await withUuids(job, site), site) };
  },
  needs({ pool, exclude }: Fields, site: Site): readonly Need[] {
    const id = newPoolOf(site, String(pool));
    return [
      ...id === undefined ? [] : [{ id, field: "pool" }],
      ...[exclude].flat().map((name, at) => ({ id: `vm/${name}`, field: `exclude[${at}]` })),
    ];
  },
  async toBody(fields: Fields, site: Site): Promise<Fields> {
    return { ...fields, keep: { ...KEEP_NONE, ...Object(fields.keep) }, ...await withUuids(fields, site) };
  },
};

function withNames({ selector, exclude }: Selection, { directory, newVms }: Site): Fields {
  const vms = [...directory.vms, ...Array.from(newVms, ([name, uuid]) => ({ name, uuid }))];
  const nameIn = (all: readonly { name: string; uuid: string }[], uuid: string): string => {
    const name = all.find((one) => one.uuid === uuid)?.name;
    return name !== undefined && all.filter((one) => one.name === name).length === 1 ? name : uuid;
  };
  const { name, host, runstate, lastrunstate, vlanid, custom } = selector;
  return {
    selector: selectorText({
      name,
      host: host && nameIn(directory.hosts, host),
      runstate,
      lastrunstate,
      vlanid,
      custom,
    }),
    exclude: exclude.map((uuid) => nameIn(vms, uuid)).sort(),
  };
}

async function withUuids({ selector, exclude }: Fields, { directory, newVms }: Site): Promise<Selection> {
  return {
    selector: selector === "all" ? {} : await selectorOf(directory, String(selector)).catch((error) => {
      if (!(error instanceof VirtxError) || isAway(error)) throw error;
      const message = error.message.replace(/^(--selector )?/, (flag) => flag ? "" : "is not valid: ");
      throw new VirtxError("invalid", message, { issues: [{ field: "selector", message }] });
    }),
    exclude: await Array.fromAsync([exclude].flat().map(String), async (name, at) => {
      const uuid = isUuid(name) ? name : newVms.get(name) ?? (await directory.exactVm(name))?.uuid ?? "";
      if (uuid === "") {
        requireNone([{ field: `exclude[${at}]`, message: `must be a VM, but "${name}" was not found` }]);
      }
      return uuid;
    }),
  };
}

export const KINDS: readonly Kind[] = [clusterObject("backup-job", "/backup-jobs", BACKUP_JOB)];
