// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells a request what it has done to a definition. Both sides are read under the VM's lock. */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Vmdef } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";

/** A definition is undefined while this host does not have the VM. */
type EditListener = (vm: string, before: Vmdef | undefined, after: Vmdef | undefined) => void;

const listeners = new AsyncLocalStorage<EditListener>();

/** Runs a request's work, so that its edits are reported from whichever use case makes them. */
export function watchingEdits<T>(listener: EditListener, work: () => T): T {
  return listeners.run(listener, work);
}

/** Wraps a task that will hold the VM's lock. What a failed one leaves changed is reported too. */
export function reportingEdits<T>(
  vm: string,
  read: (vm: string) => Promise<Vmdef | undefined>,
  task: () => Promise<T>,
): () => Promise<T> {
  const listener = listeners.getStore();
  if (listener === undefined) return task;
  return async () => {
    const before = await read(vm);
    try {
      return await task();
    } finally {
      const after = await read(vm);
      if (!isSameData(before, after)) listener(vm, before, after);
    }
  };
}
