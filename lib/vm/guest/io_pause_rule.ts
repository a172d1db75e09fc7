// SPDX-License-Identifier: GPL-2.0-or-later
import type { ParsedDomain } from "../../domain_xml/parse.ts";
import type { IoPause } from "../../host/io_errors.ts";

/** What virtxd does with a guest that an I/O error has paused, when its storage is in order again. */
export type PauseRule = "resume" | "kill" | "leave";

/**
 * The rule of the VM's policy. But a guest that somebody has asked to pause since the error is left alone.
 * With `report`, only a disk that another tool has set up can pause the guest, which is left to that tool.
 */
export function ruleFor({ def, operations }: ParsedDomain, { since }: Pick<IoPause, "since">): PauseRule {
  const isHeld = operations.some(({ op, status, te }) =>
    op === "VmPause" && status === "completed" && te >= since
  );
  const { on_io_error: policy = "resume" } = def;
  return isHeld || policy === "report" ? "leave" : policy;
}
