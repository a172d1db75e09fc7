// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../core/command.ts";
import { SELECTOR_FLAG } from "./common.ts";

export const CHECK_FLAG: Flag = {
  name: "check",
  summary: "Like --dry-run, but also fail if the change would be refused",
};

/** Gives a command with --selector a --dry-run that previews the selection, unless it has its own. */
export function withDryRun(command: Command): Command {
  const { flags = [], load } = command;
  if (!flags.includes(SELECTOR_FLAG) || flags.some(({ name }) => name === "dry-run")) return command;
  return {
    ...command,
    flags: [...flags, { name: "dry-run", summary: "Only list the selected VMs" }],
    load: () =>
      Promise.resolve({
        async run(context, input) {
          const runner = await (input.flag("dry-run") ? import("../run/vm/vm_selection.ts") : load());
          return await runner.run(context, input);
        },
      }),
  };
}
