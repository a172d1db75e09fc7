// SPDX-License-Identifier: GPL-2.0-or-later
import type * as Settings from "../../../lib/daemon/settings.ts";

/** A daemon setting of a release. */
export interface RecordedSetting {
  readonly key: string;
  readonly flag: string;
  readonly variable: string;
  /** In TOML. */
  readonly default: string;
  /** Valid values: their text in a flag or variable, and the same in TOML. */
  readonly values: Readonly<Record<string, string>>;
}

const SAMPLES: readonly string[] = [
  "true",
  "none",
  "team",
  "/run/virtxd/x",
  "/dev/mapper/*,/dev/sdb",
  "iscsi://192.0.2.1/*/*",
  "localhost:0",
  "127.0.0.1:8080,[::1]:8080",
  "test:///default",
];

/** Reads the settings table in the source directory of a release. */
export async function recordSettings(source: string): Promise<RecordedSetting[]> {
  const table: typeof Settings = await import(`${source}/lib/daemon/settings.ts`);
  return table.SETTING_NAMES.map((name) => {
    const { type, default: preset } = table.settingOf(name);
    // A type's description names its bounds, and its placeholder the choices.
    const tried = [...type.expected.match(/\b\d+[a-z]*/g) ?? [], ...type.placeholder.split("|"), ...SAMPLES];
    const values = tried.flatMap((text) => {
      const value = text.includes("…") ? undefined : type.fromText(text);
      return value === undefined ? [] : [[text, type.toToml(value)]];
    });
    return { ...table.spellings(name), default: type.toToml(preset), values: Object.fromEntries(values) };
  });
}
