// SPDX-License-Identifier: GPL-2.0-or-later
/** What the texts in lib/ tell users to type must exist. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { AFTER_VM } from "../../lib/api/privacy/undeclared_terms.ts";
import { fieldLabel, labelledMessage } from "../../lib/cli/core/field_labels.ts";
import { withDerivedVerbs } from "../../lib/cli/parse/derived_verbs.ts";
import { findCommand } from "../../lib/cli/parse/synonyms.ts";
import { invalidRequest } from "../../lib/http/body.ts";
import { commandsInProse, withProseCommands } from "../support/prose_commands.ts";
import { suggestionsIn } from "../../lib/model/remedies/suggestions.ts";
import { ROOT } from "../../scripts/paths.ts";
import { CATALOGUE } from "../support/cli_catalogue.ts";
import { commandNamed } from "../support/cli_in_process.ts";
import { NOT_FOR_WEB, sweepRemedies, WEB } from "../support/remedy_sweep.ts";

const COMMANDS = withDerivedVerbs(CATALOGUE.all);
/** Words that follow "virtx" in a sentence about the program itself. */
const PROSE = /^(is|has|manages|users|on|it|shortly|with|and|or|in|to|for|from|by|can|does|that|there)$/;
const API_TERMS = /\b(GET|PUT|POST|DELETE) \/|\?\w+=|\bvmdef\b|\bosdisk\b|\bcpudef\b/;
/** The properties and calls whose texts document something, and the files that only have such texts. */
const REFERENCE = /^((description|summary|help|meaning|example):|(text|flag|integer|timestamp)\()/;
const REFERENCE_FILE = /\/(schema|wire|simulate)\/|\/engine_defects\.ts$/;
/** They write mail, chat messages and files, which have no fields. */
const FOR_PEOPLE_ONLY = /\/(notifications\/server\/(message|formats)|mount_units|udev_rules)\.ts$/;

interface Text {
  readonly path: string;
  readonly text: string;
  /** Whether it is an argument of a VirtxError. */
  readonly isError: boolean;
  /** Whether it documents the API, a setting or a code, and is thus no message. */
  readonly isReference: boolean;
  /** The commands that it declares for `msg`, and the rest of it. */
  readonly declared: readonly string[];
  readonly prose: string;
}

/** A command in the template `msg`. */
const DECLARED = /\[(?:remote |any )?(virtx [^\]]*)\]/g;

function isMsg(node: Deno.lint.Node): boolean {
  const parent = "parent" in node ? node.parent : undefined;
  return parent?.type === "TaggedTemplateExpression" && Object(parent.tag).name === "msg";
}

/** The text of a string expression, with X for what is computed. */
function textOf(node: Deno.lint.Node): string {
  if (node.type === "Literal" || node.type === "JSXText") {
    return typeof node.value === "string" ? node.value : "X";
  }
  if (node.type === "BinaryExpression") return textOf(node.left) + textOf(node.right);
  if (node.type === "Identifier" && node.name === "program") return "virtx";
  if (node.type !== "TemplateLiteral") return "X";
  const values = node.expressions.map(textOf);
  const text = node.quasis.map(({ cooked }, at) => cooked + (values[at] ?? "")).join("");
  return isMsg(node) ? text.replaceAll(/\n +/g, " ") : text;
}

function textsIn(path: string, source = Deno.readTextFileSync(`${ROOT}/${path}`)): readonly Text[] {
  if (!/virtx |VM [a-z]|program\}|--[a-z]/.test(source) && !API_TERMS.test(source)) return [];
  const found: Text[] = [];
  const collect = (node: Deno.lint.Node): void => {
    if (!("parent" in node) || node.parent.type === "BinaryExpression") return;
    const written = textOf(node);
    const text = isMsg(node) ? written.replaceAll(DECLARED, "$1") : written;
    const prose = isMsg(node) ? written.replaceAll(DECLARED, "_") : written;
    const declared = isMsg(node) ? Array.from(written.matchAll(DECLARED), ([, command = ""]) => command) : [];
    const call = isMsg(node) ? Object(node.parent).parent : node.parent;
    const isError = source.startsWith("new VirtxError", call.range[0]);
    const isReference = REFERENCE.test(source.slice(call.range[0], call.range[0] + 20)) ||
      REFERENCE_FILE.test(path);
    if (text.includes(" ") && !text.includes("[Service]")) {
      found.push({ path, text, isError, isReference, declared, prose });
    }
  };
  const visitor = { Literal: collect, TemplateLiteral: collect, BinaryExpression: collect, JSXText: collect };
  Deno.lint.runPlugin({ name: "texts", rules: { collect: { create: () => visitor } } }, path, source);
  return found;
}

function flagsIn(text: string): readonly string[] {
  return text.match(/(?<=(?:^|[ (])--)[a-z][a-z\d-]*(?![\w-])/g) ?? [];
}

/** The commands in a text that do not exist, and the flags that they lack. */
function unknownSuggestions(text: string): readonly string[] {
  const calls = text.matchAll(/(?<![\w/.-])virtx ([a-z](?:(?! virtx | -- | and | or |[.,:] )[^;()|\n`"])*)/g);
  return Array.from(calls).flatMap(([, line = ""]) => {
    const words = line.trim().replace(/[.?X]$/, "").split(/\s+/);
    const { command } = findCommand(words, CATALOGUE) ?? {};
    if (command === undefined) {
      const group = line.split(/X| --| </)[0]?.trim();
      const isGroup = COMMANDS.some(({ path }) => path.join(" ").startsWith(`${group} `));
      return isGroup || PROSE.test(words[0] ?? "") ? [] : [line];
    }
    const known = [...command.flags ?? [], ...CATALOGUE.commonFlags].flatMap((
      { name, alias },
    ) => [name, alias]);
    return flagsIn(line).filter((flag) => !known.includes(flag)).map((flag) =>
      `${command.path.join(" ")} --${flag}`
    );
  });
}

/** The commands of a server's text that could be remedies, but that it does not declare. */
function undeclaredCommands({ path, prose, isReference }: Text): readonly string[] {
  if (NOT_FOR_WEB.test(path) || WEB.test(path) || isReference || FOR_PEOPLE_ONLY.test(path)) return [];
  return commandsInProse(prose.replaceAll("[", " ")).map(({ text }) => `${path}: ${text}`);
}

Deno.test("the texts of lib/", async (t) => {
  const texts = globSync("lib/**/*.{ts,tsx}", { cwd: ROOT }).flatMap((path) => textsIn(path));

  await t.step("suggest only commands that exist, with flags that they have", () => {
    assert.ok(texts.filter(({ text }) => text.includes("virtx ")).length > 500);
    assert.deepEqual(
      texts.flatMap(({ path, text }) => unknownSuggestions(text).map((line) => `${path}: ${line}`)),
      [],
    );
  });

  await t.step("mention only flags that the client or the daemon has", () => {
    const flags = [...COMMANDS.flatMap(({ flags = [] }) => flags), ...CATALOGUE.commonFlags];
    const ofDaemon = [
      "tests/fixtures/cli/help.txt",
      "lib/setup/setup_help.ts",
      "lib/setup/setup_arguments.ts",
      "lib/setup/uninstall/arguments.ts",
    ]
      .flatMap((path) => flagsIn(Deno.readTextFileSync(`${ROOT}/${path}`).replaceAll('"', " ")));
    const known = new Set([...flags.flatMap(({ name, alias }) => [name, alias]), ...ofDaemon]);
    const otherProgram =
      /\b(virsh|systemctl|journalctl|usermod|groupadd|firewall-cmd|curl|libvirtd|wdmd|blockdev|qm|dracut)\b/;
    // The hints for other tools' habits name their flags.
    const unknown = texts.filter(({ path, text }) =>
      !otherProgram.test(text) && path !== "lib/cli/parse/foreign.ts"
    )
      .flatMap(({ path, text }) =>
        flagsIn(text).filter((flag) => !known.has(flag)).map((flag) => `${path}: --${flag}`)
      );
    assert.deepEqual(unknown, []);
  });

  await sweepRemedies(t, texts);

  await t.step("declare the commands that they suggest (see docs/internals/problems.md)", () => {
    assert.deepEqual(texts.flatMap(undeclaredCommands), []);
    const declared = texts.flatMap(({ declared }) => declared);
    assert.ok(declared.length > 200);
    assert.deepEqual(
      declared.filter((command) => suggestionsIn(withProseCommands(command)).length !== 1),
      [],
    );
  });

  await t.step('follow "VM" with no word that a private scope would take for a name (see AFTER_VM)', () => {
    const words = texts.filter(({ path, isReference }) =>
      !NOT_FOR_WEB.test(path) && !WEB.test(path) && !isReference
    )
      .flatMap(({ path, text }) =>
        Array.from(text.matchAll(/\bVM ([a-z]\w*)/g), ([, word = ""]) => ({ path, word }))
      );
    assert.deepEqual(words.filter(({ word }) => !AFTER_VM.has(word)), []);
  });

  await t.step("name no routes, query parameters or API fields in errors", () => {
    assert.deepEqual(texts.filter(({ text, isError }) => isError && API_TERMS.test(text)), []);
  });
});

Deno.test("no text gives a computed size in MiB, however large it is", () => {
  // Rates and constants are small.
  const rawSize = /\{(?!\s*[A-Z_]{3})[^{}]*\} MiB(?!\/s)/;
  const paths = globSync("lib/**/*.{ts,tsx}", { cwd: ROOT })
    .filter((path) => rawSize.test(Deno.readTextFileSync(`${ROOT}/${path}`)));
  assert.deepEqual(paths.sort(), [
    "lib/cli/commands/vm.ts", // an example of a template
    "lib/cli/output/human.ts", // chooses the unit
    "lib/placement/what_if.ts", // a name that programs read
  ]);
});

Deno.test("a command that is only prose is detected", () => {
  const found = (expression: string) =>
    textsIn("lib/vm/a.ts", `const why = ${expression};`).flatMap(undeclaredCommands);
  const inProse = [
    '"run virtx ha thaw"',
    "msg`run virtx ha thaw`",
    "`run [virtx ha thaw]`",
    '"run virtx " + "ha thaw"',
  ];
  for (const expression of inProse) assert.equal(found(expression).length, 1, expression);
  assert.deepEqual(found("msg`run [virtx ha\n  thaw]`"), []);
});

Deno.test("a wrong suggestion is detected", () => {
  for (const text of ["see virtx vm lst", "run virtx pool list.", "(virtx vm stop X --storage)"]) {
    assert.equal(unknownSuggestions(text).length, 1, text);
  }
});

Deno.test("the CLI shows flags and words instead of the API's fields", () => {
  const cases = [
    ["vm create", "vmdef.osdisk.prov", "disk 1 provisioning"],
    ["vm create", "vmdef.disks[0].size", "disk 2 size"],
    ["vm update", "vmdef.nets[0].vlanid", "NIC 1 VLAN"],
    ["backup job set", "keep.daily", "--keep-daily"],
    ["backup job set", "maxhosts", "--max-hosts"],
    ["token create", "scope.limits.vms", "--max-vms"],
    ["notify add", "to[1]", "--to"],
  ] as const;
  for (const [command, field, label] of cases) {
    const { flags } = commandNamed(command);
    assert.equal(fieldLabel(field, flags), label);
    const error = invalidRequest([{ field, message: "is wrong" }]);
    assert.equal(labelledMessage(error, flags), `The request is not valid: ${label} is wrong`);
  }
});
