// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The indirect effects of a change: what VMs gain or lose outside their definitions, and the rights that
 * somebody gains. They are plain data, so that a privacy filter can judge them, and each client puts them
 * into words with {@link effectSentences}.
 */
import { looseFields } from "../std/fields.ts";
import { listed } from "../std/listed.ts";
import { associationsText } from "./association.ts";
import { rightsSentence } from "./rights_text.ts";

export interface AffectedVm {
  readonly name: string;
  /** Missing for a VM that the change creates: a dry run cannot know it. */
  readonly uuid?: string | undefined;
}

export interface Effect {
  /**
   * - `gains`, `loses`: the object `name` of this `kind` begins or ceases to apply.
   * - `lacks`: no object of this kind is left.
   * - `keeps`: the VM stays on the network `name`, which its new `team` may not use.
   * - `shares`: its new `team` gets its existing backups or snapshots.
   * - `widens`: the `holder` gains a right of this `kind`. An empty `name` means all, or no limit.
   * - `unknown`: the effects could not be determined.
   */
  readonly change: string;
  readonly kind: string;
  /** Empty if the kind has no names, or the user may not know this one. */
  readonly name: string;
  readonly team?: string | undefined;
  /** `team:NAME`, `token:NAME`, `user:NAME`, `group:NAME` or `remote:NAME`. */
  readonly holder?: string | undefined;
  /** Set if the VMs lose it because they are deleted. */
  readonly deleted?: boolean | undefined;
  /** The first of the VMs, by name. */
  readonly vms: readonly AffectedVm[];
  readonly vmcount: number;
}

/** How many VMs an effect names. */
const NAMED_MAX = 10;
/** How many of them a sentence names. */
const SPOKEN_MAX = 3;

/** The kinds whose absence leaves a VM unprotected, with the words for that. */
const PROTECTIONS: ReadonlyMap<string, string> = new Map([
  ["backup-job", "a backup job"],
  ["snapshot-job", "a snapshot job"],
  ["firewall-group", "a firewall group"],
]);

export const UNKNOWN_EFFECT: Effect = { change: "unknown", kind: "", name: "", vms: [], vmcount: 0 };

/** An object that applies to a VM. A remote of a later version may have other kinds. */
export type Named = { readonly kind: string; readonly name: string };

/** The effects on one VM, from what applies to it before and after a change. All effects come from here. */
export function effectsBetween(vm: AffectedVm, before: readonly Named[], after: readonly Named[]): Effect[] {
  const onlyIn = (some: readonly Named[], others: readonly Named[]): readonly Named[] =>
    some.filter(({ kind, name }) => !others.some((other) => other.kind === kind && other.name === name));
  const lost = onlyIn(before, after);
  const lacking = [...PROTECTIONS.keys()].filter((kind) =>
    lost.some((item) => item.kind === kind) && !after.some((item) => item.kind === kind)
  );
  return [
    ...lost.map((item) => effectOn(vm, "loses", item)),
    ...onlyIn(after, before).map((item) => effectOn(vm, "gains", item)),
    ...lacking.map((kind) => effectOn(vm, "lacks", { kind, name: "" })),
  ];
}

export function effectOn(vm: AffectedVm, change: string, { kind, name }: Named): Effect {
  return { change, kind, name, vms: [vm], vmcount: 1 };
}

export function widening(holder: string, kind: string, name: string): Effect {
  return { change: "widens", kind, name, holder, vms: [], vmcount: 0 };
}

/** Whether an effect lets somebody do more than before. A VM that is created takes nothing from anybody. */
export function widensRights({ change, kind, vms }: Effect): boolean {
  return change === "widens" || change === "gains" && kind === "team" && vms.some(({ uuid }) => uuid);
}

/** Whether an effect leaves VMs without a protection, or may do so. */
export function isLoss({ change }: Effect): boolean {
  return change === "lacks" || change === "unknown";
}

/** A kind of protection in words: "a backup job". */
export function protectionText(kind: string): string {
  return PROTECTIONS.get(kind) ?? kind;
}

/** Collects effects. Those that only differ in their VMs become one, and a repetition counts once. */
export class EffectList {
  readonly #entries = new Map<string, { effect: Effect; vms: Map<string, AffectedVm>; unnamed: number }>();

  add(effects: Iterable<Effect>): this {
    for (const effect of effects) {
      const { change, kind, name, team, holder, deleted, vms, vmcount } = effect;
      const key = [change, kind, name, team, holder, deleted].join("\n");
      const entry = this.#entries.get(key) ?? { effect, vms: new Map(), unnamed: 0 };
      for (const vm of vms) entry.vms.set(vm.uuid ?? vm.name, vm);
      entry.unnamed = Math.max(entry.unnamed, vmcount - vms.length);
      this.#entries.set(key, entry);
    }
    return this;
  }

  get items(): readonly Effect[] {
    return Array.from(this.#entries.values(), ({ effect, vms, unnamed }) => ({
      ...effect,
      vms: [...vms.values()].sort((a, b) => a.name < b.name ? -1 : 1).slice(0, NAMED_MAX),
      vmcount: vms.size + unnamed,
    }));
  }
}

/**
 * The effects as a user with a private scope may see them. The name of a job, group or remote may be another
 * team's, also if the user's VM has just lost it, so only the VM's own placement rules keep theirs.
 */
export function privateEffects(effects: readonly Effect[]): readonly Effect[] {
  const shown = effects.filter(({ kind, team, holder }) => kind !== "team" && (team ?? holder) === undefined)
    .map((effect) =>
      effect.change === "gains" && effect.kind === "placement-rule" ? effect : { ...effect, name: "" }
    );
  return new EffectList().add(shown).items;
}

/** Reads effects from the JSON of a host of any version. */
export function parseEffects(json: unknown): readonly Effect[] {
  return looseFields({ json }).list("json").map((fields): Effect => {
    const team = fields.text("team");
    const holder = fields.text("holder");
    const vms = fields.list("vms").map((vm) => {
      const uuid = vm.text("uuid");
      return { name: vm.text("name") ?? "", ...uuid !== undefined && { uuid } };
    });
    return {
      change: fields.text("change") ?? "unknown",
      kind: fields.text("kind") ?? "",
      name: fields.text("name") ?? "",
      ...team !== undefined && { team },
      ...holder !== undefined && { holder },
      ...fields.raw("deleted") === true && { deleted: true },
      vms,
      vmcount: fields.number("vmcount") ?? vms.length,
    };
  });
}

/** The effects in sentences without a full stop. A deletion is left out, since its warning says the same. */
export function effectSentences(effects: readonly Effect[]): readonly string[] {
  const spoken = effects.filter(({ deleted }) => !deleted);
  const groups = Map.groupBy(
    spoken,
    ({ change, kind, team, holder, vms, vmcount }) =>
      JSON.stringify([change, holder === undefined ? kind === "team" : [holder, kind], team, vms, vmcount]),
  );
  return [...groups.values()].flatMap((group) => group[0] ? sentenceOf(group[0], group) : []);
}

/** @param group effects with the same change and the same VMs as `first` */
function sentenceOf(first: Effect, group: readonly Effect[]): string {
  const { change, kind, team, holder = "", vmcount } = first;
  if (change === "widens") return rightsSentence(holder, kind, group.map(({ name }) => name));
  const vms = vmsText(first);
  const verb = (one: string, many: string): string => vmcount === 1 ? one : many;
  const names = listed(group.map(({ name }) => `"${name}"`));
  if (kind === "team") {
    const teams = group.length === 1 ? `team ${names} ${change}` : `teams ${names} ${change.slice(0, -1)}`;
    return `${teams} access to ${vms}`;
  }
  switch (change) {
    case "gains":
    case "loses":
      return `${vms} ${verb(change, change.slice(0, -1))} ${objectsText(group)}`;
    case "lacks": {
      const kinds = group.map(({ kind }) => protectionText(kind));
      return `${vms} ${verb("is", "are")} left without ${kinds.join(" or ")}`;
    }
    case "keeps": {
      const networks = `${group.length === 1 ? "network" : "networks"} ${names}`;
      return `${vms} ${verb("stays", "stay")} on ${networks}, which team "${team}" may not use`;
    }
    case "shares":
      return `team "${team}" also gets the existing ${
        group.map(({ kind }) => `${kind}s`).join(" and ")
      } of ${vms}`;
    default:
      return "there may be further effects on jobs, firewall groups or teams, which are not known";
  }
}

function objectsText(group: readonly Effect[]): string {
  const nameless = group.filter(({ kind, name }) => name === "" && kind !== "ha");
  const named = group.filter((effect) => !nameless.includes(effect));
  const phrases = nameless.map(({ kind }) => `a ${kind.replaceAll("-", " ")}`);
  return [...named.length > 0 ? [associationsText(named)] : [], ...phrases].join(" and ");
}

/** "VMs db, web", or only their number and the first names. */
export function vmsText({ vms, vmcount }: Effect): string {
  const names = vms.slice(0, SPOKEN_MAX).map(({ name }) => name);
  if (vmcount === 1) return names.length === 1 ? `VM ${names[0]}` : "1 VM";
  if (names.length === vmcount) return `VMs ${listed(names)}`;
  return names.length === 0 ? `${vmcount} VMs` : `${vmcount} VMs (${names.join(", ")}, …)`;
}
