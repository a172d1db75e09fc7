// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "./defect.ts";
import type { Logger } from "./log.ts";

/** A part that finishes or rolls back what a killed virtxd left behind. */
export interface Recoverable {
  /** For the log. */
  readonly name: string;
  /** Must be idempotent: after a failure, all parts run again. */
  readonly recover: () => Promise<unknown> | void;
  /** Set if later parts and requests do not depend on it. Its failure is only logged. */
  readonly isOptional?: boolean;
}

/** Recovers the parts in order. @throws the error of the first required part that fails */
export async function recoverAll(parts: readonly Recoverable[], log: Logger): Promise<void> {
  for (const { name, recover, isOptional } of parts) {
    try {
      await recover();
    } catch (error) {
      if (isOptional) logFailure(log, "warn", "cannot clean up after a restart", error, { part: name });
      else {
        log.info("recovery has stopped", { part: name });
        throw error;
      }
    }
  }
}
