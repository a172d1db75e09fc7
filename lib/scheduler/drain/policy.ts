// SPDX-License-Identifier: GPL-2.0-or-later
import type { DrainOptions } from "../../model/cluster/drain.ts";
import { VirtxError } from "../../model/error.ts";
import { type Message, msg } from "../../model/message.ts";
import { drainPolicyOf } from "../../model/placement_rules.ts";
import type { MigrationVerdict } from "../../model/vm.ts";
import { refusalMessage } from "../../placement/ranking.ts";
import { reasonOf } from "./job.ts";
import type { DrainedHost, OwnVm } from "./ports.ts";

/** What a drain may do with one VM, by its options and the VM's policy. */
export interface Permissions {
  readonly postcopy: boolean;
  /** Whether it may be shut down to be started on another host, and whether also if it then stays off. */
  readonly restart: boolean;
  readonly stayOff: boolean;
}

/** The permissions for a VM. Its policy keep-running counts more than the options. */
export function permissionsOf({ custom }: OwnVm, options: DrainOptions): Permissions {
  const policy = drainPolicyOf(custom);
  const mayStop = !policy.includes("keep-running");
  const stayOff = mayStop && (options.shutdown || policy.includes("shutdown"));
  return {
    postcopy: options.postcopy || policy.includes("postcopy"),
    restart: stayOff || (mayStop && policy.includes("restart")),
    stayOff,
  };
}

/** Why a guest that cannot migrate live is not shut down either, or undefined if it is. */
export async function objectionToShutdown(
  host: DrainedHost,
  vm: OwnVm,
  options: DrainOptions,
): Promise<Message | undefined> {
  const { restart, stayOff } = permissionsOf(vm, options);
  if (drainPolicyOf(vm.custom).includes("keep-running")) return msg`its policy is keep-running`;
  if (!restart) return msg`it may not be shut down (--shutdown)`;
  try {
    if (!await host.isPersistent(vm.uuid)) return msg`it has no definition, so a shutdown would delete it`;
    if (stayOff) return undefined;
    const { verdicts: [best] } = await targetsFor(host, vm.uuid, false, options);
    return best?.fits ? undefined : msg`no host could start it either, and it may not stay off (--shutdown)`;
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    return msg`it was not shut down: ${reasonOf(error)}`;
  }
}

/**
 * The hosts for a VM. Its disks are only copied if no host fits otherwise, since that rules out post-copy.
 */
export async function targetsFor(
  host: Pick<DrainedHost, "targets">,
  vm: string,
  isLive: boolean,
  { ignore_memory, copy_disks }: DrainOptions,
): Promise<{ readonly verdicts: readonly MigrationVerdict[]; readonly copiesDisks: boolean }> {
  const verdicts = await host.targets(vm, isLive, { ignore_memory });
  if (!copy_disks || verdicts.some(({ fits }) => fits)) return { verdicts, copiesDisks: false };
  return { verdicts: await host.targets(vm, isLive, { ignore_memory, copy_disks }), copiesDisks: true };
}

/** Why none of these hosts takes a VM. */
export function noTarget(verdicts: readonly MigrationVerdict[]): Message {
  return verdicts.length > 0
    ? msg`no host can take it: ${refusalMessage(verdicts)}`
    : msg`there is no other host`;
}
