// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { cluster } from "../../../page/live/store.ts";

/** The UUID of the VM that a form's field names. @throws VirtxError invalid */
export function uuidOf(text: string): string {
  const [vm, another] = cluster.vmsByName.filter(({ name, uuid }) => name === text || uuid === text);
  if (vm && !another) return vm.uuid;
  throw new VirtxError("invalid", vm ? "Several VMs have this name; use the UUID" : "There is no such VM");
}

export function vmNames(): readonly string[] {
  return cluster.vmsByName.map(({ name }) => name);
}
