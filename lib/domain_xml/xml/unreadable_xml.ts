// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";

/** The error for XML from other programs that virtxd cannot read. It is not a defect of virtxd. */
export class UnreadableXml extends VirtxError {
  constructor(message: string, cause?: unknown) {
    super("internal", message, { cause });
  }

  override get isDefect(): boolean {
    return false;
  }
}
