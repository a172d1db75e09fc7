// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns an entry of a plan into the request that imports one VM. */
import { basename } from "node:path/posix";
import { importedDefinition } from "../../../../cli/definition/imported.ts";
import { isOfFiles, namedPool } from "../../../../client/pools.ts";
import type { PoolItem } from "../../../../client/storage.ts";
import type { DefinitionVerdict, OvaImportOptions } from "../../../../model/api.gen.ts";
import { withFreeNumbers } from "../../../../model/definition/free_paths.ts";
import { asTaken, newPath, provisioningAt, vmDirectory } from "../../../../model/definition/new_paths.ts";
import { START_FIELDS } from "../../../../model/definition/start_order.ts";
import { newNameProblem } from "../../../../model/definition/validate.ts";
import { DiskDevice } from "../../../../model/enums.ts";
import { VirtxError } from "../../../../model/error.ts";
import { SHARED_ROOT } from "../../../../model/paths.ts";
import { nicWarning, type OvaProposal } from "../../../../model/storage/ova.ts";
import { allDisks, type Vmdef } from "../../../../model/vm.ts";
import { chosenHost } from "../../../../placement/host_choice.ts";
import { refusalsOf } from "../../../../placement/ranking.ts";
import { SETTING_WARNINGS } from "../../../../vm/foreign/losses.ts";
import type { VmUseCases } from "../../../../vm/interfaces/use_cases.ts";
import { lookUp, NO_NETWORK, tagField } from "../../model/plan.ts";
import { msg } from "../../../../model/message.ts";
import type { Entry, Plan } from "../../schema/plans.ts";
import { networkName } from "./directory.ts";
import { templateObstacles } from "./late_settings.ts";
import { inPlanTerms } from "./plan_terms.ts";
import type { Requests } from "./requests.ts";
import type { FoundNic, OriginalFiles } from "./source.ts";
import { given } from "../../../../std/given.ts";

/** This cluster, as the target of a plan. */
export interface Destination {
  readonly api: Requests;
  readonly vms: Pick<VmUseCases, "readOva">;
  readonly pools: () => Promise<readonly PoolItem[]>;
  /** False for a host of the prototype. */
  readonly canImport: (host: string) => boolean;
}

export interface Creation {
  readonly body: OvaImportOptions & { readonly vmdef: Vmdef };
  /** Those of its disks, in order. */
  readonly pools: readonly PoolItem[];
  readonly obstacles: readonly string[];
  readonly warnings: readonly string[];
}

interface CreationInput {
  readonly plan: Plan;
  readonly entry: Entry;
  readonly files: OriginalFiles;
  readonly nics: readonly FoundNic[];
  readonly starts: boolean;
}

/** An entry with the plan's defaults. The default pool ranks below those of the datastores. */
export function settingsOf({ defaults }: Plan, entry: Entry): Entry {
  return { ...defaults, ...entry, pool: entry.pool };
}

/** @throws VirtxError */
export async function planCreation(destination: Destination, input: CreationInput): Promise<Creation> {
  const { plan, entry, files } = input;
  const nameProblem = newNameProblem(entry.name);
  if (nameProblem) throw new VirtxError("invalid", `its name ${nameProblem}`);
  const proposal = await destination.vms.readOva(files.path, { isAdmin: true, datastores: files.datastores });
  const defined = definitionOf(proposal, input);
  const known = await destination.pools();
  const pools = files.diskDatastores.map((datastore) => {
    const name = entry.pool ?? lookUp(plan.datastores, datastore)?.pool ?? plan.defaults?.pool ?? SHARED_ROOT;
    const pool = namedPool(name, known);
    if (pool) return pool;
    throw new VirtxError("no_such_pool", msg`there is no pool ${name}; see [virtx storage list]`);
  });
  const wanted = inPools(withSettings(defined.vmdef, entry), pools, known);
  if (entry.live && files.isDownload) {
    throw new VirtxError("invalid", "live needs a mount for each of its datastores");
  }
  const host = await hostFor(destination, wanted, input);
  const optionsFor = (live: boolean): Omit<OvaImportOptions, "vmdef"> => ({
    ova: files.path,
    uuid: proposal.uuid,
    datastores: proposal.datastores,
    host,
    live,
    bandwidth: live ? entry.bandwidth : undefined,
    keep_nic_names: entry.keep_nic_names,
    ignore_locks: entry.ignore_locks,
    ...entry.allow?.length && { allow: entry.allow },
  });
  // A template is made from the finished copy.
  const wantsLive = entry.template ? false : entry.live;
  let options = optionsFor(wantsLive ?? (proposal.live === true && pools.every(isOfFiles)));
  const verdicts = new Map<string, Promise<DefinitionVerdict>>();
  const verdictOn = (vmdef: Vmdef): Promise<DefinitionVerdict> => {
    const body = { ...options, vmdef, ignore_locks: true, start: input.starts };
    return verdicts.getOrInsertComputed(
      JSON.stringify(body),
      () => destination.api.call("POST /ova/import?dry_run=true", { body }),
    );
  };
  const vmdef = await withFreeNumbers(wanted, [], verdictOn);
  // Unless the plan asks for a live copy, the disks are copied first where that cannot work or may not.
  const first = await verdictOn(vmdef);
  const notLive = [...first.obstacles, ...first.warnings].filter(({ field }) =>
    field === "live" && !wantsLive
  );
  if (notLive.length > 0) options = optionsFor(false);
  const { obstacles, warnings } = await verdictOn(vmdef);
  return {
    body: { ...options, vmdef },
    pools,
    obstacles: [
      ...obstacles.map(({ message }) => inPlanTerms(message)),
      ...entry.template ? await templateObstacles(destination.api, entry.name) : [],
    ],
    warnings: [
      ...defined.warnings.map(inPlanTerms),
      ...allDisks(wanted).filter(({ readonly }, at) => !readonly && allDisks(defined.vmdef)[at]?.readonly)
        .map(({ path }) => `disk "${path}" becomes writable after all: only a file can be read-only`),
      ...notLive.map(({ message }) =>
        `its disks are copied before it starts: ${
          message.replace(/[,;] (or )?import (it )?without --live$/, "")
            .replace("; the start fails unless", "; set live: true if")
        }`
      ),
      ...warnings.map(({ message }) => inPlanTerms(message)),
    ],
  };
}

/** Adds what the plan says about the VM, except for its late settings. */
function withSettings(vmdef: Vmdef, { tags = [], start_order, start_delay, mappings }: Entry): Vmdef {
  const added = [
    ...tags.map(tagField),
    ...start_order === undefined ? [] : [{ name: START_FIELDS.order, value: `${start_order}` }],
    ...start_delay === undefined ? [] : [{ name: START_FIELDS.delay, value: `${start_delay}` }],
  ];
  return { ...vmdef, custom: [...vmdef.custom, ...added], ...mappings?.length && { mappings } };
}

function definitionOf(
  proposal: OvaProposal,
  { plan, entry, nics: found }: CreationInput,
): ReturnType<typeof importedDefinition> {
  const { nics: read = [] } = proposal;
  const mapped = read.map((nic) => {
    // A .vmx file has no names of distributed port groups, and shows the NICs that we have disconnected.
    const known = found.find(({ mac }) => mac === nic.mac);
    if (found.length > 0 && !known) {
      throw new VirtxError("conflict", `vSphere does not show its NIC ${nic.mac}`);
    }
    const network = known?.network ?? networkName(nic);
    const target = lookUp(plan.networks, network);
    if (!target) throw new VirtxError("invalid", `the plan does not map its network "${network}"`);
    return { target, nic: { ...nic, ...known && { link: known.isUp ? undefined : "down" as const } } };
  }).filter(({ target }) => target !== NO_NETWORK);
  return importedDefinition(
    {
      ...proposal,
      nics: mapped.map(({ nic }) => nic),
      warnings: unsettledWarnings(proposal, entry),
    },
    {
      name: entry.name,
      cpuModel: entry.cpu_model,
      net: mapped.map(({ target }) => target),
      hardware: cpuFlags(entry),
    },
    true,
  );
}

/** What a VM loses, apart from its NICs and the settings that the plan decides. */
export function unsettledWarnings({ nics = [], warnings }: OvaProposal, entry: Entry): readonly string[] {
  const settled = Object.entries(SETTING_WARNINGS)
    .flatMap(([key, line]): string[] =>
      entry.template || lookUp<unknown>(entry, key) !== undefined ? [line] : []
    );
  const omitted = new Set([...nics.map(nicWarning), ...settled]);
  return warnings.filter((line) => !omitted.has(line));
}

/** The CPU settings of an entry, as the values of their flags. */
function cpuFlags({ cpu_pin, cpu_quota, cpu_shares }: Entry): Readonly<Record<string, readonly string[]>> {
  return Object.fromEntries(
    Object.entries(given({ cpu_pin, cpu_quota, cpu_shares })).map((
      [name, value],
    ) => [name, [String(value || "none")]]),
  );
}

function inPools(vmdef: Vmdef, pools: readonly PoolItem[], known: readonly PoolItem[]): Vmdef {
  const taken = new Set(known.map(({ name }) => asTaken(name)));
  const [osdisk = vmdef.osdisk, ...disks] = allDisks(vmdef).map((disk, at) => {
    const pool = pools[at];
    if (!pool || disk.device === DiskDevice.cdrom) return disk;
    const path = isOfFiles(pool)
      ? `${vmDirectory(vmdef.name, pool.name, taken)}/${basename(disk.path)}`
      : newPath(disk, vmdef.name, taken, pool.name) ?? disk.path;
    taken.add(path);
    const { readonly: _, ...writable } = disk;
    return { ...isOfFiles(pool) ? disk : writable, path, prov: provisioningAt(path, disk.prov) };
  });
  return { ...vmdef, osdisk, disks };
}

async function hostFor(
  { api, canImport }: Destination,
  vmdef: Vmdef,
  { entry, starts }: CreationInput,
): Promise<string> {
  const { items } = await api.call("POST /placement/ranking", { body: { vmdef } });
  const named = items.filter(({ host, name }) => !entry.host || [host, name].includes(entry.host));
  if (named.length === 0) throw new VirtxError("not_found", `there is no host "${entry.host}"`);
  const capable = named.filter(({ host }) => canImport(host));
  const chosen = starts ? capable.find(({ fits }) => fits) : chosenHost(capable, vmdef.name) ?? capable[0];
  if (chosen) return chosen.host;
  throw new VirtxError(
    "no_suitable_host",
    capable.length > 0
      ? `no host can start it: ${refusalsOf(capable)}`
      : `host "${entry.host}" does not run virtxd`,
  );
}
