// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Directory } from "../../client/directory.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import type { ChangeOptions } from "../changes/change.ts";
import type { Outcome } from "../changes/outcome.ts";
import type { Input } from "../core/input.ts";
import type { Difference } from "../definition/diff.ts";

/** An object as files write it, without its kind and name. */
export type Fields = Readonly<Record<string, unknown>>;

/** What all kinds share during one command. */
export interface Site {
  readonly cluster: Cluster;
  readonly directory: Directory;
  readonly input: Input;
  /** The stack that the files name. */
  readonly stack?: string | undefined;
  /** The UUIDs of new VMs by name. Until a VM is created, it has a placeholder. */
  readonly newVms: Map<string, string>;
  readonly warn: (text: string) => void;
}

/** The steps of a kind go through each phase together. `release` disables HA, and `protect` enables it. */
export const PHASES = ["release", "stop", "change", "create", "start", "protect"] as const;
export type Phase = (typeof PHASES)[number];

/** What it takes to make one object match its file. */
export interface Step {
  readonly action: "create" | "update" | "delete" | "none";
  readonly changes: readonly Difference[];
  /** Of an existing VM. */
  readonly uuid?: string | undefined;
  /** Parts that it removes, which the user has to confirm. */
  readonly removes?: readonly string[];
  /** What no other step may use too, such as a MAC address. */
  readonly takes?: readonly string[];
  /** Asks the cluster whether it would accept the step. @throws VirtxError */
  readonly check?: () => Promise<unknown>;
  readonly phases: { readonly [P in Phase]?: ((options: ChangeOptions) => Promise<Outcome>) | undefined };
}

/** A kind of object in one cluster. It reads what it needs once. */
export interface OpenKind {
  names(): Promise<readonly string[]>;
  read(name: string): Promise<Fields>;
  plan(name: string, fields: Fields): Promise<Step>;
  /** The names of those that the stack may prune. */
  members(): Promise<readonly string[]>;
  planDeletion(name: string): Promise<Step>;
}

export interface Kind {
  /** The value of `kind` in files. */
  readonly name: string;
  /** The route whose body has its fields, for the JSON Schema. */
  readonly put?: string;
  readonly open: (site: Site) => OpenKind;
}

export const READS_AT_ONCE = 8;

/** @throws VirtxError invalid if there are issues */
export function requireNone(issues: readonly FieldIssue[]): void {
  if (issues.length > 0) throw new VirtxError("invalid", "It is not valid", { issues });
}

/**
 * The stack that an object joins now, if any.
 * @throws VirtxError conflict: its own stack would undo the changes, or prune it
 */
export function stackToJoin(
  { stack, input }: Site,
  isNew: boolean,
  owner: string | undefined,
): string | undefined {
  if (stack === undefined || stack === owner) return undefined;
  if (isNew || input.flag("adopt")) return stack;
  if (owner === undefined) return undefined;
  throw new VirtxError("conflict", `it belongs to stack "${owner}"; --adopt moves it to "${stack}"`);
}

/** Compares tables field by field and lists item by item. A missing value equals an empty one. */
export function diffFields(before: unknown, after: unknown, field = ""): Difference[] {
  const isList = Array.isArray(before ?? after);
  const isComposite = [before, after].every((value) =>
    value === undefined || (value instanceof Object && Array.isArray(value) === isList)
  );
  const isItem = field.endsWith("]") && (before === undefined || after === undefined);
  if (isComposite && !isItem) {
    const [old, now] = [before, after].map((value) => new Map(Object.entries(value ?? {})));
    return Object.keys({ ...Object(before), ...Object(after) }).flatMap((key) =>
      diffFields(old?.get(key), now?.get(key), isList ? `${field}[${key}]` : field ? `${field}.${key}` : key)
    );
  }
  const text = (value: unknown): string => typeof value === "string" ? value : JSON.stringify(value) ?? "";
  const isSame = !isItem && (before || undefined) === (after || undefined);
  return isSame ? [] : [{ field, before: text(before), after: text(after) }];
}
