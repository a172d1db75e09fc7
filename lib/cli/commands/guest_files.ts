// SPDX-License-Identifier: GPL-2.0-or-later
/** The parts of the command line that `backup files` and `snapshot files` share. */
import type { Argument, Flag } from "../core/command.ts";

export const GUEST_PATH: Argument = {
  name: "path",
  summary: "A path in the guest (default: /)",
  kind: "word",
  optional: true,
};

export const GUEST_FILE_FLAGS: readonly Flag[] = [
  { name: "filesystem", value: "<device>", summary: "Read only this file system, such as /dev/sdb1" },
  {
    name: "to",
    value: "<file>",
    kind: "file",
    summary: "Fetch it into a new file, or - for standard output; a directory as tar",
  },
];
