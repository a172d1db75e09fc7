// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The errors that many places throw. Every other text is in the module that finds the fault. error_codes.ts
 * describes the codes for the API's documentation, and has no messages.
 */
import { VirtxError } from "./error.ts";
import { type MessageLike, msg, safe } from "./message.ts";
import { coded } from "./message_codes.ts";

/** @param verb what cannot be done to the VM: "start", "get the run state of" */
export function unknownVm(uuid: string, verb: string): VirtxError {
  return new VirtxError(
    "no_such_vm",
    coded("no_such_vm", msg`Cannot ${safe(verb)} VM ${uuid}: there is no such VM`),
  );
}

/** @param what cannot be done: "get host 1c9f…" */
export function unknownHost(what: MessageLike): VirtxError {
  return new VirtxError("no_such_host", msg`Cannot ${what}: there is no such host`);
}

export function unknownOperation(id: string): VirtxError {
  return new VirtxError(
    "no_such_operation",
    msg`Cannot get operation ${id}: it does not exist, or has expired`,
  );
}
