// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Input } from "../core/input.ts";

/** True for the first of two flags, false for the second. */
export function eitherFlag(input: Input, on: string, off: string): boolean | undefined {
  if (input.flag(on) && input.flag(off)) throw new VirtxError("invalid", `Use --${on} or --${off}, not both`);
  return input.flag(on) || (input.flag(off) ? false : undefined);
}
