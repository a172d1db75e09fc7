// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import type { Responsive } from "../../posix/files.ts";

/**
 * Runs a task that needs the shared storage.
 * @throws VirtxError storage_unavailable if the storage does not answer; timeout if it stops answering
 * meanwhile. Then the task may still finish later.
 */
export async function onStorage<T>(
  storage: Responsive,
  what: MessageLike,
  task: () => Promise<T>,
): Promise<T> {
  const refusal = storage.refusal();
  if (refusal) throw VirtxError.wrap(refusal, msg`Cannot ${what}`);
  return await storage.whileAnswering(task(), (reason) => msg`Cannot ${what} yet: ${safe(reason)}`);
}
