// SPDX-License-Identifier: GPL-2.0-or-later
/** A setting of a VM in a form, and the flags of `vm update` that change it. */
import { Input } from "../../cli/core/input.ts";
import type { DefinitionFlags } from "../../cli/definition/flags.ts";
import { listFlag, plainCloudInit, plainFlags } from "../../cli/changes/plain_flags.ts";
import type { Vmdef } from "../../model/vm.ts";
import { flags } from "../parts/flags.ts";

/** Flags by their names, each with its values. A switch has none. --ssh-key has keys instead of files. */
export type FlagValues = ReadonlyMap<string, readonly string[]>;

export type Control =
  | "switch"
  | "size"
  | "rate"
  | "duration"
  | "list"
  | "lines"
  | "bootOrder"
  | "topology"
  | "cpuModel"
  | "machine"
  | "group"
  | "pool"
  | "password"
  | "secret";

export interface Setting {
  /** Unique in its form. */
  readonly key: string;
  readonly label: string;
  /** What the VM has now. A switch is yes or no. */
  readonly value: string;
  readonly flags: (value: string) => readonly (readonly [flag: string, ...values: string[]])[];
  /** The settings of a device share one --disk or --net, which begins with this. */
  readonly device?: string;
  /** By default a text input, or a menu if there are options. */
  readonly control?: Control;
  readonly options?: readonly (readonly [value: string, text: string])[];
  readonly suggestions?: readonly string[];
  readonly placeholder?: string;
  readonly hint?: string;
}

export type Look = Pick<Setting, "control" | "options" | "suggestions" | "placeholder" | "hint">;

export interface SettingGroup {
  readonly title: string;
  readonly settings: readonly Setting[];
  /** Folded until the user opens it. */
  readonly isAdvanced?: boolean;
}

/** The entries of a list that commas or spaces separate. */
export function entriesOf(text: string): readonly string[] {
  return text.split(/[\s,]+/).filter(Boolean);
}

/** A setting with a flag of its own, which `none` clears. */
export function flagSetting(
  flag: string,
  label: string,
  value: string | number = "",
  look: Look = {},
): Setting {
  const word = (text: string): string => look.control === "list" ? entriesOf(text).join() : text.trim();
  return { key: flag, label, value: `${value}`, flags: (text) => [[flag, word(text) || "none"]], ...look };
}

/** A setting that is stored as a custom field. @param look.flag the flag that stands for it */
export function customSetting(
  { custom }: Vmdef,
  name: string,
  label: string,
  { flag, absent = "", ...look }: Look & { readonly flag?: string; readonly absent?: string } = {},
): Setting {
  const stored = custom.find((field) => field.name === name)?.value;
  const isList = look.control === "list" || look.control === "group";
  return {
    key: name,
    label,
    value: stored === undefined || stored === "none" && look.control === "duration" ? absent : stored,
    flags(text) {
      const word = isList ? entriesOf(text).join() : text.trim();
      if (word === "") return stored === undefined ? [] : [["remove-custom", name]];
      return [flag ? [flag, word] : ["custom", `${name}=${word}`]];
    },
    ...look,
  };
}

/** The flags for what the user has entered, by the keys of the settings. */
export function flagValuesOf(
  settings: readonly Setting[],
  entered: Readonly<Record<string, string | undefined>>,
): FlagValues {
  const all = new Map<string, string[]>();
  for (const { key, value, flags, device } of settings) {
    const text = entered[key];
    if (text === undefined || text === value) continue;
    for (const [flag, ...values] of flags(text)) {
      const had = all.get(flag) ?? [];
      const at = had.findIndex((one) => device !== undefined && one.startsWith(`${device},`));
      if (at >= 0) had[at] += `,${values.join()}`;
      else had.push(...device === undefined ? values : [`${device},${values.join()}`]);
      all.set(flag, had);
    }
  }
  return all;
}

/** What the CLI makes of these flags. @throws VirtxError invalid */
export function definitionFlagsOf(values: FlagValues): DefinitionFlags {
  const input = new Input("the form", new Map(), values);
  return { ...plainFlags(input), cloudInit: plainCloudInit(input, listFlag(input, "ssh-key")) };
}

/** The flags as they are typed. */
export function commandWords(values: FlagValues): readonly string[] {
  return [...values].flatMap(([flag, given]) => {
    if (flag === "password-file" || flag === "user-data" && given[0] !== "none") {
      return flags({ [flag]: "FILE" });
    }
    const hasKeys = flag === "ssh-key" && given[0] !== "none";
    return flags({ [flag]: hasKeys ? "KEY-FILE" : given.length === 0 || given });
  });
}
