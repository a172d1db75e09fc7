// SPDX-License-Identifier: GPL-2.0-or-later
import { COMPAT_VERSIONS, type CompatVersion } from "../../model/compat.ts";
import { VirtxError } from "../../model/error.ts";
import type { Input } from "./input.ts";

const VMS = ["NAME", "STATE", "HOST", "VLAN", "UPDATED", "SEEN", "CUSTOM", "UUID"];
const OPERATIONS = ["ID", "OPERATION", "VM", "HOST", "STATE", "AGO", "TOOK", "WHY"];

/** The columns that 0.1 had, for the lists that have gained some since. */
const HEADINGS: Readonly<Record<string, readonly string[]>> = {
  "host list": [
    ...["NAME", "STATE", "CPUS", "MEMORY LEFT", "HUGEPAGES LEFT", "ARCH", "OS", "SEEN"],
    ...["CPU MODEL", "VENDOR", "UUID"],
  ],
  "vm list": [...VMS, "ADDRESSES"], // only shown with --addresses
  "vm get": VMS,
  "vm log": OPERATIONS,
  "operation list": OPERATIONS,
  "trash list": ["ID", "VM", "HOST", "DELETED", "UNTIL", "SIZE", "PATHS"],
};

/**
 * The input with --compat if VIRTX_COMPAT asks for it, and with the flags that it implies.
 * @throws VirtxError bad_configuration
 */
export function withCompat(input: Input, variable: string | undefined): Input {
  const version = input.string("compat") ?? (variable || "none");
  if (version === "none") return input;
  if (!COMPAT_VERSIONS.some((known) => known === version)) {
    const message = `VIRTX_COMPAT must be ${COMPAT_VERSIONS.join(", ")} or none, not ${
      JSON.stringify(version)
    }`;
    throw new VirtxError("bad_configuration", message);
  }
  const defaults = new Map([["compat", [version]]]);
  if (version === "0.3" && !input.flag("restore")) defaults.set("no-restore", [""]);
  return input.withDefaults(version === "0.1" ? defaults.set("allow-duplicate-name", [""]) : defaults);
}

/** Whether --compat asks for one of these versions. Callers name those that had the old behaviour. */
export function isCompat(input: Input, ...versions: readonly CompatVersion[]): boolean {
  return versions.some((version) => version === input.string("compat"));
}

/** The only columns that a command may list. Undefined if it may list all. */
export function compatHeadings(
  { path }: { readonly path: readonly string[] },
  input: Input,
): readonly string[] | undefined {
  return isCompat(input, "0.1") ? HEADINGS[path.join(" ")] : undefined;
}
