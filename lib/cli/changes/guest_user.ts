// SPDX-License-Identifier: GPL-2.0-or-later
import type { Vmdef } from "../../model/vm.ts";
import { isCompat } from "../core/compat.ts";
import type { Input } from "../core/input.ts";

/** The guest account that a command is for: --user, or else the VM's cloud-init user, which 0.2 ignored. */
export function guestUser(input: Input, { cloud_init }: Pick<Vmdef, "cloud_init">): string | undefined {
  return input.string("user") ?? (isCompat(input, "0.2") ? undefined : cloud_init?.user);
}
