// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../core/command.ts";
import { YES_FLAG } from "./common.ts";

const DELETING_VERB = /^(delete|remove|revoke|forget|forbid|prune|break|disable|logout)$/;
const NEEDLESS_YES: Flag = { ...YES_FLAG, summary: "Accepted, but not needed" };

/** Lets a script pass --yes to every command that deletes something, whether or not it would ask. */
export function withYesFlag(command: Command): Command {
  const { path, flags = [] } = command;
  const lacksIt = DELETING_VERB.test(path.at(-1) ?? "") && flags.every(({ name }) => name !== YES_FLAG.name);
  return lacksIt ? { ...command, flags: [...flags, NEEDLESS_YES] } : command;
}
