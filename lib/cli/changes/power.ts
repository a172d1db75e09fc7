// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Named } from "../../client/resolve.ts";
import { requestFor } from "../../client/routes.ts";
import { waitForState } from "../../client/wait_for_state.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { VirtxError } from "../../model/error.ts";
import type { StopOptions, VmBootOptions, VmShutdownOptions } from "../../model/vm.ts";
import type { Input } from "../core/input.ts";
import { carryOut, type Change, type ChangeOptions } from "./change.ts";
import type { Outcome } from "./outcome.ts";
import { requireOvertaken } from "./overtaken.ts";
import { carryOutUnlessPrototype } from "./workflow.ts";
import { durationOf } from "../output/units.ts";

/** Starts a VM. */
export function starting(
  vm: Named,
  documents: VmBootOptions["cloud_init"] = [],
  once?: string,
  ignoresMemory: boolean = false,
): Change {
  return {
    vm,
    title: `Starting ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/runstate/boot", {
      uuid: vm.uuid,
      body: documents.length > 0 || once || ignoresMemory
        ? { cloud_init: documents, ...(once && { once }), ...ignoresMemory && { ignore_memory: true } }
        : undefined,
    }),
    done: (_result, warning) =>
      (once ? `started from ${once}; it is powered off when it reboots` : "started") +
      (warning && `; ${warning}`),
    begun: "starting",
  };
}

/**
 * Shuts a VM down, and waits until it is off.
 * @param otherwise continues the sentence that the VM is not off yet: ", so it is not started again"
 */
export function stopping(
  vm: Named,
  force: VmShutdownOptions["force"],
  cluster: Cluster,
  otherwise = "",
): Change {
  const begun = force === 0 ? "asked to shut down" : "ending";
  return {
    vm,
    title: force === 0 ? `Shutting ${vm.name} down` : `Ending ${vm.name}`,
    ...requestFor("DELETE /vms/{uuid}/runstate/boot", { uuid: vm.uuid, body: { force } }),
    done: () => force === 2 ? "killed" : "stopped",
    begun,
    after: {
      // A VM without a definition no longer exists once it is off. By force it is off when this begins, and
      // stays so if its host cannot tell, as while libvirt is away.
      until: async (signal) =>
        void await waitForState(cluster, vm.uuid, [...OFF, "deleted"], signal, { orWas: force !== 0 }),
      // Without force the guest decides whether and when it shuts down.
      followUp: force === 0
        ? {
          said: begun,
          still: `${vm.name} was asked to shut down, and its guest has not done so yet${otherwise}`,
          ends: `vm stop ${vm.name} --force`,
        }
        : undefined,
    },
  };
}

const FORCED = "did not shut down, and was stopped by force";

/** Shuts a VM down, and ends its guest if that is not off in time. */
export function stoppingWithin(ms: number, vm: Named): Change {
  const body = { force: 0, force_after: Math.ceil(ms / 1_000) } as const;
  return {
    vm,
    title: `Shutting ${vm.name} down`,
    ...requestFor("DELETE /vms/{uuid}/runstate/boot", { uuid: vm.uuid, body }),
    done: (_result, warning) => warning ? FORCED : "stopped",
    begun: "asked to shut down",
  };
}

/** Carries out {@link stoppingWithin}, also on a host of openSUSE/virtx. */
export async function stopWithin(ms: number, vm: Named, options: ChangeOptions): Promise<Outcome> {
  const stopped = await carryOutUnlessPrototype(stoppingWithin(ms, vm), options);
  // The prototype ignores the field, and has no operations.
  return stopped?.operation === undefined ? await stopInSteps(ms, vm, options) : stopped;
}

/** Stops a guest before another request, for a host that has no workflows. See {@link stopping}. */
export function stopFirst(
  vm: Named,
  { force, force_after }: StopOptions,
  options: ChangeOptions,
  otherwise = "",
): Promise<Outcome> {
  return force === 0 && force_after !== undefined
    ? stopInSteps(force_after * 1_000, vm, options)
    : carryOut(stopping(vm, force, options.cluster, otherwise), { ...options, noWait: false });
}

/** What --force and --force-after ask for. */
export function stopOptionsOf(input: Input): StopOptions {
  const ms = durationOf(input.string("force-after"), "--force-after");
  return { force: forceOf(input), force_after: ms === undefined ? undefined : Math.ceil(ms / 1_000) };
}

async function stopInSteps(ms: number, vm: Named, options: ChangeOptions): Promise<Outcome> {
  const asking = stopping(vm, 0, options.cluster);
  const late = AbortSignal.timeout(ms);
  let isOff = true;
  const until = (signal: AbortSignal) =>
    Promise.resolve(asking.after?.until(AbortSignal.any([signal, late]))).catch((error) => {
      if (error !== late.reason) throw error;
      isOff = false;
    });
  const waiting = { ...options, noWait: false };
  const asked = await carryOut({ ...asking, after: { until, followUp: asking.after?.followUp } }, waiting)
    .catch((error) => {
      // A guest that is paused cannot be asked.
      if (!(error instanceof VirtxError) || error.code !== "wrong_state") throw error;
    });
  if (asked && isOff) return asked;
  try {
    return { ...await carryOut(stopping(vm, 1, options.cluster), waiting), said: FORCED };
  } catch (error) {
    if (!asked) throw error;
    await requireOvertaken(error, vm, [...OFF, "deleted"], options);
    return asked;
  }
}

/** The force of a shutdown: how many times --force was given, at most twice. */
export function forceOf(input: Input): VmShutdownOptions["force"] {
  const count = input.count("force");
  return count === 0 ? 0 : count === 1 ? 1 : 2;
}
