// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans the change of an existing object: in place, or by a replacement if the resource allows that. */
import { orFailure, orRefusal, VirtxError } from "../../../../model/error.ts";
import { isSameData } from "../../../../std/json.ts";
import { isKnown, UNKNOWN, type Values } from "../protocol/values.ts";
import { type Path, pathOfField } from "../schema/block.ts";
import { type Edit, editsBetween } from "../schema/inspect.ts";
import { mapGenerated, valueAt, withKnown } from "../schema/paths.ts";
import type { FixedEdit, Target } from "./driver.ts";
import { addUnchecked, asNew, check, pendingIn, type Proposal, requireTarget } from "./plan.ts";
import type { Instance } from "./private_state.ts";
import { generatedValues } from "./read.ts";
import type { Report } from "./report.ts";
import type { Plan, ResourceType } from "./resource_type.ts";
import { keyOf } from "./run.ts";
import type { Session, View } from "./session.ts";
import { hasCode } from "../../../../model/message_codes.ts";
import { messageAt } from "../../../../model/message.ts";

/** The attributes in which forwards and jobs name VMs. The cluster records their UUIDs. */
const VM_REFERENCES = ["vm", "only", "exclude"] as const;
const HOW_TO_REPLACE = "set allow_replacement = true, or run tofu taint";

export class UpdatePlanner {
  /** The configuration, without the generated values that `ignore_changes` has copied into it. */
  readonly #wanted: Values;
  /** How that differs from the object. */
  readonly #edits: readonly Edit[];
  /** Whether there is drift that the resource does not ignore, even if no attribute shows it. */
  readonly #hasDrift: boolean;

  /** @param config with the prior values of the attributes in `ignore_changes` */
  constructor(
    private readonly type: ResourceType,
    private readonly prior: Instance,
    private readonly config: Values,
    private readonly session: Session,
    private readonly report: Report,
  ) {
    const { state, actual } = prior;
    const written = session.run.configurations.get(keyOf(type, config.name)) ?? null;
    const isIgnoring = (): boolean => !written || editsBetween(type.block, written, config).length > 0;
    this.#wanted = mapGenerated(type.block, config, (value, path) => {
      const isCopied = value === valueAt(state, path) && value !== valueAt(written, path);
      return isCopied ? valueAt(actual, path) : value;
    });
    this.#edits = editsBetween(type.block, actual, this.#wanted).filter(({ path, attribute, after }) => {
      if (attribute?.role !== "generated") return true;
      // To write down what was generated changes nothing. Terraform unsets these for ignore_changes = all.
      return after === null ? !isIgnoring() : after !== valueAt(state, path);
    });
    this.#hasDrift = Array.isArray(state.drift) && state.drift.length > 0 && !isIgnoring();
  }

  async plan(): Promise<Proposal> {
    const { type, prior, config, session, report } = this;
    const wanted = this.#wanted;
    const title = type.titleOf(config);
    const hasLostItsVm = await type.driver.hasLostItsVm?.(prior.state, String(config.name), session);
    if (hasLostItsVm && config.allow_replacement === true) return this.#replacement([]);
    if (hasLostItsVm) report.warn(`The ${title} stays with the old VM`, `For the new VM, ${HOW_TO_REPLACE}.`);
    if (this.#edits.length === 0 && !this.#hasDrift && !this.#namesNewVm) return { state: prior.state };

    const view = await session.view();
    const target = await requireTarget(type, prior.state, view);
    const fields = type.fieldsOf(withKnown(type.block, wanted, prior.actual), prior.actual);
    const plan = await orFailure(type.plan(target, fields, config, view, pendingIn(session)));
    const fixed = await this.#fixedEdits(target, plan, view);
    if (fixed.length > 0) {
      if (config.allow_replacement === true) return this.#replacement(fixed.map(({ path }) => path));
      for (const { path, reason } of fixed) {
        report.refuse(path, `${reason}. To replace the ${type.kind.name}, ${HOW_TO_REPLACE}`);
      }
      return { state: config };
    }
    // The client plans again when it knows the values.
    if (!isKnown(config)) return this.#unchecked();
    const isRespelled = !this.#hasDrift && !this.#namesNewVm && this.#edits.every(isRespelling);
    if (plan instanceof VirtxError) {
      if (plan.code !== "host_unavailable" || this.#edits.some((edit) => this.#mayBeFixed(edit))) throw plan;
      report.warn(
        `Cannot check the update of ${title}`,
        `${plan.message}. Only this update needs that host.`,
      );
      return this.#unchecked();
    }
    const wasCompared = session.refreshed.has(target.uuid ?? keyOf(type, target.name)) &&
      prior.state.drift !== null;
    if (plan.step.action === "none" && wasCompared && isRespelled) return { state: prior.state };
    await check(plan, session, title, report);
    // Jobs and forwards may already refer to the VM by its new name.
    if (target.uuid && config.name !== target.name) session.plannedVms.set(String(config.name), target.uuid);
    return this.#inPlace(await generatedValues(type, wanted, plan.step, view));
  }

  get #namesNewVm(): boolean {
    const { createdVms } = this.session.run;
    return VM_REFERENCES.flatMap((name) => this.config[name] ?? []).some((vm) => createdVms.has(String(vm)));
  }

  #mayBeFixed({ path, after }: Edit): boolean {
    return after !== null && this.type.driver.fixed.includes(String(path.at(-1)));
  }

  /** Only an edit of the configuration replaces an object. Drift never does. */
  async #fixedEdits(target: Target, plan: Plan | VirtxError, view: View): Promise<readonly FixedEdit[]> {
    const { type, prior, config, session } = this;
    const { driver } = type;
    const edits = editsBetween(type.block, prior.applied, this.#wanted);
    const evident = edits.filter((edit) => {
      const { path, before, after = null } = edit;
      if (before === null || after === null) return false;
      const isCreateOnly = driver.createOnly.includes(path.join("."));
      if (isKnown(after)) return isCreateOnly;
      // The action cannot change during the apply. A new path or pool may only be that of a CD or a move.
      const decides = this.#mayBeFixed(edit) && !["host", "pool", "path"].includes(String(path.at(-1)));
      return config.allow_replacement === true && (isCreateOnly || decides);
    });
    if (evident.length > 0) return evident.map(({ path }) => ({ path, reason: "cannot be changed" }));
    const misnamed = typeof config.name === "string" && config.name !== prior.applied.name &&
      driver.whyNotNamed?.(target, config.name, session);
    if (misnamed) return [{ path: ["name"], reason: misnamed }];
    if (plan instanceof VirtxError) {
      return plan.issues.filter((issue) => hasCode(messageAt(issue, "message"), "create_only"))
        .map(({ field, message }) => ({ path: pathOfField(type.block, field), reason: message }))
        .filter(({ path }) => edits.some((edit) => edit.path[0] === path[0]));
    }
    const newWarnings = async (): Promise<readonly string[]> => {
      let { warnings } = plan;
      for (const earlier of new Set([prior.applied, prior.actual])) {
        if (warnings.length === 0) break;
        const before = await orRefusal(type.plan(target, type.fieldsOf(earlier, earlier), earlier, view));
        if (before instanceof VirtxError) continue;
        warnings = warnings.filter((warning) => !before.warnings.includes(warning));
      }
      return warnings;
    };
    return edits.length === 0
      ? []
      : await driver.fixedEdits({ edits, step: plan.step, newWarnings, ignored: plan.ignored });
  }

  #replacement(paths: readonly Path[]): Proposal {
    const state = asNew(this.type, this.config);
    // The client disregards a path whose value stays.
    const changed = paths.filter((path) =>
      !isSameData(valueAt(state, path), valueAt(this.prior.state, path))
    );
    return { state, requiresReplace: changed.length > 0 ? changed : [["id"]] };
  }

  #unchecked(): Proposal {
    addUnchecked(this.type, String(this.prior.state.name), "update", this.session);
    return this.#inPlace(null);
  }

  /** @param generated null if they are not known */
  #inPlace(generated: Values | null): Proposal {
    const { type, prior: { state } } = this;
    const planned = mapGenerated(type.block, this.config, (value, path) => {
      if (value !== null) return value;
      const mayChange = this.#edits.some((edit) => type.driver.regenerates(String(path[0]), edit));
      if (!mayChange) return valueAt(state, path);
      return generated ? valueAt(generated, path) : UNKNOWN;
    });
    const changing = type.driver.changingOutputs(this.#edits, state, planned);
    // Following a new VM may be the only change. And the plan during the apply may find none at all.
    const isOpen = VM_REFERENCES.some((name) => this.config[name]) || !isKnown(this.config);
    return {
      wanted: this.#wanted,
      state: {
        ...planned,
        ...type.outputsIn(state),
        ...Object.fromEntries(changing.map((name) => [name, UNKNOWN])),
        drift: isOpen ? UNKNOWN : [],
      },
    };
  }
}

/** Such as 1024MiB for 1GiB, provided that the planner finds nothing to do. */
function isRespelling({ attribute, before, after }: Edit): boolean {
  if (attribute?.role === "generated" && after === null) return true;
  return Boolean(attribute?.acceptsNumber) && before !== null && after !== null;
}
