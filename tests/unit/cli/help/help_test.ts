// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { help } from "../../../../lib/cli/help/help.ts";
import { manPage } from "../../../../lib/cli/help/man.ts";
import { referencePage } from "../../../../lib/cli/help/reference.ts";
import { Terminal } from "../../../../lib/cli/output/terminal.ts";
import { run } from "../../../../scripts/command.ts";
import { CATALOGUE } from "../../../support/cli_catalogue.ts";
import { catalogueOf } from "../../../../lib/cli/commands/catalogue.ts";

/** A terminal with this number of columns. Undefined: a pipe. */
function terminal(columns: number | undefined): Terminal {
  return new Terminal({
    stream: { isTerminal: () => columns !== undefined, writeSync: (bytes) => bytes.length },
    colour: false,
    size: () => ({ columns: columns ?? 0, rows: 24 }),
  });
}

Deno.test("the short help fits in 60 lines, begins with everyday commands, and leads to all others", () => {
  for (const columns of [80, undefined]) {
    const text = help(undefined, { catalogue: CATALOGUE, program: "virtx", out: terminal(columns) });
    assert.ok(text.split("\n").length <= 60, text);
    assert.match(text, /EVERYDAY COMMANDS[^]*vm list[^]*backup restore[^]*COMMAND GROUPS[^]*virtx help all/);
    for (const { path } of CATALOGUE.all) assert.match(text, new RegExp(` ${path[0]}\\b`));
  }
  const greet = {
    path: ["greet"],
    everyday: true,
    summary: "Greet",
    examples: [],
    load: () => assert.fail(),
  };
  const catalogue = catalogueOf([{ commands: [greet] }]);
  assert.match(
    help(undefined, { catalogue, program: "virtx", out: terminal(80) }),
    /EVERYDAY COMMANDS\n {2}greet /,
  );
});

Deno.test("the overview names every command with what it does, and tells exit codes and first steps", () => {
  const text = help("all", { catalogue: CATALOGUE, program: "virtx", out: terminal(undefined) });
  for (const { path, summary } of CATALOGUE.all) {
    assert.ok(text.includes(`\n  ${path.join(" ")}`), path.join(" "));
    assert.ok(text.replaceAll(/\s+/g, " ").includes(summary), summary);
  }
  for (const code of ["0", "1", "4", "5", "64", "69", "70", "75", "77", "78", "130"]) {
    assert.match(text, new RegExp(`^  ${code} +[a-z]`, "m"));
  }
  assert.match(
    text,
    /FIRST STEPS[^]*virtx vm create[^]*virtx vm start[^]*virtx vm migrate[^]*virtx vm delete/,
  );
});

Deno.test("help about a command has its arguments, flags and examples, by the name that the program was called", () => {
  for (const command of CATALOGUE.all) {
    const text = help(command, { catalogue: CATALOGUE, program: "virtxd", out: terminal(undefined) });
    for (const { name } of command.flags ?? []) {
      assert.ok(text.includes(`--${name}`), `${command.path}: ${name}`);
    }
    for (const { name } of command.arguments ?? []) assert.ok(text.includes(`<${name}>`));
    for (const { summary } of command.examples) assert.ok(text.includes(`# ${summary}`));
    assert.ok(
      !/\bvirtx [a-z]/.test(
        text.slice(text.indexOf("EXAMPLES"), text.indexOf("\n\n", text.indexOf("EXAMPLES"))),
      ),
      text,
    );
  }
});

Deno.test("no line of help is wider than the terminal, but for command lines and long terms", () => {
  for (const columns of [40, 60, 80, 200]) {
    for (const about of [undefined, "all" as const, ...CATALOGUE.nouns, ...CATALOGUE.all]) {
      const text = help(about, { catalogue: CATALOGUE, program: "virtx", out: terminal(columns) });
      for (const line of text.split("\n")) {
        const isTerm = /^ {2}(\S|-)/.test(line) || /^ {6}--/.test(line);
        const isWord = !line.trim().includes(" ");
        assert.ok(line.length <= Math.min(columns, 100) || isTerm || isWord, `${columns}: ${line}`);
      }
    }
  }
});

Deno.test("the manual page has every command and flag, and groff has nothing to complain of", async () => {
  const page = manPage(CATALOGUE, "1.2.3");
  for (const { path } of CATALOGUE.all) {
    assert.ok(page.includes(`.SS virtx ${path.join(" ").replaceAll("-", "\\-")}`), path.join(" "));
  }
  assert.match(page, /^\.TH VIRTX 1 .*"virtx 1\.2\.3"/);
  const { code, stdout, stderr } = await run(["groff", "-man", "-ww", "-Tascii", "-P-c"], { stdin: page });
  assert.deepEqual([code, stderr], [0, ""]);
  // deno-lint-ignore no-control-regex -- bold is a letter struck over itself
  assert.ok(stdout.replaceAll(/.\x08/g, "").includes("--bandwidth <size>"));
});

Deno.test("lib/docs/reference/cli.md is what virtx help --markdown prints", async () => {
  const page = new URL("../../../../lib/docs/reference/cli.md", import.meta.url);
  if (Deno.env.has("UPDATE_GOLDEN")) await Deno.writeTextFile(page, referencePage(CATALOGUE));
  assert.equal(await Deno.readTextFile(page), referencePage(CATALOGUE));
});

Deno.test("the reference page has a section for every command, with its examples", () => {
  const page = referencePage(CATALOGUE);
  for (const { path, examples } of CATALOGUE.all) {
    assert.ok(page.includes(`### ${path.join(" ")}\n`));
    for (const { command } of examples) assert.ok(page.includes(command));
  }
});

Deno.test("a feature's commands take their positions, and a wrong position is refused", () => {
  const command = { path: ["vm", "greet"], summary: "Greet a VM", examples: [], load: () => assert.fail() };
  const namesWith = (more: { readonly before?: string; readonly path?: readonly string[] }) =>
    catalogueOf([{ commands: [{ ...command, ...more }] }]).all.map(({ path }) => path.join(" "));
  assert.match(namesWith({ before: "vm get" }).join(), /vm list,vm greet,vm get,/);
  assert.equal(namesWith({ path: ["greet"] }).at(-1), "greet");
  assert.throws(() => namesWith({ before: "vm gte" }), /cannot precede "vm gte"/);
  assert.throws(() => namesWith({ path: ["vm", "get"] }), /declared twice/);
  assert.throws(() => namesWith({ path: ["mv", "greet"] }), /no command group "mv"/);
});
