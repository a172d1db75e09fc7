// SPDX-License-Identifier: GPL-2.0-or-later
/** The VMs that files can name: those that exist, that the plan creates, or that are at a remote. */
import { findRemoteVm } from "../../client/remote_vms.ts";
import type { Named } from "../../client/resolve.ts";
import type { RemoteVm } from "../../model/api.gen.ts";
import { atRemoteText } from "../../model/definition/remote_vm.ts";
import { isUuid } from "../../model/uuid.ts";
import type { Site, Step } from "./kind.ts";

export function namedVms({ directory, newVms, remoteVms }: Site): readonly Named[] {
  const here = [...directory.vms, ...Array.from(newVms, ([name, uuid]) => ({ name, uuid }))];
  const taken = new Set(here.flatMap(({ name, uuid }) => [name, uuid]));
  return [...here, ...remoteVms.filter(({ name, uuid }) => !taken.has(name) && !taken.has(uuid))];
}

/** Empty if no VM has the name. */
export async function uuidOfVm(name: string, site: Site): Promise<string> {
  if (isUuid(name)) return name;
  return site.newVms.get(name) ?? (vmAtRemote(name, site) ?? await site.directory.exactVm(name))?.uuid ?? "";
}

/** The VM at a remote that a name or UUID means. One in this cluster comes first. */
export function vmAtRemote(ref: string, { directory, remoteVms }: Site): RemoteVm | undefined {
  const found = findRemoteVm(ref, remoteVms);
  return found && directory.vms.some(({ name, uuid }) => name === ref || uuid === ref) ? undefined : found;
}

/** The step for a VM that is at a remote, or for an object that has moved with it. Undefined for others. */
export function stepAtRemote(name: string, site: Site): Step | undefined {
  const vm = vmAtRemote(name, site);
  if (vm === undefined) return undefined;
  site.warn(`${atRemoteText(vm)}, so it is left as it is until it returns; see virtx remote vms`);
  return { action: "none", changes: [], phases: {} };
}
