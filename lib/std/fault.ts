// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Called right after each step that changes something durable, with the name of the step: "storage.linked",
 * "journal.written". Tests use it to stop or kill the program between two steps. In production it does
 * nothing.
 */
export type FaultHook = (point: string) => void | Promise<void>;

export const noFault: FaultHook = () => {};

/** Adds a prefix to the points of a hook. {@link noFault} stays itself, so that callers can tell. */
export function withPrefix(prefix: string, fault: FaultHook = noFault): FaultHook {
  return fault === noFault ? noFault : (point) => fault(`${prefix}.${point}`);
}
