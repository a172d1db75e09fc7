// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fields, Kind, Planned, Site, Step } from "../../../../cli/apply/kind.ts";
import { Cluster } from "../../../../client/cluster.ts";
import { effectsIn } from "../../../../http/effects.ts";
import { EffectList } from "../../../../model/effect.ts";
import { VirtxError } from "../../../../model/error.ts";
import type { Values } from "../protocol/values.ts";
import { type Attribute, type Block, marking, output } from "../schema/block.ts";
import { blockOfKind } from "../schema/derive.ts";
import { toFields } from "../schema/fields.ts";
import { applyFlags, type View } from "./session.ts";
import type { Driver, Target } from "./driver.ts";
import { namedObjectDriver } from "./named_objects.ts";
import { VM_DRIVER } from "./vms.ts";
import type { IgnoredChoice } from "../../../../cli/definition/existing_vm.ts";

const NAME: Attribute = {
  name: "name",
  type: "string",
  role: "required",
  description: "Its name in the cluster",
};
const ALLOW_REPLACEMENT: Attribute = {
  name: "allow_replacement",
  type: "bool",
  description: "Replace the object if a change cannot be made in place. Otherwise the plan refuses it",
};
const OUTPUTS: readonly Attribute[] = [
  output("id", "string", "The UUID of a VM, or the name of another object"),
  output("drift", ["list", "string"], "What was changed in the cluster. Null if its host does not answer"),
];

/** A step, with what its planner has used and said. */
export interface Plan {
  readonly step: Planned;
  readonly site: Site;
  readonly warnings: string[];
  /** For those warnings that say so, what the planner leaves different from the configuration. */
  readonly ignored: ReadonlyMap<string, IgnoredChoice>;
  /** Those of its dry runs so far. */
  readonly effects: EffectList;
}

/** A kind of `virtx apply` as a type of resource. */
export class ResourceType {
  /** `virtx_backup_job`. */
  readonly name: string;
  readonly driver: Driver;
  /** The attributes and blocks that files have too. */
  readonly fieldsBlock: Block;
  /** The same with the name. */
  readonly objectBlock: Block;
  readonly block: Block;

  constructor(readonly kind: Kind) {
    this.name = `virtx_${kind.name.replaceAll("-", "_")}`;
    this.driver = kind.name === "vm" ? VM_DRIVER : namedObjectDriver(kind);
    const { options, outputs, sensitive, generated } = this.driver;
    const derived = marking(marking(blockOfKind(kind.name), sensitive, { isSensitive: true }), generated, {
      role: "generated",
    });
    const attributes = derived.attributes;
    this.fieldsBlock = derived;
    this.objectBlock = { ...derived, attributes: [NAME, ...attributes] };
    this.block = {
      description: `An object of the kind ${kind.name}, as in virtx apply`,
      attributes: [NAME, ...attributes, ...options, ALLOW_REPLACEMENT, ...OUTPUTS, ...outputs],
      blocks: derived.blocks,
    };
  }

  /** `vm "web1"`. */
  titleOf({ name }: Values): string {
    return typeof name === "string" ? `${this.kind.name} "${name}"` : `a ${this.kind.name}`;
  }

  outputsIn(state: Values): Values {
    return Object.fromEntries(
      [...OUTPUTS, ...this.driver.outputs].map(({ name }) => [name, state[name] ?? null]),
    );
  }

  /** @param prior null for a new object */
  fieldsOf(values: Values, prior: Values | null): Fields {
    const before = prior ? toFields(this.fieldsBlock, prior) : undefined;
    return this.driver.fieldsFor(toFields(this.fieldsBlock, values), String(values.name), before);
  }

  /** Compares an object with a configuration. The planner is shared, and its warnings are dropped. */
  async compare(target: Target, config: Values, view: View): Promise<Step> {
    const written = toFields(this.fieldsBlock, config);
    const fields = this.driver.fieldsFor(written, String(config.name), written);
    return await view.open(this.kind, target.uuid).plan(target.name, fields);
  }

  /**
   * Plans a change with a planner of its own.
   * @param fields undefined to delete the object
   * @param values the resource's, for the provider's options
   * @param pending what other resources have planned
   * @throws VirtxError why it cannot be done
   */
  async plan(
    { name, uuid }: Target,
    fields: Fields | undefined,
    values: Values,
    view: View,
    pending: Partial<Site> = { planned: new Map(), newVms: new Map() },
  ): Promise<Plan> {
    const warnings: string[] = [];
    const input = applyFlags(typeof values.force_after === "string" ? values.force_after : undefined);
    const effects = new EffectList();
    const { cluster: shared } = view.site;
    const cluster = Object.assign(new Cluster(shared.server), {
      async dryRun(...request: Parameters<Cluster["dryRun"]>) {
        const reply = await shared.dryRun(...request);
        effects.add(effectsIn(reply.headers));
        return reply;
      },
    });
    const ignored = new Map<string, IgnoredChoice>();
    const warn = (text: string, choice?: IgnoredChoice): void => {
      warnings.push(text);
      if (choice) ignored.set(text, choice);
    };
    const own = { ...pending, cluster, input, warn };
    const planner = view.open(this.kind, uuid, own);
    const step = await (fields ? planner.plan(name, fields) : planner.planDeletion(name));
    if (step.skipped !== undefined) throw new VirtxError("host_unavailable", step.skipped);
    return {
      step: { kind: this.kind.name, name, fields: fields ?? {}, ...step, after: [] },
      site: { ...view.site, ...own },
      warnings,
      ignored,
      effects,
    };
  }
}

/** The error for a create whose name is in use. @param isManaged the object is in the state */
export function nameTaken({ name, uuid }: Target, isManaged: boolean = false): VirtxError {
  const message = isManaged
    ? "is taken by another object in this state"
    : `is taken. Import the existing object by the ID "${uuid ?? name}", or use its data source. ` +
      "A renamed resource needs a moved block, and create_before_destroy needs a new name";
  return new VirtxError("conflict", message, { issues: [{ field: "name", message }] });
}
