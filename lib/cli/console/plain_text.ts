// SPDX-License-Identifier: GPL-2.0-or-later
import { sanitizeLines } from "../output/sanitize.ts";

const ESCAPE = "\x1b";
/** The sequences for colours and the cursor (ECMA-48 §5.4), and short ones such as a reset. */
const SEQUENCE = new RegExp(`${ESCAPE}(\\[[0-?]*[ -/]*[@-~]|[ -/]*[0-~])`, "g");

/**
 * What a guest has printed, as lines that cannot control a terminal. Firmware would clear it, for example.
 */
export function plainText(output: Uint8Array): string {
  return sanitizeLines(new TextDecoder().decode(output).replace(SEQUENCE, "").replace(/\r*\n|\r+/g, "\n"));
}
