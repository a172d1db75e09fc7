// SPDX-License-Identifier: GPL-2.0-or-later
import { doEach } from "../changes/bulk.ts";
import type { ChangeOptions } from "../changes/change.ts";
import { doInOrder } from "../changes/in_order.ts";
import type { Outcome } from "../changes/outcome.ts";
import { Detached } from "../changes/task.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import { shortFailure } from "../core/failure.ts";
import { Printer } from "../output/printer.ts";
import { sanitize } from "../output/sanitize.ts";
import { idOf, PHASES, type Planned, type Site } from "./kind.ts";
import type { StackLock } from "./lock.ts";
import { LOG_MS } from "./meter.ts";

/** How far a step has come. */
export type Progress = Pick<Outcome, "state" | "said" | "error">;

/** Carries out a plan. If a step fails, its group is finished, and later groups do not begin. */
export async function execute(
  groups: readonly (readonly Planned[])[],
  outer: Context,
  { cluster, input, newVms }: Site,
  progress: Map<Planned, Progress>,
  lock: StackLock,
): Promise<ExitCode> {
  // Programs get one entry for each step, so those for each phase are discarded.
  const printer = new Printer(outer.out, outer.options.format, false);
  const context = { ...outer, printer, signal: AbortSignal.any([outer.signal, lock.lost]) };
  const total = groups.flat().filter(({ action, skipped }) => action !== "none" && !skipped).length;
  const hasFailed = (step: Planned): boolean => progress.get(step)?.error !== undefined;
  let toldAt = performance.now();
  let finished = 0;
  for (const group of groups) {
    for (const phase of PHASES) {
      const vms = group.filter((step) => step.phases[phase] && !step.skipped && !hasFailed(step))
        .map((step) => ({
          step,
          name: idOf(step),
          uuid: step.uuid ?? newVms.get(step.name) ?? "",
        }));
      if (vms.length === 0) continue;
      type Target = (typeof vms)[number];
      const act = async (vm: Target, options: ChangeOptions): Promise<Outcome> => {
        await lock.confirm();
        return await vm.step.phases[phase]?.(options) ??
          { vm, said: "", operation: undefined, state: "completed" };
      };
      const around = async (
        vm: Target,
        work: () => Promise<Outcome>,
        options: ChangeOptions,
      ): Promise<Outcome> => {
        const { step } = vm, before = progress.get(step)?.said ?? "";
        try {
          const { said, operation } = await work().catch((error) =>
            step.phases[phase]?.recover?.(error, options) ?? Promise.reject(error)
          );
          const state = PHASES.findLast((one) => step.phases[one]) === phase ? "completed" : "cancelled";
          progress.set(step, { state, said: before ? `${before}; ${said}` : said });
          if (state === "completed") finished++;
          if (performance.now() - toldAt > LOG_MS && !context.options.quiet) {
            toldAt = performance.now();
            const step = vms.length > 1 ? `; ${phase}: ${vms.indexOf(vm) + 1} of ${vms.length}` : "";
            options.tracker.printError(`Applying: ${finished} of ${total} finished${step}`);
          }
          return { vm, said, operation, state: "completed" };
        } catch (error) {
          progress.set(step, {
            said: before,
            ...error instanceof Detached ? { state: "unknown" } : { state: "failed", error },
          });
          throw error;
        }
      };
      // Each new VM is placed with those before it in view.
      const bulk = {
        context,
        input,
        cluster,
        vms,
        around,
        changeOf: ({ step }: Target) => step.phases[phase]?.change?.(),
        ...["create", "claim"].includes(phase) && { parallel: 1 },
      };
      const isOrdered = phase === "start" || phase === "stop";
      if (isOrdered) await lock.confirm();
      const done = isOrdered ? doInOrder(bulk, phase, act) : doEach(bulk, act);
      const code = await done.catch((error) => {
        // doEach throws the failure of a single step.
        const failed = vms.find(({ step }) => progress.get(step)?.error === error);
        if (!failed || context.signal.aborted) throw error;
        context.err.line(`${sanitize(failed.name)}: ${shortFailure(error)}`);
        return ExitCode.refused;
      });
      lock.lost.throwIfAborted();
      if (code !== ExitCode.ok && code !== ExitCode.refused) return code;
    }
    if (group.some(hasFailed)) return ExitCode.refused;
  }
  return ExitCode.ok;
}
