// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads, creates and updates VMs for forms. */
import { isInNamesakePool, withFreeNumbers } from "../../model/definition/free_paths.ts";
import type { DefinitionVerdict, HaVm, MigrationVerdict, Vm } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { newNameProblem } from "../../model/definition/validate.ts";
import { withSizes } from "../../model/storage/disk_sizes.ts";
import type { VmCreateOptions, Vmdef, VmUpdateOptions } from "../../model/vm.ts";
import { type Answer, useAnswer } from "../live/answers.ts";
import { ApiError, ask, request } from "../live/api.ts";
import { type Call, call } from "../live/calls.ts";
import { changesMade } from "../live/listed.ts";
import { carryOut, type Outcome, until } from "../live/changes.ts";
import type { Operation } from "../live/messages.ts";
import { useObserved } from "../live/observable.ts";
import { cluster } from "../live/store.ts";
import { secureBootConsent } from "../../model/definition/firmware.ts";
import { withKeptDisks } from "../../model/definition/kept_disks.ts";
import { anyHost } from "../parts/host_choices.ts";

const HA_MS = 30_000;

/** A VM with the ETag of its definition. */
export interface TaggedVm extends Vm {
  readonly tag: string | null;
}

export async function readVm(uuid: string, signal?: AbortSignal): Promise<TaggedVm> {
  const response = await request("GET /vms/{uuid}", { uuid, ...signal && { signal } });
  return { ...await response.json(), tag: response.headers.get("etag") };
}

/** For forms that copy disks. It waits for slow storage. */
export async function readSizedVm(uuid: string): Promise<TaggedVm> {
  return await withSizes(await readVm(uuid), () => ask("GET /vms/{uuid}/disks", { uuid }));
}

/** Null for a VM without high availability. */
export async function readHa(uuid: string): Promise<HaVm & { readonly etag: string | undefined } | null> {
  const response = await request("GET /vms/{uuid}/ha", { uuid });
  if (response.status === 204) return null;
  return { ...await response.json(), etag: response.headers.get("etag") ?? undefined };
}

export function useHa(uuid: string): Answer<HaVm | null> {
  return useAnswer([uuid, useObserved(changesMade)], () => readHa(uuid), { everyMs: HA_MS });
}

/** Whether a VM is off now. A form may have been open for a while. */
export function isOff(uuid: string): boolean {
  return OFF.some((state) => state === cluster.vms.get(uuid)?.runstate);
}

/** Replaces a definition, unless it has changed since it was read. */
export function updating(read: TaggedVm, def: Vmdef, deletestorage = false, dropsnapshots = false): Call {
  const body = updateBody(read, def, deletestorage, dropsnapshots);
  return call("PUT /vms/{uuid}", { uuid: read.uuid, body }, read.tag ?? undefined);
}

export function updateBody(
  { uuid, def: old }: TaggedVm,
  def: Vmdef,
  deletestorage: boolean,
  dropsnapshots: boolean,
): VmUpdateOptions {
  return {
    vmdef: withRemovedSettings(def, old),
    deletestorage,
    ...dropsnapshots && { dropsnapshots },
    ...secureBootConsent(def, old),
    ...!isOff(uuid) && { apply: "now" },
  };
}

interface Advice {
  readonly ranking: readonly MigrationVerdict[];
  readonly verdict: DefinitionVerdict;
  /** With free paths for its new disks. */
  readonly vmdef: Vmdef;
}

/** Ranks the hosts, and asks the chosen or the best one whether it could create the VM. */
export async function advise(
  { vmdef: wanted, ova, ...rest }: VmCreateOptions,
  signal: AbortSignal = new AbortController().signal,
): Promise<Advice> {
  const { def: vmdef, host: withDisks, notes } = await withKeptDisks(
    wanted,
    (body) => ask("POST /kept-disks/pairing", { body, signal }),
  );
  const noted = (verdict: DefinitionVerdict): DefinitionVerdict => ({
    ...verdict,
    warnings: [...notes.map((message) => ({ field: "vmdef.disks", message })), ...verdict.warnings],
  });
  const problem = newNameProblem(vmdef.name);
  if (problem) throw new ApiError(`The name ${problem}`);
  // Users whose token is for certain hosts get no ranking.
  const rank = async (vmdef: Vmdef): Promise<readonly MigrationVerdict[]> =>
    rest.clone_of ? [] : await ask("POST /placement/ranking", { body: { vmdef }, signal })
      .then(({ items }) => items, () => []);
  let ranking = await rank(vmdef);
  const check = (vmdef: Vmdef): Promise<DefinitionVerdict> => {
    const host = rest.host || withDisks || (ranking[0]?.host ?? anyHost());
    return ova === undefined
      ? ask("POST /vms?dry_run=true", { body: { ...rest, vmdef, host }, signal }).then(noted)
      : ask("POST /ova/import?dry_run=true", { body: { ...rest, vmdef, host, ova }, signal });
  };
  const verdict = await check(vmdef);
  const changesPool = verdict.warnings.some(isInNamesakePool);
  if (verdict.fits && !changesPool) return { ranking, verdict, vmdef };
  const free = await withFreeNumbers(vmdef, [], check);
  if (changesPool) ranking = await rank(free);
  return { ranking, verdict: await check(free), vmdef: free };
}

/** Creates a VM. @param describe builds the request, and tells what it leaves out */
export function creating(
  describe: (warn: (text: string) => void) => VmCreateOptions | Promise<VmCreateOptions>,
  start: boolean,
): Call {
  return {
    async check(signal) {
      const told: string[] = [];
      const { obstacles, warnings } =
        (await advise(await describe((text) => told.push(text)), signal)).verdict;
      if (obstacles.length > 0) {
        throw new ApiError([...obstacles.map(({ message }) => message), ...told].join("; "));
      }
      return [...told, ...warnings.map(({ message }) => message)];
    },
    async send(begun) {
      const told: (string | undefined)[] = [];
      const wanted = await describe((text) => told.push(text)), { vmdef, verdict } = await advise(wanted);
      const { vm, warning } = await create({ ...wanted, vmdef, host: verdict.host }, start, begun);
      return { vm, result: vm, warning: [...told, warning].filter(Boolean).join("; ") };
    },
  };
}

/** Creates a VM, and waits until it is listed. A start that fails is a warning: the VM exists by then. */
export async function create(
  { ova, ...options }: VmCreateOptions,
  start: boolean,
  begun: (operation: Operation) => void,
): Promise<Outcome> {
  const send = async (body: typeof options & { readonly start?: true }) => {
    const created = ova === undefined
      ? await carryOut("POST /vms", { body, begun })
      : await carryOut("POST /ova/import", { body: { ...body, ova }, begun });
    await until(() => cluster.vms.get(created.vm));
    return created;
  };
  if (!start) return await send(options);
  try {
    return await send({ ...options, start });
  } catch (error) {
    // A host of openSUSE/virtx needs two requests.
    if (!(error instanceof ApiError && error.code === "prototype_host")) throw error;
  }
  const { vm, warning } = await send(options);
  const booted = await carryOut("POST /vms/{uuid}/runstate/boot", { uuid: vm })
    .catch(({ message }: Error) => ({ warning: message, isUndone: true }));
  return {
    vm,
    isUndone: booted.isUndone === true,
    warning: [warning, booted.warning].filter(Boolean).join("; ") || undefined,
  };
}
