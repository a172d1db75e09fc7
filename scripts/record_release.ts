// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Records what programs can rely on in a release, for the compatibility tests. Needs root.
 *
 *     deno run --allow-all scripts/record_release.ts VERSION COMMIT [EXECUTABLE]
 *
 * Without an executable, the commit is built. Recordings that exist are kept, so running it again for an old
 * release only adds the kinds that are new.
 */
import { DaemonProcess, daemonStorage } from "../tests/support/daemon_process.ts";
import { recordCommandLines } from "../tests/support/releases/command_lines.ts";
import { effectLines, runCalls } from "../tests/support/releases/effect_script.ts";
import { FIRST_RELEASE, isSince, RECORDINGS } from "../tests/support/releases/recordings.ts";
import { recordDay, recordSession, recordSites, recordTeams } from "../tests/support/releases/session.ts";
import { recordSettings } from "../tests/support/releases/settings.ts";
import { recordState } from "../tests/support/releases/stored_state.ts";
import { TEAM_RELEASE } from "../tests/support/releases/team_lines.ts";
import { buildIn, checkOut } from "./checkout.ts";
import { exists } from "./files.ts";
import { ROOT } from "./paths.ts";

/** The OpenAPI document of a release. A host only serves the routes of its setup, so the golden file wins. */
async function apiOf(source: string, executable: string): Promise<unknown> {
  const golden = `${source}/tests/fixtures/api/openapi.json`;
  if (await exists(golden)) return JSON.parse(await Deno.readTextFile(golden));
  await using root = await daemonStorage({ forExecutable: true });
  await using daemon = DaemonProcess.spawn(root, [], [], executable);
  return await (await fetch(`${await daemon.ready()}/openapi.json`)).json();
}

function withoutProse(document: unknown): string {
  const isProse = (key: string, value: unknown) =>
    key === "example" || (typeof value === "string" && ["description", "summary"].includes(key));
  return `${JSON.stringify(document, (key, value) => isProse(key, value) ? undefined : value)}\n`;
}

async function record(version: string, commit: string, built: string | undefined): Promise<void> {
  await using source = await checkOut(commit);
  const executable = await Deno.realPath(built ?? await buildIn(source.directory));
  const directory = `${RECORDINGS}/${version}`;
  const write = async (file: string, make: () => unknown): Promise<void> => {
    const path = `${directory}/${file}`;
    if (!await exists(path)) {
      await Deno.writeTextFile(path, `${JSON.stringify(await make(), undefined, 1)}\n`);
    }
  };
  await Deno.mkdir(directory, { recursive: true });
  await write("release.json", () => ({ commit }));
  const api = `${ROOT}/tests/fixtures/api/released/${version}.json`;
  if (!await exists(api)) {
    await Deno.writeTextFile(api, withoutProse(await apiOf(source.directory, executable)));
  }
  await write("commands.json", () => recordCommandLines(source.directory, executable));
  await write("settings.json", () => recordSettings(source.directory));
  if (version !== FIRST_RELEASE) {
    await write("state.json", () => recordState(version, executable, `${directory}/state.tar.gz`));
    await write("day.json", () => recordDay(version, executable));
  }
  if (isSince(version, "0.4.0")) await write("sites.json", () => recordSites(version, executable));
  if (version === TEAM_RELEASE) await write("teams.json", () => recordTeams(executable));
  if (isSince(version, "0.5.0")) await write("effects.json", () => runCalls(effectLines(), executable));
  await write("session.json", () => recordSession(version, executable));
}

const [version, commit, executable] = Deno.args;
if (version === undefined || commit === undefined || !/^\d+\.\d+\.\d+[\w.-]*$/.test(version)) {
  throw new Error("Usage: record_release.ts VERSION COMMIT [EXECUTABLE]");
}
await record(version, commit, executable);
