// SPDX-License-Identifier: GPL-2.0-or-later
import { jobNeeds, withNames, withUuids } from "../../../cli/apply/jobs.ts";
import { type Fields, type Kind, requireNone, type Site } from "../../../cli/apply/kind.ts";
import { namedObject } from "../../../cli/apply/objects.ts";
import { parseDuration, sizeOf } from "../../../cli/output/units.ts";
import { poolPath } from "../../../client/pools.ts";
import { type BodyOf, requestFor } from "../../../client/routes.ts";
import type { Remote } from "../../../model/api.gen.ts";
import { ignoring, VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { intervalText } from "../client/replicas.ts";
import { DEFAULT_SETTINGS } from "../model/settings.ts";

/** The replication of the VM with the same name. Remotes have keys, and so are in no file. */
const REPLICATION = namedObject("replication", {
  async list({ cluster }) {
    // Only administrators see replicas, and older hosts have none.
    const listing = cluster.call("GET /replicas").catch(ignoring("denied", "not_found", "unimplemented"));
    const { items = [] } = await listing ?? {};
    return items.filter(({ role }) => role === "source").map((item) => ({
      ...item,
      every: intervalText(item.every),
    }));
  },
  complete: withSettings,
  async write(name, fields, site) {
    const body = { ...fields, every: secondsOf(fields.every) } as BodyOf<"PUT /vms/{uuid}/replication">;
    return requestFor("PUT /vms/{uuid}/replication", { uuid: await uuidOf(name, site), body });
  },
  async remove(name, { cluster }) {
    const { items } = await cluster.call("GET /replicas");
    const uuid = items.find((item) => item.name === name && item.role === "source")?.uuid ?? "";
    return requestFor("DELETE /replicas/{uuid}", { uuid });
  },
});

/** A selector of a remote. It only begins replications, so those of its VMs outlast it. */
const SELECTOR = namedObject("replication-selector", {
  async list(site) {
    return (await selectionsIn(site)).map(({ name, remote, settings, ...selection }) => ({
      name,
      remote,
      ...withNames(selection, site),
      ...settings,
      every: intervalText(settings.every),
    }));
  },
  async complete(fields, site, now) {
    if (typeof fields.selector !== "string") {
      requireNone([{ field: "selector", message: "must be text such as custom.tier=db" }]);
    }
    const { selector, exclude } = await withUuids({ exclude: [], ...fields }, site);
    // No file can name a deleted VM, and it may return from the trash.
    const deleted = [now?.exclude ?? []].flat().map(String)
      .filter((vm) => isUuid(vm) && !site.directory.vms.some(({ uuid }) => uuid === vm));
    const excluded = [...new Set([...exclude, ...deleted])];
    return { ...withSettings(fields), ...withNames({ selector, exclude: excluded }, site) };
  },
  needs: jobNeeds,
  inFile: (field) => field.replace(/^select\./, ""),
  async write(name, { remote, ...fields }, site) {
    const select: Fields = {
      ...fields,
      name,
      every: secondsOf(fields.every),
      ...await withUuids(fields, site),
    };
    const body = { select } as BodyOf<"PUT /remotes/{name}">;
    return requestFor("PUT /remotes/{name}", { name: String(remote), body });
  },
  async remove(name, site) {
    const found = (await selectionsIn(site)).find((selection) => selection.name === name);
    if (found === undefined) throw new VirtxError("not_found", `There is no selector "${name}"`);
    return requestFor("PUT /remotes/{name}", { name: found.remote, body: { deselect: found.selector } });
  },
});

async function selectionsIn(
  { cluster }: Site,
): Promise<readonly (Remote["selections"][number] & { readonly remote: string })[]> {
  const listing = cluster.call("GET /remotes").catch(ignoring("denied", "not_found", "unimplemented"));
  const { items = [] } = await listing ?? {};
  return items.flatMap(({ name, selections }) => selections.map((one) => ({ ...one, remote: name })));
}

/** Adds the default settings to a file's fields, and spells them as the lists do. */
function withSettings(fields: Fields): Fields {
  const { remote, every, bandwidth, pools, ...rest } = {
    remote: undefined,
    ...DEFAULT_SETTINGS,
    ...fields,
  };
  if (typeof remote !== "string") {
    requireNone([{ field: "remote", message: "must be the name of a remote" }]);
  }
  return {
    ...rest,
    remote,
    every: intervalText(secondsOf(every)),
    bandwidth: typeof bandwidth === "string" ? sizeOf(bandwidth, "bandwidth") : bandwidth,
    pools: Object.fromEntries(
      Object.entries(pools).map(([from, to]) => [poolPath(from), poolPath(String(to))]),
    ),
  };
}

function secondsOf(every: Fields[string]): number {
  return Math.ceil(parseDuration(String(every), "every") / 1_000);
}

async function uuidOf(name: string, { newVms, directory }: Site): Promise<string> {
  const uuid = newVms.get(name) ?? (await directory.exactVm(name))?.uuid;
  if (uuid === undefined) {
    requireNone([{ field: "name", message: `must be a VM, but "${name}" was not found` }]);
  }
  return uuid ?? "";
}

export const KINDS: readonly Kind[] = [{
  name: REPLICATION.name,
  put: "/vms/{uuid}/replication",
  open(site) {
    const objects = REPLICATION.open(site);
    return {
      ...objects,
      async plan(name, fields) {
        const step = { ...await objects.plan(name, fields), needs: [{ id: `vm/${name}`, field: "name" }] };
        // The cluster cannot judge a VM that does not exist yet.
        return site.newVms.has(name) ? { ...step, check: undefined } : step;
      },
    };
  },
}, SELECTOR];
