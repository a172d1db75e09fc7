// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { type Directory, directoryOf } from "../../client/directory.ts";
import type { VmDetails } from "../../client/vms.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { ChangeOptions } from "../changes/change.ts";
import type { Outcome } from "../changes/outcome.ts";
import type { Context } from "../core/command.ts";
import type { Input } from "../core/input.ts";
import type { Audience, Difference } from "../definition/diff.ts";
import { Outages } from "./outages.ts";
import type { Entry } from "./files.ts";

export { diffFields } from "../definition/diff_fields.ts";
import { remoteVmsOf } from "../../client/remote_vms.ts";
import type { RemoteVm } from "../../model/api.gen.ts";
import type { BatchedChange } from "../changes/batch_task.ts";
import type { IgnoredChoice } from "../definition/existing_vm.ts";

/** An object as files write it, without its kind and name. */
export type Fields = Readonly<Record<string, unknown>>;

/** What all kinds share during one command. */
export interface Site {
  readonly cluster: Cluster;
  readonly directory: Directory;
  readonly remoteVms: readonly RemoteVm[];
  readonly input: Input;
  /** The stack that the files name. */
  readonly stack?: string | undefined;
  /** The UUIDs of new VMs by name. Until a VM is created, it has a placeholder. */
  readonly newVms: Map<string, string>;
  /** The steps of the kinds that have been planned so far, by {@link idOf}. */
  readonly planned: Map<string, Step>;
  /** For a step that is only checked: the object of its kind that will have been deleted before it. */
  readonly replaced?: { readonly name: string; readonly vm: VmDetails | undefined };
  /** Who reads the changes of its steps. Default: programs. */
  readonly audience?: Audience;
  readonly outages: Outages;
  readonly err: Context["err"];
  /** @param ignored what the file asks for in vain, if that is what it warns of */
  readonly warn: (text: string, ignored?: IgnoredChoice) => void;
}

export async function openSite(context: Context, input: Input, warn: Site["warn"]): Promise<Site> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const outages = new Outages(directory.hostName, context.signal);
  return {
    cluster,
    directory,
    // After the VMs: one that leaves is in this list before it is gone from theirs.
    remoteVms: await remoteVmsOf(cluster),
    input,
    newVms: new Map(),
    planned: new Map(),
    outages,
    err: context.err,
    warn,
  };
}

/** `vm/web1`. */
export function idOf({ kind, name }: { readonly kind: string; readonly name: string }): string {
  return `${kind}/${name}`;
}

/** The steps of a kind go through each phase together. */
export const PHASES = [
  "release", // disables HA
  "stop",
  "vacate", // gives up the addresses that other VMs are to get
  "restore",
  "claim", // the changes and creations with new fixed addresses, before those can be assigned automatically
  "change",
  "create",
  "start",
  "protect", // enables HA
] as const;
export type Phase = (typeof PHASES)[number];
export interface Action {
  (options: ChangeOptions): Promise<Outcome>;
  /** The same as one request, so that the server can run the whole phase. */
  readonly change?: () => BatchedChange;
  /** Turns a failure into a success if the goal has been reached since the plan. @throws the error if not */
  readonly recover?: (error: unknown, options: ChangeOptions) => Promise<Outcome>;
}

/** An object that another one refers to. */
export interface Need {
  /** See {@link idOf}. */
  readonly id: string;
  /** Where the file refers to it. */
  readonly field: string;
}

/** What it takes to make one object match its file. */
export interface Step {
  readonly action: "create" | "restore" | "update" | "delete" | "none";
  readonly changes: Difference[];
  /** Of an existing VM. */
  readonly uuid?: string | undefined;
  /** The UUID of the host that has to answer for it. Empty if that is chosen later. */
  readonly host?: string | undefined;
  /** The stack that it belongs to now, or empty. Undefined for kinds that belong to none. */
  readonly owner?: string | undefined;
  /** Its fields afterwards. VMs have {@link vm} instead. */
  readonly wanted?: Fields;
  readonly vm?: VmPlan;
  readonly needs?: readonly Need[];
  /** Parts that it removes, which the user has to confirm. */
  readonly removes?: readonly string[];
  /** Filled in by its check: the losses for which the cluster would refuse it, unless the user confirms. */
  readonly losses?: readonly string[];
  /** Why it is left for a later run. */
  skipped?: string | undefined;
  /** Asks the cluster whether it would accept the step. @throws VirtxError */
  readonly check?: (() => Promise<unknown>) | undefined;
  /** Those that have not begun can still be replaced. */
  readonly phases: { [P in Phase]?: Action | undefined };
}

/** A VM before and after its step. */
export interface VmPlan {
  /** Replaced if an earlier phase changes the definition. */
  now: VmDetails | undefined;
  /** Undefined if it is pruned. */
  readonly def: Vmdef | undefined;
  /** Fields such as `nets[0]` that the cluster would refuse today, since another VM has their address. */
  readonly inherited: Set<string>;
}

/** A kind of object in one cluster. It reads what it needs once, and throws if it may not. */
export interface OpenKind {
  names(): Promise<readonly string[]>;
  read(name: string): Promise<Fields>;
  /** For objects that belong to a VM: its UUID, by their names. */
  readonly vms?: () => Promise<ReadonlyMap<string, string>>;
  plan(name: string, fields: Fields): Promise<Step>;
  /** The stacks of those that belong to one, by name. */
  owners(): Promise<ReadonlyMap<string, string>>;
  planDeletion(name: string): Promise<Step>;
}

export interface Kind {
  /** The value of `kind` in files. */
  readonly name: string;
  /** The route whose body has its fields, for the JSON Schema. */
  readonly put?: string;
  /** Set if its exports are incomplete, so that only `export --kind` writes them. */
  readonly isExportedOnRequest?: true;
  readonly open: (site: Site) => OpenKind;
  /** Gives an export the outline of a file, if the kind can be written in several. */
  readonly reshape?: (exported: Fields, written: Fields) => Fields;
  /**
   * Checks the state after the steps of all kinds, even if the files have no object of this one.
   * @param flawed the declared objects that have a mistake, and so no step
   */
  readonly checkState?: (
    steps: readonly Planned[],
    flawed: ReadonlySet<string>,
    site: Site,
    refuse: Refuse,
  ) => Promise<void>;
}

export const READS_AT_ONCE = 8;

/** @throws VirtxError invalid if there are issues */
export function requireNone(issues: readonly FieldIssue[]): void {
  if (issues.length > 0) throw new VirtxError("invalid", "It is not valid", { issues });
}

/** Whether an earlier step creates or changes an object, so that the cluster cannot judge its use yet. */
export function isAwaited({ planned }: Site, id: string): boolean {
  return ["create", "update"].includes(planned.get(id)?.action ?? "");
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

/** An object in a file. One that is pruned has no place there. */
export interface Declared {
  readonly kind: string;
  readonly name: string;
  readonly fields: Fields;
  readonly at?: Entry["at"];
}

export type Planned = Declared & Step & {
  /** The steps without which it must not run. */
  readonly after: Planned[];
};

/** Reports what is wrong with a field of an object, or with the whole if `field` is empty. */
export type Refuse = (one: Declared, field: string, message: string) => void;
