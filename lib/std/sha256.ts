// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";

/** In hexadecimal digits. A text counts as UTF-8. */
export function sha256(content: string | Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}
