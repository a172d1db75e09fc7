// SPDX-License-Identifier: GPL-2.0-or-later
/** What users are told of a qcow2 file of version 2, as QEMU wrote them before 1.7. */
import { quoteIfNeeded } from "../../std/quote.ts";

/** The fault of the file and its remedy. `qemu-img amend` only rewrites the header. */
export function version2Advice(file: string): string {
  return `${quoteIfNeeded(file)} is a qcow2 file of version 2, which cannot record changes; ` +
    `run qemu-img amend -f qcow2 -o compat=1.1 on it while the VM is off`;
}
