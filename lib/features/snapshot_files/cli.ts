// SPDX-License-Identifier: GPL-2.0-or-later
import { VM } from "../../cli/commands/common.ts";
import { GUEST_FILE_FLAGS, GUEST_PATH } from "../../cli/commands/guest_files.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

export const SNAPSHOT_FILES_CLI: CliFeature = {
  commands: [{
    before: "snapshot revert",
    path: ["snapshot", "files"],
    safety: "harmless",
    summary: "List or fetch single files in a snapshot",
    description: "The VM may run. The host that you ask needs guestfish, and the pools of the VM's disks. " +
      "For a whole VM, see virtx vm clone --snapshot.",
    arguments: [VM, { name: "name", summary: "The name of the snapshot", kind: "word" }, GUEST_PATH],
    flags: GUEST_FILE_FLAGS,
    examples: [{
      command: "virtx snapshot files web2 before-upgrade /etc/fstab --to fstab",
      summary: "Fetch one file",
    }],
    load: () => import("./cli/files.ts"),
  }],
};
