// SPDX-License-Identifier: GPL-2.0-or-later
/** No text that the web UI can show sends its user to a shell, unless a reason stands here. */
import assert from "node:assert/strict";
import { withProseCommands } from "./prose_commands.ts";
import { existsSync, globSync } from "node:fs";
import { Message } from "../../lib/model/message.ts";
import { suggestionsIn } from "../../lib/model/remedies/suggestions.ts";
import { REMEDY_ACTIONS } from "../../lib/model/remedies/actions.ts";
import { FLAG_LABELS, HOST_COMMAND, withFieldLabels } from "../../lib/page/remedies/flag_labels.ts";
import { ROOT } from "../../scripts/paths.ts";

/** A string in the source, with X for what is computed. */
interface SourceText {
  readonly path: string;
  readonly text: string;
}

export const WEB = /^lib\/(page|features\/\w+\/web)\//;
/** Their texts are for terminals, the daemon's log and the API's reference. */
export const NOT_FOR_WEB = new RegExp(
  "/(cli|client|doctor|setup|uninstall|recovery|serve|docs|opentofu)[/.]|/(error_codes|flag_labels|remedies|suggestions|remedies/actions)\\.ts|" +
    "/daemon/(settings|credentials|cluster|served_api|local_host)\\.ts|/remedies/controls|/live/recalled",
);

/** Commands and flags that stay text, by the reason. */
const EXCEPTIONS: Readonly<Record<string, RegExp>> = {
  "they need root on a host":
    /virtx cluster (backup|secure)|--(leases|insecure|block-devices)\b|^X?blockcommit --.*/g,
  "they are about the client itself": /virtx (login|ui|apply|has)\b/g,
  "they describe, and suggest nothing": /of virtx (vm create|cluster test)|^# .*|As the flag --net/g,
  "the invitation can be pasted into the other cluster's web UI": /virtx remote add/g,
  "it continues the command before it": /^--max-restarts X.*/g,
  "they are for a Proxmox node": /--(getsize|printf|onboot)/g,
  "they are for a guest": /dracut --force --no-hostonly/g,
  "they end a mail": /(?<=To pause a reminder, run )virtx problem mute|(?<=For each VM, see )virtx report/g,
  "forms accept the losses that they show": /(?<=To accept that, add )--yes/g,
  "they answer requests that no form makes": /--(fold|writer|pair)\b/g,
};

/** What the web UI would leave of a text's commands and flags. */
export function shellAdviceIn({ path, text }: SourceText): readonly string[] {
  const pieces: string[] = [];
  let end = 0;
  // A page has buttons for its own advice. The checklist's texts are drawn like messages.
  const isMessage = !WEB.test(path) || path.endsWith("/checklist_steps.tsx");
  for (const { index, text: command } of isMessage ? suggestionsIn(withProseCommands(text)) : []) {
    pieces.push(text.slice(end, index));
    end = index + command.length;
  }
  // A literal does not show the code that its file gives it.
  const source = text.includes("--") && existsSync(`${ROOT}/${path}`)
    ? Deno.readTextFileSync(`${ROOT}/${path}`)
    : "";
  const codes = Array.from(source.matchAll(/\bcoded\(\s*"(\w+)"/g), ([, code = ""]) => code);
  const message = new Message(text, { subjects: [], commands: [], complete: false, codes });
  const shown = [...pieces, text.slice(end)].map((piece) =>
    isMessage ? withFieldLabels(piece, message) : piece
  ).join(
    "_",
  );
  const rest = [new RegExp(HOST_COMMAND, "g"), ...Object.values(EXCEPTIONS)]
    .reduce((left, pattern) => left.replace(pattern, ""), shown);
  return rest.match(/(?<![\w/.-])virtx \S+( [a-z-]+)?|(?<![^\s(])--[a-z][a-z-]+/g) ?? [];
}

export async function sweepRemedies(t: Deno.TestContext, all: readonly SourceText[]): Promise<void> {
  const texts = all.filter(({ path }) => !NOT_FOR_WEB.test(path));
  const suggestions = texts.flatMap(({ text }) => suggestionsIn(withProseCommands(text)));
  const web = globSync(["lib/{page,features/*/web}/**/*.{ts,tsx}", "lib/model/vm_fields.ts"], { cwd: ROOT })
    .filter((path) => !path.endsWith("/flag_labels.ts"))
    .map((path) => Deno.readTextFileSync(`${ROOT}/${path}`)).join("");

  await t.step("leave no command or flag in the web UI (see remedies/actions.ts and flag_labels.ts)", () => {
    assert.ok(suggestions.length > 200);
    assert.deepEqual(
      texts.flatMap((one) => shellAdviceIn(one).map((advice) => `${one.path}: ${advice}`)),
      [],
    );
  });

  await t.step("go on after a command with a word that ends it (see PROSE in prose_commands.ts)", () => {
    const isProse = (word: string): boolean => /^(?!(yes|no|off)$)[a-z']+$/.test(word);
    assert.deepEqual(suggestions.filter(({ words }) => words.some(isProse)).map(({ text }) => text), []);
  });

  await t.step("lead to controls, buttons, screens and fields that the web UI has", () => {
    assert.deepEqual(Object.keys(REMEDY_ACTIONS).filter((action) => !web.includes(`"${action}": `)), []);
    assert.deepEqual(FLAG_LABELS.filter(([, label]) => !new RegExp(`["\`>]\\s*${label}`).test(web)), []);
    const buttons = Array.from(
      web.matchAll(/(?:row|pool|host)Button\([^)]*?"([^"]+)"\)/g),
      ([, label]) => label,
    );
    const paths = Array.from(
      web.matchAll(/(?:screen|Button)\("[^"]+", "(\w+\/[\w-]+)"/g),
      ([, path]) => path,
    );
    assert.ok(buttons.length > 20 && paths.length > 20);
    assert.deepEqual(
      buttons.filter((label) => !new RegExp(`(label: |confirmed\\().*"${label}"`).test(web)),
      [],
    );
    assert.deepEqual(paths.filter((path) => !web.includes(`path: "${path}"`)), []);
  });
}
