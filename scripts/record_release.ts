// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Records what programs can rely on in a release, for the compatibility tests. Needs root.
 *
 *     deno run --allow-all scripts/record_release.ts VERSION COMMIT [EXECUTABLE]
 *
 * Without an executable, the commit is built. Recordings that exist are kept, so running it again only adds
 * those that are missing. Once PREVIOUS_RELEASE names this release, delete the API document and all but
 * `release.json` and `state.*` of the one before.
 */
import { recordCommandLines } from "../tests/support/releases/command_lines.ts";
import { recordConversation } from "../tests/support/releases/conversation.ts";
import { effectLines, runCalls } from "../tests/support/releases/effect_script.ts";
import { RECORDINGS } from "../tests/support/releases/recordings.ts";
import { record, SCRIPTS } from "../tests/support/releases/session.ts";
import { recordSettings } from "../tests/support/releases/settings.ts";
import { recordState } from "../tests/support/releases/stored_state.ts";
import { buildIn, checkOut } from "./checkout.ts";
import { exists } from "./files.ts";
import { ROOT } from "./paths.ts";

const CONVERSATION = `${ROOT}/tests/fixtures/wire/conversation.json`;

function withoutProse(document: string): string {
  const isProse = (key: string, value: unknown): boolean =>
    key === "example" || (typeof value === "string" && ["description", "summary"].includes(key));
  return `${JSON.stringify(JSON.parse(document), (key, value) => isProse(key, value) ? undefined : value)}\n`;
}

async function writeJson(path: string, value: unknown): Promise<void> {
  await Deno.writeTextFile(path, `${JSON.stringify(value, undefined, 1)}\n`);
}

async function recordRelease(version: string, commit: string, built: string | undefined): Promise<void> {
  await using source = await checkOut(commit);
  const executable = await Deno.realPath(built ?? await buildIn(source.directory));
  const directory = `${RECORDINGS}/${version}`;
  const write = async (file: string, make: () => unknown): Promise<void> => {
    if (!await exists(`${directory}/${file}`)) await writeJson(`${directory}/${file}`, await make());
  };
  await Deno.mkdir(directory, { recursive: true });
  await write("release.json", () => ({ commit }));
  const api = `${ROOT}/tests/fixtures/api/released/${version}.json`;
  if (!await exists(api)) {
    // A host only serves the routes of its setup, but this file has all.
    const golden = await Deno.readTextFile(`${source.directory}/tests/fixtures/api/openapi.json`);
    await Deno.writeTextFile(api, withoutProse(golden));
  }
  await write("commands.json", () => recordCommandLines(source.directory, executable));
  await write("settings.json", () => recordSettings(source.directory));
  await write("state.json", () => recordState(executable, `${directory}/state.tar.gz`));
  await write("effects.json", () => runCalls(effectLines(), executable));
  for (const script of SCRIPTS) await write(`${script.name}.json`, () => record(script, executable));
  if (JSON.parse(await Deno.readTextFile(CONVERSATION)).version !== version) {
    await writeJson(CONVERSATION, { version, ...await recordConversation(commit) });
  }
}

const [version, commit, executable] = Deno.args;
if (version === undefined || commit === undefined || !/^\d+\.\d+\.\d+[\w.-]*$/.test(version)) {
  throw new Error("Usage: record_release.ts VERSION COMMIT [EXECUTABLE]");
}
await recordRelease(version, commit, executable);
