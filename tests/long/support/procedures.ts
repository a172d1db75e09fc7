// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { MANUAL, readPages, shellBlocks } from "../../support/manual.ts";

/** The commands of a code block of a procedure in the manual, with their comments. Blocks count from 0. */
export function commandsOf(heading: string, block: number): string[] {
  const sections = readPages().get(`${MANUAL}/procedures.md`)?.split(/^## /m);
  const script = shellBlocks(sections?.find((text) => text.startsWith(heading)) ?? "")[block];
  assert.ok(script, `"${heading}" has no code block ${block}`);
  return script.trim().split(/\n */);
}

/** Runs commands in turn, and fills in the invitation that one prints for the next. Returns all output. */
export async function follow(
  commands: readonly string[],
  run: (command: string) => Promise<string>,
): Promise<string> {
  let output = "";
  for (const command of commands) {
    const invitation = /vx[jr]_\S+ \S+/;
    output += await run(command.replace(invitation, invitation.exec(output)?.[0] ?? "")) + "\n";
  }
  return output;
}
