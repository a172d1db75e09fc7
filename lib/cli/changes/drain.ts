// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Directory } from "../../client/directory.ts";
import type { Named } from "../../client/resolve.ts";
import type { Drain } from "../../model/api.gen.ts";
import {
  DEFAULT_DRAIN,
  type DrainOptions,
  isOutcome,
  isSilence,
  leftOff,
  SILENT_MS,
} from "../../model/cluster/drain.ts";
import { VirtxError } from "../../model/error.ts";
import { delay } from "../../std/delay.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { isForPeople } from "../output/format.ts";
import { sanitize } from "../output/sanitize.ts";
import { countOf, parseDuration, sizeOf } from "../output/units.ts";
import { drainSummary, drainView } from "../views/drain.ts";

export const POLL_MS = 500;

/** A host whose drain is followed. */
export interface FollowedHost {
  readonly context: Context;
  readonly cluster: Cluster;
  readonly host: Named;
  readonly hostName: Directory["hostName"];
}

/** The options that the flags of a drain ask for. @throws VirtxError invalid */
export function drainOptions(input: Input): DrainOptions {
  const deadline = input.string("deadline");
  return {
    purpose: input.string("for") === "upgrade" ? "upgrade" : "repair",
    deadline: deadline === undefined
      ? DEFAULT_DRAIN.deadline
      : Math.ceil(parseDuration(deadline, "--deadline") / 1_000),
    parallel: countOf(input.string("parallel"), "--parallel") ?? DEFAULT_DRAIN.parallel,
    pertarget: countOf(input.string("per-target"), "--per-target") ?? DEFAULT_DRAIN.pertarget,
    bandwidth: sizeOf(input.string("bandwidth"), "--bandwidth") ?? 0,
    connections: countOf(input.string("connections"), "--connections"),
    postcopy: input.flag("postcopy"),
    shutdown: input.flag("shutdown"),
    force: input.flag("force"),
    ...input.flag("ignore-memory") && { ignore_memory: true },
    ...input.flag("copy-disks") && { copy_disks: true },
    reboot: input.flag("reboot"),
  };
}

/**
 * Tells on standard error what happens, until the host is drained or resumed. It waits while the host does
 * not answer. Leaving it changes nothing on the host.
 * @param isEnough ends it earlier
 */
export async function followDrain(
  { context, cluster, host, hostName }: FollowedHost,
  first: Drain,
  isEnough: (status: Drain) => boolean = () => false,
): Promise<Drain> {
  const tell = (line: string) => context.options.quiet || context.err.line(sanitize(line));
  const told = new Map(first.vms.filter(({ state }) => isOutcome(state)).map(({ vm, state }) => [vm, state]));
  let [status, phase] = [first, first.phase];
  let silentSince: number | undefined;
  try {
    for (;;) {
      for (const { vm, name, state, host: at } of status.vms) {
        if (state === "waiting" || told.get(vm) === state) continue;
        told.set(vm, state);
        tell(`${name}: ${state}${at === host.uuid ? "" : ` (${hostName(at)})`}`);
      }
      if (status.phase === "drained" || status.phase === "resumed" || isEnough(status)) return status;
      if (status.phase !== phase) tell(`${host.name} is ${phase = status.phase}`);
      await delay(POLL_MS, context.signal);
      try {
        status = await cluster.call("GET /hosts/{uuid}/drain", { uuid: host.uuid });
        silentSince = undefined;
      } catch (error) {
        if (context.signal.aborted || !isSilence(error)) throw error;
        if (silentSince === undefined) tell(`${host.name} does not answer; waiting for it`);
        if (performance.now() - (silentSince ??= performance.now()) > SILENT_MS) throw error;
      }
    }
  } catch (error) {
    context.err.line(
      sanitize(
        `${host.name} continues in the background; follow it with virtx host drain ${host.name} --status.`,
      ),
    );
    throw error;
  }
}

/** Prints what has become of each VM. Returns ok unless an administrator has to do something. */
export async function printDrain(
  { context, host, hostName }: FollowedHost,
  status: Drain,
): Promise<ExitCode> {
  const { vms, phase, problem, guests, activity } = status;
  if (vms.length > 0 || !isForPeople(context.options.format)) {
    await context.printer.list(drainView(hostName), vms);
  }
  if (!context.options.quiet) context.err.line(sanitize(drainSummary(host.name, status)));
  const isDown = leftOff(status, host.uuid).length > 0;
  const isOccupied = phase === "drained" && guests.length + (activity?.guests ?? 0) > 0;
  return problem !== "" || isDown || isOccupied ? ExitCode.refused : ExitCode.ok;
}

/** Explains the failure of an openSUSE/virtx host, which has no drains. For `catch`. */
export function unlessPrototype({ name }: Named): (error: unknown) => never {
  return (error) => {
    const isUnknown = error instanceof VirtxError && error.code !== "no_such_host" &&
      ["not_found", "unimplemented"].includes(error.kind);
    if (!isUnknown) throw error;
    throw new VirtxError(
      "unimplemented",
      `Host "${name}", or the queried host, runs openSUSE/virtx, which cannot ` +
        `drain; move its VMs with virtx vm migrate --selector host=${name}`,
      { cause: error },
    );
  };
}
