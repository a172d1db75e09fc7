// SPDX-License-Identifier: GPL-2.0-or-later
import {
  DEFAULT_CONFIG_PATH,
  SETTING_GROUPS,
  SETTING_NAMES,
  type SettingName,
  settingOf,
  spellings,
} from "../../lib/daemon/settings.ts";
import { code, page, table } from "./markdown.ts";

export function configurationPage(): string {
  return page("Configuration reference", [
    `virtxd reads ${code(DEFAULT_CONFIG_PATH)}, or the file that \`--config\` or \`VIRTXD_CONFIG\` names. ` +
    "Each key is also a flag and an environment variable: `--log-level debug` overrides " +
    '`VIRTXD_LOG_LEVEL=debug`, which overrides `log-level = "debug"`. Defaults are shown as TOML.',
    "To apply a change, check it and restart the service. VMs keep running.",
    "```sh\nvirtxd --check-config\nsystemctl restart virtxd\n```",
    ...Object.entries(SETTING_GROUPS).flatMap(([group, title]) => [
      `## ${title}`,
      table(
        ["Key", "Variable", "Value", "Default", "Description"],
        SETTING_NAMES.filter((name) => settingOf(name).group === group).map(row),
      ),
    ]),
    "For the client's settings, see [profiles](cli.md#config) and [environment](cli.md#environment).",
  ]);
}

function row(name: SettingName): readonly string[] {
  const { type, default: value, help } = settingOf(name);
  const { key, variable } = spellings(name);
  return [...[key, variable, type.placeholder || "true|false", type.toToml(value)].map(code), help];
}
