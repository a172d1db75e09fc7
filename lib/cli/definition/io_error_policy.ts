// SPDX-License-Identifier: GPL-2.0-or-later
import { IO_ERROR_POLICIES } from "../../model/io_error_policy.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { Field } from "./field.ts";

/** The part of a definition with its policy for I/O errors. Empty if none is given, or it has an issue. */
export function readIoErrorPolicy(field: Field | undefined): Pick<Vmdef, "on_io_error"> {
  const given = field?.text();
  const policy = IO_ERROR_POLICIES.find((known) => known === given);
  if (given !== undefined && policy === undefined) field?.refuse("must be resume, leave, kill or report");
  return policy ? { on_io_error: policy } : {};
}
