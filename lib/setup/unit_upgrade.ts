// SPDX-License-Identifier: GPL-2.0-or-later
/** Upgrades the unit that an earlier virtxd has written to /etc, where no package replaces it. */
import { readIfAny } from "../posix/read_if_any.ts";
import { runTool, type Tool } from "../posix/run_tool.ts";
import { UserFiles } from "../posix/user_files.ts";
import { isOurUnit, STORAGE_DEPENDENCY, UNIT_PATH } from "./service_unit.ts";
import { Systemd } from "./systemd.ts";

const SYSTEMCTL: Tool = { path: "/usr/bin/systemctl", from: "systemd", timeoutMs: 30_000 };

/**
 * Keeps virtxd from failing with the mount of /vms. A drop-in cannot take a dependency away, so the line
 * itself is replaced. An administrator's unit stays.
 * @throws the errors of writing the unit; VirtxError timeout
 */
export async function upgradeUnit(): Promise<void> {
  const unit = await readIfAny(UNIT_PATH) ?? "";
  const upgraded = unit.replace(/^RequiresMountsFor=\/vms$/m, STORAGE_DEPENDENCY);
  if (!isOurUnit(unit) || upgraded === unit) return;
  using files = UserFiles.open();
  files.replace(UNIT_PATH, upgraded, { mode: 0o644, owner: 0 });
  // If this fails, the next boot reads the unit, and that is when it matters.
  if (await Systemd.find()) await runTool(SYSTEMCTL, ["daemon-reload"]);
}
