// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { parse } from "../../lib/cli/parse/parse.ts";
import { parseDoctorArguments } from "../../lib/doctor/doctor.ts";
import { CANCELLABLE } from "../../lib/model/operation.ts";
import { parseServeArguments } from "../../lib/serve/serve_arguments.ts";
import { parseSetupArguments, type SetupCommand } from "../../lib/setup/setup_arguments.ts";
import { parseUninstallArguments } from "../../lib/setup/uninstall/arguments.ts";
import { ROOT } from "../../scripts/paths.ts";
import { MANUAL, prose, readPages, shellBlocks } from "../support/manual.ts";
import { CATALOGUE } from "../support/cli_catalogue.ts";

const PAGES = readPages();
const INDEX = `${MANUAL}/README.md`;
const GENERATED = /\/reference\/(cli|configuration|vm-definition|errors|metrics|engine-defects)\.md$/;
const HANDWRITTEN = [...PAGES].filter(([path]) => !GENERATED.test(path));
const README_MAX_BYTES = 8_000;
const SETUP: readonly SetupCommand[] = ["init", "join", "leave", "install", "recover"];
const SOURCES = ["lib", "scripts", "tests"].flatMap((top) =>
  readdirSync(`${ROOT}/${top}`, { recursive: true, encoding: "utf8" }).map((path) => `/${top}/${path}`)
);
const SOURCE_PATH = /(?<![\w/.*-])(?:(?:lib|scripts|tests)\/[\w./-]*\w|\w[\w./-]*\.tsx?\b)/g;
/** These only look like source paths: a placeholder, a group of tests, and an example's output. */
const NOT_SOURCES = ["lib/features/NAME", "tests/unit/others", "virtx.ts"];

/** The local links on a page, with targets relative to the project. */
function links(path: string, text: string): { target: string; anchor: string | undefined }[] {
  return Array.from(
    prose(text).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g),
    ([, file, anchor]) => ({ target: file ? join(dirname(path), file) : path, anchor }),
  );
}

/** The anchors that GitHub gives to the headings. */
function anchors(text: string): string[] {
  return Array.from(
    prose(text).matchAll(/^#+ (.+)$/gm),
    ([, title = ""]) => title.toLowerCase().replaceAll(/[^\w -]/g, "").replaceAll(" ", "-"),
  );
}

function linkErrors(path: string, text: string): string[] {
  return links(path, text).flatMap(({ target, anchor }) => {
    if (!existsSync(`${ROOT}/${target}`)) return `${path}: ${target} does not exist`;
    // The packages install the manual without the source around it.
    if (path.startsWith(MANUAL) && !target.startsWith(MANUAL)) return `${path}: ${target} is not installed`;
    const isFound = anchor === undefined || anchors(PAGES.get(target) ?? "").includes(anchor);
    return isFound ? [] : `${path}: ${target} has no #${anchor}`;
  });
}

/** The words of each call of virtx or virtxd in a shell script. */
function calls(script: string): string[][] {
  const call = /(?:^|[|(;&]) *(?:\w+=\S* )*(?:\S*\/)?(virtxd? (?:[^\n#|()<>;&'"]|'[^']*'|"[^"]*")+)/gm;
  return Array.from(
    script.replaceAll("\\\n", " ").replaceAll(/(^| )#.*/gm, "").matchAll(call),
    ([, line = ""]) => line.match(/(?:[^\s'"]|'[^']*'|"[^"]*")+/g) ?? [],
  ).map((words) => words.map((word) => word.replaceAll(/['"]/g, "")));
}

/** What the executable's own parsers object to. */
function usageErrors([program, ...args]: readonly string[]): string[] {
  const [first = "", ...rest] = args;
  const setup = SETUP.find((command) => command === first);
  const request = program === "virtx"
    ? parse(args, CATALOGUE)
    : setup !== undefined
    ? parseSetupArguments(setup, rest)
    : first === "doctor"
    ? parseDoctorArguments(rest)
    : first === "uninstall"
    ? parseUninstallArguments(rest)
    : parseServeArguments(args);
  if (request.kind !== "mistake") return [];
  const messages = "messages" in request ? request.messages : [request.message];
  return messages.map((message) => `${program} ${args.join(" ")}: ${message}`);
}

/** Code blocks must be complete commands. Inline code may omit `virtx`, arguments and values. */
function commandErrors(text: string): string[] {
  const inline = Array.from(prose(text).matchAll(/`([^`]+)`/g), ([, code = ""]) => code.replace(/\s+/g, " "))
    .map((code) => CATALOGUE.nouns.some(({ name }) => code.startsWith(`${name} `)) ? `virtx ${code}` : code);
  return [
    ...shellBlocks(text).flatMap(calls).flatMap(usageErrors),
    ...inline.flatMap(calls).flatMap(usageErrors).filter((error) => !/ is missing| needs /.test(error)),
  ];
}

/** The source paths in a text that do not exist. A TypeScript file may lack its leading directories. */
function missingSources(text: string): string[] {
  return (text.match(SOURCE_PATH) ?? []).filter((path) =>
    !NOT_SOURCES.includes(path) && !existsSync(`${ROOT}/${path}`) &&
    !SOURCES.some((source) => source.endsWith(`/${path}`))
  );
}

Deno.test("every link in the manual leads to an existing page and heading", () => {
  assert.deepEqual([...PAGES].flatMap(([path, text]) => linkErrors(path, text)), []);
});

Deno.test("the index lists every page", () => {
  const listed = ["README.md", INDEX, ...links(INDEX, PAGES.get(INDEX) ?? "").map(({ target }) => target)];
  assert.deepEqual([...PAGES.keys()].filter((path) => !listed.includes(path)), []);
});

Deno.test("the README is short, and starts with its commands", () => {
  const readme = PAGES.get("README.md") ?? "";
  const bytes = new TextEncoder().encode(readme).length;
  assert.ok(bytes <= README_MAX_BYTES, `README.md has ${bytes} bytes`);
  assert.match(readme.split("\n", 20).join("\n"), /task demo[^]*task test/);
});

Deno.test("the commands and flags in the manual exist", () => {
  assert.ok(HANDWRITTEN.flatMap(([, text]) => shellBlocks(text)).flatMap(calls).length > 100);
  const errors = HANDWRITTEN.flatMap(([path, text]) => commandErrors(text).map((why) => `${path}: ${why}`));
  assert.deepEqual(errors, []);
});

Deno.test("broken links and commands are detected", () => {
  for (const link of ["none.md", "install.md#none", "#none", "../main.ts"]) {
    assert.equal(linkErrors(INDEX, `[text](${link})`).length, 1, link);
  }
  const scripts = [
    "virtx vm get",
    "virtx vm list \\\n  --none",
    "true | virtx none",
    "virtxd init --none",
    "virtxd doctor --none",
    "/usr/bin/virtxd --none",
  ];
  for (
    const text of [...scripts.map((line) => "```sh\n" + line + "\n```"), "`vm none`", "`vm get\n--none`"]
  ) {
    assert.equal(commandErrors(text).length, 1, text);
  }
});

Deno.test("the source paths in the manual exist", () => {
  const errors = [...PAGES].flatMap(([page, text]) => missingSources(text).map((path) => `${page}: ${path}`));
  assert.deepEqual(errors, []);
});

Deno.test("missing and moved source paths are detected", () => {
  const wrong = ["none.tsx", "lab/manual_test.ts", "nual_test.ts", "scripts/none.sh", "lib/none"];
  const right = ["main.ts", "unit/manual_test.ts", "lib/docs/", "/var/lib/none"];
  assert.deepEqual(missingSources([...wrong, ...right].map((path) => `\`${path}\``).join(" ")), wrong);
});

Deno.test("the manual lists the operations that can always be cancelled", () => {
  const page = PAGES.get(`${MANUAL}/reference/api.md`) ?? "";
  const list = /cancels\sthese\soperations:([^.]+)/.exec(page)?.[1];
  assert.deepEqual(list?.match(/\w+/g), CANCELLABLE.toSorted());
});
