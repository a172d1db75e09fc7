// SPDX-License-Identifier: GPL-2.0-or-later
import { COMPAT_VERSION } from "../../model/compat.ts";
import { VirtxError } from "../../model/error.ts";
import type { Command } from "./command.ts";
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
};

/**
 * The input with --compat if VIRTX_COMPAT asks for it, and with the flags that it implies.
 * @throws VirtxError bad_configuration
 */
export function withCompat(input: Input, variable: string | undefined): Input {
  const version = input.string("compat") ?? (variable || "none");
  if (version === "none") return input;
  if (version !== COMPAT_VERSION) {
    const message = `VIRTX_COMPAT must be ${COMPAT_VERSION} or none, not ${JSON.stringify(version)}`;
    throw new VirtxError("bad_configuration", message);
  }
  return input.withDefaults(new Map([["compat", [version]], ["allow-duplicate-name", [""]]]));
}

/** The only columns that a command may list. Undefined if it may list all. */
export function compatHeadings({ path }: Command, input: Input): readonly string[] | undefined {
  return input.flag("compat") ? HEADINGS[path.join(" ")] : undefined;
}
