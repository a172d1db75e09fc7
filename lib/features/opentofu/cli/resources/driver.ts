// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fields, Step } from "../../../../cli/apply/kind.ts";
import type { Reply, RequestOptions } from "../../../../http/client.ts";
import type { ApiRequest } from "../../../../client/routes.ts";
import type { Values } from "../protocol/values.ts";
import type { Attribute, Path } from "../schema/block.ts";
import type { Edit } from "../schema/inspect.ts";
import type { Session, View } from "./session.ts";
import type { Creation } from "./creations.ts";
import type { Message } from "../../../../model/message.ts";
import type { IgnoredChoice } from "../../../../cli/definition/existing_vm.ts";

/** An object that exists. */
export interface Target {
  /** As the cluster has it now. */
  readonly name: string;
  /** Only VMs have one. */
  readonly uuid?: string;
}

/** Sends a change to the cluster. */
export type Send = (request: ApiRequest, options?: RequestOptions) => Promise<Reply>;

/** One object that is about to be created. */
export interface NewObject {
  readonly name: string;
  readonly fields: Fields;
  /** What an interrupted run has left. */
  readonly earlier: Creation | undefined;
  /** Replaces that record, or removes it. */
  readonly record: (creation: Creation | undefined) => void;
}

/** A change that only a new object can have. */
export interface FixedEdit {
  readonly path: Path;
  /** Continues the attribute's name: "cannot be changed". */
  readonly reason: string;
}

/** What the planner has made of the edits of a configuration. */
export interface Attempt {
  readonly edits: readonly Edit[];
  readonly step: Step;
  /** Its warnings that it did not have before the edits. */
  readonly newWarnings: () => Promise<readonly string[]>;
  /** See Plan.ignored. */
  readonly ignored: ReadonlyMap<string, IgnoredChoice>;
}

/** What a kind of object needs as a resource, beyond the planner of apply. */
export interface Driver {
  /** Settings of the provider for this kind, which files do not have. */
  readonly options: readonly Attribute[];
  readonly outputs: readonly Attribute[];
  /** Fields that may hold a secret, although their names do not say so. */
  readonly sensitive: readonly string[];
  /** Attributes that cannot be changed. The planner does not see their values. */
  readonly createOnly: readonly string[];
  /** Those that cannot be changed either, unless the planner finds that the object has the new value. */
  readonly fixed: readonly string[];
  /** The attributes that the cluster chooses if they are not set, such as `net.mac`. */
  readonly generated: readonly string[];

  /** The object that a state means. Undefined if it is certain to be gone. */
  locate(state: Values, view: View): Promise<Target | undefined>;
  /** Finds an object by its name or UUID, as `tofu import` and data sources give it. */
  find(reference: string, view: View): Promise<Target | undefined>;
  /** The fields for the planner. @param prior undefined for a new object */
  fieldsFor(written: Fields, name: string, prior: Fields | undefined): Fields;
  /**
   * @param step the planner's latest result for it, if there is one
   * @param state the last one
   */
  readOutputs(target: Target, view: View, step?: Step, state?: Values): Promise<Values>;
  /** The generated attributes after a step, each at its path. Some may be unknown. */
  generatedValues(fields: Fields, step: Step, view: View): Promise<Values>;
  /** Whether an edit may change what is generated in a top-level attribute or block. */
  regenerates(name: string, edit: Edit): boolean;
  /** The outputs that an update may change. */
  changingOutputs(edits: readonly Edit[], prior: Values, planned: Values): readonly string[];
  fixedEdits(attempt: Attempt): Promise<readonly FixedEdit[]>;
  /** Gives an export the outline of a configuration. */
  readonly reshape?: (exported: Fields, written: Fields, target: Target, view: View) => Fields;
  /** For an object that is named after another: why it will not have that name. */
  readonly whyNotNamed?: (target: Target, name: string, session: Session) => string | undefined;
  /** For an object that belongs to a VM: whether the configuration now means that VM's successor. */
  readonly hasLostItsVm?: (state: Values, name: string, session: Session) => Promise<boolean>;
  /** Whether it is the predecessor that has the place, by a refusal. The cluster checks that last. */
  readonly isInTheWay?: (predecessor: string, refusal: Message) => boolean;
  /** Whether the cluster can only check a successor under a name that is free. */
  readonly needsFreeName?: (wanted: Values, prior: Values) => boolean;

  /** Wraps the requests of a create, so that a later run can recognise the object. */
  recording(object: NewObject, send: Send, session: Session): Send;
  /** Whether an interrupted run has created the object that has this name now. */
  wasCreatedEarlier(object: NewObject, existing: Target, session: Session): Promise<boolean>;
  /** Deletes an object in place of apply's planner, which never prunes some kinds. */
  readonly remove?: (target: Target, view: View) => Promise<void>;
}
