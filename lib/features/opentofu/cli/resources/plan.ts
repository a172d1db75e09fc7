// SPDX-License-Identifier: GPL-2.0-or-later
/** What the plans of all changes share, and the plan of a deletion. */
import { idOf, type Planned, type Site } from "../../../../cli/apply/kind.ts";
import { effectSentences, isLoss, widensRights } from "../../../../model/effect.ts";
import { VirtxError } from "../../../../model/error.ts";
import { listed } from "../../../../std/listed.ts";
import { UNKNOWN, type Values } from "../protocol/values.ts";
import type { Path } from "../schema/block.ts";
import { mapGenerated } from "../schema/paths.ts";
import type { Instance } from "./private_state.ts";
import { type Report, withoutSubject } from "./report.ts";
import type { Session, View } from "./session.ts";
import type { Target } from "./driver.ts";
import type { Plan, ResourceType } from "./resource_type.ts";
import { checkReferences } from "./steps.ts";

/** The answer to a plan. */
export interface Proposal {
  readonly state: Values | null;
  /** The configuration to apply, if anything changes. */
  readonly wanted?: Values;
  /** The object that a new one replaces. If its deletion fails, it gets this plan's private state. */
  readonly predecessor?: Instance | undefined;
  /** The edits that need a new object. The client then asks for its plan too. */
  readonly requiresReplace?: readonly Path[];
}

/** The planned state of an object that does not exist yet. */
export function asNew(type: ResourceType, config: Values): Values {
  const outputs = Object.keys(type.outputsIn(config)).map((name) => [name, UNKNOWN]);
  return {
    ...mapGenerated(type.block, config, (value) => value ?? UNKNOWN),
    ...Object.fromEntries(outputs),
    drift: [],
  };
}

/**
 * Refuses what the cluster would, such as a protected VM, before anything else is destroyed.
 * @returns the planner's step, if it has one
 */
export async function checkDeletion(
  type: ResourceType,
  state: Values,
  session: Session,
): Promise<Planned | undefined> {
  const view = await session.view();
  const target = await type.driver.locate(state, view);
  if (target === undefined || type.driver.remove) return undefined;
  const { step } = await type.plan(target, undefined, state, view);
  if (!await session.isViewer()) await step.check?.();
  return step;
}

/** @throws VirtxError not_found */
export async function requireTarget(type: ResourceType, state: Values, view: View): Promise<Target> {
  const target = await type.driver.locate(state, view);
  if (target === undefined) {
    throw new VirtxError("not_found", "It was deleted after the last refresh; plan again");
  }
  return target;
}

/**
 * Has the cluster check the step, and tells the resources that are planned later of it.
 * @param deletion of the VM that it replaces
 */
export async function check(
  { step, site, warnings, effects }: Plan,
  session: Session,
  title: string,
  report: Report,
  deletion?: Planned,
): Promise<void> {
  if (step.action !== "none") {
    const others = [...session.planned.values()];
    site.planned.set(idOf(step), step);
    session.addPlanned(step);
    await checkReferences(step, others, site, session, deletion);
    if (!await session.isViewer()) await step.check?.();
  }
  if (step.removes?.length) {
    warnings.push(`This removes ${listed(step.removes)}. Disks are detached and kept`);
  }
  warnings.push(...effectSentences(effects.items.filter(isLoss)));
  if (step.owner) warnings.push(`It is in stack "${step.owner}", so virtx apply may change or prune it`);
  if (warnings.length > 0) {
    report.warn(`About ${title}`, [...new Set(warnings)].map(withoutSubject).join("\n"));
  }
  const rights = effectSentences(effects.items.filter(widensRights));
  if (rights.length > 0) report.warn(`The change of ${title} widens rights`, rights.join("\n"));
}

export function addUnchecked(
  { kind }: ResourceType,
  name: string,
  action: "create" | "update",
  session: Session,
): void {
  session.addPlanned({ kind: kind.name, name, fields: {}, action, changes: [], phases: {}, after: [] });
  if (kind.name === "vm" && action === "create") session.plannedVms.set(name, crypto.randomUUID());
}

export function pendingIn({ planned, plannedVms }: Session): Pick<Site, "planned" | "newVms"> {
  return { planned, newVms: plannedVms };
}
