// SPDX-License-Identifier: GPL-2.0-or-later
/** What the previous release accepted still works. If this fails, fix the product, not the recording. */
import assert from "node:assert/strict";
import type { OpenApiDocument } from "../../lib/api/docs/openapi.ts";
import type { Command, Flag } from "../../lib/cli/core/command.ts";
import { ExitCode } from "../../lib/cli/core/exit_code.ts";
import { describeConfig, loadConfig } from "../../lib/daemon/config.ts";
import { parseDoctorArguments } from "../../lib/doctor/doctor.ts";
import { PREVIOUS_VERSION } from "../../lib/model/cluster/previous_release.ts";
import { parseServeArguments } from "../../lib/serve/serve_arguments.ts";
import { parseSetupArguments, type SetupCommand } from "../../lib/setup/setup_arguments.ts";
import { brokenPromises } from "../support/api_compatibility.ts";
import { fixture } from "../support/fixtures.ts";
import { ACCEPTED_DIFFERENCES } from "../support/releases/accepted_differences.ts";
import { brokenLines, type CommandLines } from "../support/releases/command_lines.ts";
import { recording } from "../support/releases/recordings.ts";
import type { RecordedSetting } from "../support/releases/settings.ts";
import { lostValues, shapeOf } from "../support/releases/shape.ts";
import { TempDir } from "../support/temp_dir.ts";
import { CATALOGUE } from "../support/cli_catalogue.ts";

const LINES = recording<CommandLines>("commands.json");

Deno.test(`the routes and schemas of ${PREVIOUS_VERSION} remain`, () => {
  // openapi_test.ts makes sure that this is what a host serves.
  const now: OpenApiDocument = JSON.parse(fixture("api/openapi.json"));
  const old: OpenApiDocument = JSON.parse(fixture(`api/released/${PREVIOUS_VERSION}.json`));
  assert.deepEqual(brokenPromises(now, [old]), ACCEPTED_DIFFERENCES.api);
});

Deno.test(`the commands, flags and exit codes of ${PREVIOUS_VERSION} remain`, () => {
  assert.deepEqual(brokenLines(LINES, CATALOGUE), ACCEPTED_DIFFERENCES.commands);
  for (const line of LINES.setup) {
    const [command, ...args] = line.split(" ");
    const { kind } = command === "doctor"
      ? parseDoctorArguments(args)
      : parseSetupArguments(command as SetupCommand, args);
    assert.notEqual(kind, "mistake", line);
  }
  assert.deepEqual({ ...ExitCode, ...LINES.exitCodes }, ExitCode);
});

Deno.test(`a lost command, flag, letter, choice or repetition of ${PREVIOUS_VERSION} is noticed`, () => {
  const after = (change: (command: Command) => Command[]) => {
    const nouns = CATALOGUE.nouns.map((noun) => ({ ...noun, commands: noun.commands.flatMap(change) }));
    return brokenLines(LINES, { ...CATALOGUE, nouns, all: CATALOGUE.all.flatMap(change) });
  };
  const withFlags = (but: Partial<Flag>) =>
    after((command) => [{ ...command, flags: (command.flags ?? []).map((flag) => ({ ...flag, ...but })) }]);
  assert.ok(after((command) => command.path[1] === "pause" ? [] : [command]).includes("vm pause"));
  assert.ok(withFlags({ name: "other" }).includes("vm delete --storage"));
  assert.ok(withFlags({ short: "Z" }).includes("vm delete -y"));
  assert.ok(withFlags({ choices: ["yaml"] }).includes("vm export x --format=toml"));
  assert.ok(withFlags({ repeat: false }).includes("vm create --disk=x --disk=x"));
});

Deno.test(`the settings of ${PREVIOUS_VERSION} keep their names, values and defaults`, async () => {
  await using directory = await TempDir.create();
  const path = directory.at("virtxd.toml");
  const gone: string[] = [];
  for (
    const { key, flag, variable, values, default: preset } of recording<readonly RecordedSetting[]>(
      "settings.json",
    )
  ) {
    const effective = async (args: readonly string[], env: Record<string, string> = {}, file = "") => {
      const request = parseServeArguments(args);
      assert.ok(request.kind === "serve", args.join(" "));
      await Deno.writeTextFile(path, file);
      const text = describeConfig(await loadConfig(request.flags, env, path));
      return new RegExp(`^${key} = (.*?) +#`, "m").exec(text)?.[1];
    };
    if (await effective([]) === undefined) {
      gone.push(`${key} is gone`);
      continue;
    }
    assert.equal(await effective([]), preset, key);
    for (const [text, toml] of Object.entries(values)) {
      const shown = toml.replace('"0ms"', '"0s"');
      assert.equal(await effective(toml === "true" ? [flag] : [flag, text]), shown, flag);
      assert.equal(await effective([], { [variable]: text }), shown, variable);
      assert.equal(await effective([], {}, `${key} = ${toml}`), shown, key);
    }
  }
  assert.deepEqual(gone, ACCEPTED_DIFFERENCES.settings);
});

Deno.test("outputs may gain fields, last columns and labels, but lose or change none", () => {
  const metric = (labels: string) => `# HELP up Text\n# TYPE up gauge\nup{${labels}} 1\n`;
  const cases: readonly (readonly [string, string, ...string[]])[] = [
    ['{"a":1,"b":null}', '{"a":2,"b":"x","c":3}'],
    ['[{"a":1}]', '[{"a":"1"}]', "$[].a: number"],
    ['{"a":null}', "{}", "$.a"],
    ['{"state":"off"}', '{"state":"stopped"}', "$.state = off"],
    ["NAME  STATE\n", "NAME  STATE  HOST\n"],
    ["NAME  STATE\n", "NAME  HOST  STATE\n", "column 2: STATE"],
    [metric('a="1",b="2"'), metric('a="3",c="2"'), "up{b}"],
    ['{"readlatency":1,"facts":{"disks":[{"a":1}]}}', '{"facts":{"disks":[]}}'],
    ['{"bottlenecks":[{"a":1}]}', '{"bottlenecks":[]}'],
    ['{"a_fields":{"undeclared":[],"complete":null}}', '{"a_fields":{}}', "$.a_fields.complete"],
    ["Nothing changes.", "No changes."],
  ];
  for (const [old, now, ...lost] of cases) {
    assert.deepEqual(shapeOf(old).filter((fact) => !shapeOf(now).includes(fact)), lost);
  }
  assert.deepEqual(lostValues([{ a: 1 }], [{ a: 1, b: 2 }]), []);
  assert.deepEqual(lostValues([{ a: 1 }], [{ a: 2 }]), ["$.0.a is 2 instead of 1"]);
});
