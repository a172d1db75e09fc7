// SPDX-License-Identifier: GPL-2.0-or-later
import { isBelow, SHARED_ROOT } from "../model/paths.ts";
import { attribute, child, children } from "./element.ts";
import { readXml } from "./read.ts";
import { localVariables } from "./variables.ts";

/** The warning for a VM that is defined anew on another host, if {@link hasLocalTpm}. */
export const TPM_LEFT_BEHIND =
  "the state of its TPM stays on the host that had it (/var/lib/libvirt/swtpm): unless that is copied " +
  "before it starts, the guest lacks its keys, such as those of encrypted disks";

/**
 * Whether a VM has an emulated TPM whose state libvirt keeps on the host.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function hasLocalTpm(xml: string): boolean {
  return children(child(readXml(xml, "domain", "kept"), "devices"), "tpm")
    .map((tpm) => child(tpm, "backend"))
    .some((tpm) => attribute(tpm, "type") === "emulator" && isLocal(attribute(child(tpm, "source"), "path")));
}

/**
 * Warnings of what a VM lacks if it is defined anew on another host: libvirt keeps it on the host that had
 * the VM.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function leftBehind(xml: string): readonly string[] {
  const warnings = hasLocalTpm(xml) ? [TPM_LEFT_BEHIND] : [];
  const variables = localVariables(xml);
  if (variables !== undefined) {
    warnings.push(
      `its UEFI variables stay on the host that had it (${variables}): unless they are copied before it ` +
        "starts, the firmware lacks its boot entries and keys",
    );
  }
  return warnings;
}

function isLocal(path: string | undefined): boolean {
  return path === undefined || !isBelow(path, SHARED_ROOT);
}
