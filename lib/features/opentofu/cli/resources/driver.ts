// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fields, Step } from "../../../../cli/apply/kind.ts";
import type { Reply, RequestOptions } from "../../../../http/client.ts";
import type { ApiRequest } from "../../../../client/routes.ts";
import type { Values } from "../protocol/values.ts";
import type { Attribute } from "../schema/block.ts";
import type { Edit } from "../schema/inspect.ts";
import type { Session, View } from "./session.ts";
import type { Creation } from "./creations.ts";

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

/** What a kind of object needs as a resource, beyond the planner of apply. */
export interface Driver {
  /** Settings of the provider for this kind, which files do not have. */
  readonly options: readonly Attribute[];
  readonly outputs: readonly Attribute[];
  /** Fields that may hold a secret, although their names do not say so. */
  readonly sensitive: readonly string[];
  /** Attributes that cannot be changed. The planner does not see their values. */
  readonly createOnly: readonly string[];

  /** The object that a state means. Undefined if it is certain to be gone. */
  locate(state: Values, view: View): Promise<Target | undefined>;
  /** Finds an object by its name or UUID, as `tofu import` and data sources give it. */
  find(reference: string, view: View): Promise<Target | undefined>;
  /** The fields for the planner. @param prior undefined for a new object */
  fieldsFor(written: Fields, name: string, prior: Fields | undefined): Fields;
  /** @param step the planner's latest result for it, if there is one */
  readOutputs(target: Target, view: View, step?: Step): Promise<Values>;
  /** The outputs that an update may change. */
  changingOutputs(edits: readonly Edit[], hasDrift: boolean): readonly string[];
  /** For an object that is named after another. @throws VirtxError invalid: it will not have that name */
  readonly requireName?: (target: Target, name: string, session: Session) => void;

  /** Wraps the requests of a create, so that a later run can recognise the object. */
  recording(object: NewObject, send: Send, session: Session): Send;
  /** Whether an interrupted run has created the object that has this name now. */
  wasCreatedEarlier(object: NewObject, existing: Target, session: Session): Promise<boolean>;
  /** Deletes an object in place of apply's planner, which never prunes some kinds. */
  readonly remove?: (target: Target, view: View) => Promise<void>;
}
