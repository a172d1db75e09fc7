// SPDX-License-Identifier: GPL-2.0-or-later
import { isBelow, SHARED_ROOT } from "../../model/paths.ts";
import { attribute, child, children } from "../xml/element.ts";
import { ifReadable } from "../xml/if_readable.ts";
import { readXml } from "../xml/read.ts";
import { localVariables } from "./variables.ts";

/** The warning for a VM that is defined anew on another host, if its TPM state was not mirrored. */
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

/** The version of a VM's emulated TPM, if its state is in libvirt's default place. Only that is copied. */
export function tpmVersion(xml: string): Tpm["version"] | undefined {
  if (!xml.includes("<tpm")) return undefined;
  const backend = children(ifReadable(() => child(readXml(xml, "domain", "kept"), "devices")), "tpm")
    .map((tpm) => child(tpm, "backend"))
    .find((one) => attribute(one, "type") === "emulator" && !child(one, "source"));
  return backend && (attribute(backend, "version") === "1.2" ? "1.2" : "2.0");
}

/** A TPM whose state virtxd copies. */
export interface Tpm {
  readonly vm: string;
  readonly version: "2.0" | "1.2";
}

/** The TPM of a VM, see {@link tpmVersion}. */
export function tpmOf(vm: string, xml: string): Tpm | undefined {
  const version = tpmVersion(xml);
  return version && { vm, version };
}

/** Whether another tool has put the TPM's state at a path of its own on the host. */
export function hasPinnedTpm(xml: string): boolean {
  return hasLocalTpm(xml) && tpmVersion(xml) === undefined;
}

/**
 * Warnings of what a VM lacks if it is defined anew on another host: libvirt keeps it on the host that had
 * the VM.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function leftBehind(xml: string, isTpmMirrored: boolean): readonly string[] {
  const warnings = hasLocalTpm(xml) && !isTpmMirrored ? [TPM_LEFT_BEHIND] : [];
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
