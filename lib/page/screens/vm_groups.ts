// SPDX-License-Identifier: GPL-2.0-or-later
/** Groups the list of VMs. This runs four times a second for up to 10,000 VMs. */
import { stackOf } from "../../model/stack.ts";
import type { VmRow } from "../live/messages.ts";

/** Begins a grouping by the values of one tag. So a VM is in one group, however many tags it has. */
export const BY_TAG = "tag:";

export interface VmGroup {
  /** Unique among the lines of the list, and valid in an element's ID. */
  readonly id: string;
  readonly title: string;
  readonly vms: readonly VmRow[];
  readonly isOpen: boolean;
}

export type ListLine = VmRow | VmGroup;

export function isGroup(line: ListLine): line is VmGroup {
  return "vms" in line;
}

export function idOf(line: ListLine | undefined): string | undefined {
  return line && (isGroup(line) ? line.id : line.uuid);
}

export interface Naming {
  readonly hostName: (uuid: string) => string;
  readonly compare: (a: string, b: string) => number;
}

/** Null for the VMs that lack the tag or the stack. */
type GroupKey = string | null;

/** One way to group, with the groups that the user has collapsed. */
export class Grouping {
  /** The state of the groups that were not toggled one by one, including future ones. */
  areOpen = true;
  readonly #toggled = new Set<string>();
  /** A row is replaced when its VM changes. */
  readonly #keys = new WeakMap<VmRow, GroupKey>();
  /** Sorting is slow, so it is only repeated when a group comes or goes. */
  #order: readonly { readonly key: GroupKey; readonly id: string }[] = [];

  private constructor(
    private readonly keyOf: (vm: VmRow) => string | undefined,
    private readonly titleOf: (key: GroupKey) => string,
    private readonly compare: Naming["compare"],
  ) {}

  /** @param by "host", "stack" or "tag:NAME". Anything else is no grouping */
  static of(by: string, { hostName, compare }: Naming): Grouping | undefined {
    if (by === "host") return new Grouping(({ host }) => host, (key) => hostName(key ?? ""), compare);
    if (by === "stack") {
      return new Grouping(({ name, customs }) => stackOf(name, customs), (key) => key ?? "No stack", compare);
    }
    if (!by.startsWith(BY_TAG)) return undefined;
    const tag = by.slice(BY_TAG.length);
    return new Grouping(
      ({ customs }) => customs.find(({ name }) => name === tag)?.value,
      (key) => key === null ? `Without ${tag}` : `${tag}=${key}`,
      compare,
    );
  }

  toggle({ id }: VmGroup): void {
    if (!this.#toggled.delete(id)) this.#toggled.add(id);
  }

  toggleAll(): void {
    this.areOpen = !this.areOpen;
    this.#toggled.clear();
  }

  /** Each group, followed by its VMs in their given order if it is open. */
  linesOf(all: readonly VmRow[]): readonly ListLine[] {
    const members = Map.groupBy(all, (vm) => this.#cachedKey(vm));
    if (members.size !== this.#order.length || !this.#order.every(({ key }) => members.has(key))) {
      this.#order = [...members.keys()]
        .sort((a, b) =>
          Number(a === null) - Number(b === null) || this.compare(this.titleOf(a), this.titleOf(b))
        )
        .map((key) => ({ key, id: `group-${encodeURIComponent(JSON.stringify(key))}` }));
    }
    const lines: ListLine[] = [];
    for (const { key, id } of this.#order) {
      const vms = members.get(key) ?? [];
      const isOpen = this.areOpen !== this.#toggled.has(id);
      lines.push({ id, title: this.titleOf(key), vms, isOpen });
      if (isOpen) vms.forEach((vm) => lines.push(vm));
    }
    return lines;
  }

  #cachedKey(vm: VmRow): GroupKey {
    let key = this.#keys.get(vm);
    if (key === undefined) this.#keys.set(vm, key = this.keyOf(vm) ?? null);
    return key;
  }
}
