// SPDX-License-Identifier: GPL-2.0-or-later
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";

/** Shows a step that has no measurable progress. */
export function showWait(control: OperationControl, waitsfor: string): void {
  control.follow(() => ({ total: 0, done: 0, rate: 0, timeleft: 0, waitsfor }));
}
