// SPDX-License-Identifier: GPL-2.0-or-later
import { jobNeeds, withNames, withUuids } from "../../../cli/apply/jobs.ts";
import { type Fields, type Kind, requireNone, type Site } from "../../../cli/apply/kind.ts";
import { namedObject } from "../../../cli/apply/objects.ts";
import { parseDuration, sizeOf } from "../../../cli/output/units.ts";
import { poolPath } from "../../../client/pools.ts";
import { type BodyOf, requestFor } from "../../../client/routes.ts";
import type { Remote } from "../../../model/api.gen.ts";
import { ignoring } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { intervalText, parseVerify, verifyText } from "../client/replicas.ts";
import { DEFAULT_SETTINGS, type Settings } from "../model/settings.ts";
import { stepAtRemote } from "../../../cli/apply/vm_names.ts";

/** The replication of the VM with the same name. Remotes have keys, and so are in no file. */
const REPLICATION = namedObject("replication", {
  list: sourcesIn,
  vmOf: ({ uuid }) => uuid,
  complete: (fields, _site, now) => withSettings(fields, now),
  write(name, fields, site, source) {
    const body = { ...fields, ...inSeconds(fields) } as BodyOf<"PUT /vms/{uuid}/replication">;
    return requestFor("PUT /vms/{uuid}/replication", { uuid: source?.uuid ?? uuidOf(name, site), body });
  },
  remove: (_name, _site, { uuid }) => requestFor("DELETE /replicas/{uuid}", { uuid }),
});

/** A selector of a remote. It only begins replications, so those of its VMs outlast it. */
const SELECTOR = namedObject("replication-selector", {
  list: selectionsIn,
  async complete(fields, site, now) {
    if (typeof fields.selector !== "string") {
      requireNone([{ field: "selector", message: "must be text such as custom.tier=db" }]);
    }
    const { selector, exclude } = await withUuids({ exclude: [], ...fields }, site);
    // No file can name a deleted VM, and it may return from the trash.
    const deleted = [now?.exclude ?? []].flat().map(String)
      .filter((vm) => isUuid(vm) && !site.directory.vms.some(({ uuid }) => uuid === vm));
    const excluded = [...new Set([...exclude, ...deleted])];
    return { ...withSettings(fields, now), ...withNames({ selector, exclude: excluded }, site) };
  },
  needs: jobNeeds,
  inFile: (field) => field.replace(/^select\./, ""),
  async write(name, { remote, ...fields }, site) {
    const select: Fields = {
      ...fields,
      name,
      ...inSeconds(fields),
      ...await withUuids(fields, site),
    };
    const body = { select } as BodyOf<"PUT /remotes/{name}">;
    return requestFor("PUT /remotes/{name}", { name: String(remote), body });
  },
  remove: (_name, _site, { remote, filters }) =>
    requestFor("PUT /remotes/{name}", { name: remote, body: { deselect: filters } }),
});

type Source = Fields & { readonly name: string; readonly uuid: string };

/**
 * A replication has the name of its VM only if that name means this VM, and otherwise the VM's UUID. It
 * outlasts the VM, whose name may pass to another one.
 */
async function sourcesIn({ cluster, directory, newVms }: Site): Promise<readonly Source[]> {
  // openSUSE/virtx has no replicas.
  const listing = await cluster.call("GET /replicas").catch(ignoring("not_found", "unimplemented"));
  const sources = listing?.items.filter(({ role }) => role === "source") ?? [];
  const names = new Map([...sources, ...directory.vms].map(({ uuid, name }) => [uuid, name]));
  const vmsByName = Map.groupBy(directory.vms, ({ name }) => name);
  const sourcesByName = Map.groupBy(sources, ({ uuid }) => names.get(uuid));
  return sources.map((source) => {
    const { uuid } = source;
    const name = names.get(uuid) ?? source.name;
    const bearers = vmsByName.get(name) ?? sourcesByName.get(name) ?? [];
    const isMeant = newVms.has(name) ? newVms.get(name) === uuid : bearers.every((vm) => vm.uuid === uuid);
    return { ...source, name: isMeant ? name : uuid, ...asTexts(source) };
  });
}

type Selection = Fields & {
  readonly name: string;
  readonly remote: string;
  /** The selector as the API has it. */
  readonly filters: Remote["selections"][number]["selector"];
};

async function selectionsIn(site: Site): Promise<readonly Selection[]> {
  const listing = await site.cluster.call("GET /remotes").catch(ignoring("not_found", "unimplemented"));
  return (listing?.items ?? []).flatMap(({ name: remote, selections }) =>
    selections.map(({ name, settings, ...selection }) => ({
      name,
      remote,
      filters: selection.selector,
      ...withNames(selection, site),
      ...settings,
      ...asTexts(settings),
    }))
  );
}

/** Adds the default settings to a file's fields, and spells them as the lists do. */
function withSettings(
  { verify: given, startalone = false, ...fields }: Fields,
  now: Fields | undefined,
): Fields {
  const verify = verifyText(given === undefined ? undefined : parseVerify(String(given), "verify"));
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
    // The lists omit the default.
    ...(verify !== verifyText() || now?.verify !== undefined) && { verify },
    ...(startalone !== false || now?.startalone !== undefined) && { startalone },
    bandwidth: typeof bandwidth === "string" ? sizeOf(bandwidth, "bandwidth") : bandwidth,
    pools: Object.fromEntries(
      Object.entries(pools).map(([from, to]) => [poolPath(from), poolPath(String(to))]),
    ),
  };
}

function asTexts({ every, verify }: Pick<Settings, "every" | "verify">): Fields {
  return { every: intervalText(every), ...verify !== undefined && { verify: verifyText(verify) } };
}

function inSeconds({ every, verify }: Fields): Fields {
  return {
    every: secondsOf(every),
    ...verify !== undefined && { verify: parseVerify(String(verify), "verify") },
  };
}

function secondsOf(every: Fields[string]): number {
  return Math.ceil(parseDuration(String(every), "every") / 1_000);
}

/** It only goes by the VMs that the plan has seen or creates, so a step cannot find another one. */
function uuidOf(name: string, { newVms, directory }: Site): string {
  const created = newVms.get(name);
  if (created !== undefined) return created;
  const [vm, twin] = directory.vms.filter((vm) => vm.name === name || vm.uuid === name);
  if (vm === undefined || twin) {
    const found = twin ? `several are called "${name}"` : `"${name}" was not found`;
    requireNone([{ field: "name", message: `must be a VM, but ${found}` }]);
  }
  return vm?.uuid ?? "";
}

export const KINDS: readonly Kind[] = [{
  name: REPLICATION.name,
  put: "/vms/{uuid}/replication",
  open(site) {
    const objects = REPLICATION.open(site);
    return {
      ...objects,
      async plan(name, fields) {
        const unchanged = stepAtRemote(name, site);
        if (unchanged) return unchanged;
        const step = { ...await objects.plan(name, fields), needs: [{ id: `vm/${name}`, field: "name" }] };
        // The cluster cannot judge a VM that does not exist yet.
        return site.newVms.has(name) ? { ...step, check: undefined } : step;
      },
    };
  },
}, SELECTOR];
