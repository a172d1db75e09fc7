// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { golden } from "../support/fixtures.ts";

/** The directories of lib/, lowest first; each may import from itself and from those before it. */
const LAYERS: readonly string[] = [
  "std",
  "model",
  "placement",
  "diagnostics",
  "posix",
  "pki",
  "domain_xml",
  "libvirt",
  "iscsi",
  "serf",
  "wire",
  "cluster",
  "lease",
  "storage",
  "registry",
  "access",
  "secrets",
  "host",
  "vm",
  "scheduler",
  "http",
  "client",
  "peers",
  "problems",
  "api",
  "daemon",
  "cli",
  "page",
  "setup",
  "features",
  "recovery",
  "doctor",
  "serve",
  "main.ts",
];

/** Types count, too, and so do modules that are loaded later. */
const IMPORT = /(?:\bfrom|\bimport)\s*\(?\s*"(\.[^"]+)"/g;

const PAGE_ENTRY = "lib/page/page.tsx";

const ROOT = new URL("../../", import.meta.url);

interface Import {
  readonly file: string;
  readonly target: string;
}

/** All imports between the project's files below lib/. Paths are relative to the project. */
function importsOfLib({ withTypes = true } = {}): Promise<readonly Import[]> {
  return importsBelow("lib/", withTypes);
}

async function importsBelow(directory: string, withTypes: boolean): Promise<readonly Import[]> {
  const imports: Import[] = [];
  for await (const url of sources(new URL(directory, ROOT))) {
    const source = await Deno.readTextFile(url);
    const text = withTypes ? source : source.replaceAll(/^(import|export) type [^;]+;/gm, "");
    for (const [, specifier = ""] of text.matchAll(IMPORT)) {
      imports.push({ file: pathOf(url), target: pathOf(new URL(specifier, url)) });
    }
  }
  assert.ok(imports.length > 0);
  return imports;
}

async function* sources(directory: URL): AsyncGenerator<URL> {
  for await (const entry of Deno.readDir(directory)) {
    const url = new URL(entry.name + (entry.isDirectory ? "/" : ""), directory);
    if (entry.isDirectory) yield* sources(url);
    else if (/\.tsx?$/.test(entry.name)) yield url;
  }
}

function pathOf(url: URL): string {
  return url.href.slice(ROOT.href.length);
}

function layerOf(path: string): string {
  return path.split("/")[1] ?? "";
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/"));
}

/** The nodes of a graph from which a way leads back to them, sorted. */
function nodesInCircles(edges: readonly (readonly [from: string, to: string])[]): readonly string[] {
  const next = Map.groupBy(edges.filter(([from, to]) => from !== to), ([from]) => from);
  const isInCircle = (node: string) => {
    const reached = new Set<string>();
    const open = [node];
    for (let at = open.pop(); at !== undefined; at = open.pop()) {
      for (const [, to] of next.get(at) ?? []) {
        if (to === node) return true;
        if (!reached.has(to)) open.push(to);
        reached.add(to);
      }
    }
    return false;
  };
  return [...next.keys()].filter(isInCircle).sort();
}

Deno.test("imports point one way: from each layer to those below it", async () => {
  const rank = (path: string) => LAYERS.indexOf(layerOf(path));
  const wrong: string[] = [];
  for (const { file, target } of await importsOfLib()) {
    assert.notEqual(rank(file), -1, `${file} is in none of the layers`);
    if (!target.startsWith("lib/")) wrong.push(`${file} imports ${target}, which is outside lib/`);
    else if (rank(target) > rank(file) && !(file === PAGE_ENTRY && layerOf(target) === "features")) {
      wrong.push(`${file} may not import ${target}, which is in a higher layer`);
    }
  }
  assert.deepEqual(wrong, []);
});

/** The files that put the program together. Only they may name features. */
const COMPOSITION_ROOTS = ["lib/main.ts", "lib/serve/serve.ts", "lib/doctor/diagnosis.ts", PAGE_ENTRY];

function featureOf(path: string): string | undefined {
  return /^lib\/features\/([^/]+)\//.exec(path)?.[1];
}

Deno.test("the core imports no feature, and no feature imports another", async () => {
  const wrong = (await importsOfLib()).filter(({ file, target }) => {
    if (layerOf(target) !== "features" || COMPOSITION_ROOTS.includes(file)) return false;
    const isList = directoryOf(file) === "lib/features";
    return !isList && (featureOf(file) === undefined || featureOf(file) !== featureOf(target));
  });
  assert.deepEqual(wrong, []);
});

Deno.test("each feature imports the recorded directories of the core", async () => {
  const lines = new Set<string>();
  for (const { file, target } of await importsOfLib()) {
    const feature = featureOf(file);
    if (feature && layerOf(target) !== "features") lines.add(`${feature} ${directoryOf(target)}\n`);
  }
  const actual = [...lines].sort().join("");
  assert.equal(
    actual,
    golden("feature_imports.txt", actual),
    "if that is meant, repeat with UPDATE_GOLDEN=1",
  );
});

Deno.test("the CLI and the web UI load no server code", async () => {
  const server = /^lib\/(api|daemon|vm|registry|libvirt|features\/([^/]+\/)?(server|routes))[/.]/;
  const imports = Map.groupBy(await importsOfLib({ withTypes: false }), ({ file }) => file);
  const reached = new Set(["lib/cli/main.ts", "lib/features/cli.ts", PAGE_ENTRY]);
  const wrong: Import[] = [];
  for (const file of reached) {
    for (const edge of imports.get(file) ?? []) {
      if (server.test(edge.target)) wrong.push(edge);
      else reached.add(edge.target);
    }
  }
  assert.deepEqual(wrong, []);
  for (const side of ["cli", "web"]) {
    assert.ok(reached.values().some((file) => file.startsWith(`lib/features/backups/${side}/`)), side);
  }
});

Deno.test("no files import each other in a circle", async () => {
  const imports = [
    ...await importsOfLib(),
    ...await importsBelow("scripts/", true),
    ...await importsBelow("tests/", false),
  ];
  const found = nodesInCircles(imports.map(({ file, target }) => [file, target]));
  assert.deepEqual(found, []);
});

Deno.test("no directories of a layer import each other in a circle", async () => {
  const inside = (await importsOfLib()).filter(({ file, target }) => layerOf(file) === layerOf(target));
  const found = nodesInCircles(inside.map(({ file, target }) => [directoryOf(file), directoryOf(target)]));
  assert.deepEqual(found, []);
});

Deno.test("commands and screens name a route instead of building a request", async () => {
  const byHand = /server\.request\(|method: "[A-Z]+",|\bfetch\(["`]/;
  const found: string[] = [];
  const clients = /^lib\/(cli|page\/(actions|consoles|objects|screens)|features\/[^/]+\/(cli|web))\//;
  for await (const url of sources(new URL("lib/", ROOT))) {
    if (clients.test(pathOf(url)) && byHand.test(await Deno.readTextFile(url))) found.push(pathOf(url));
  }
  assert.deepEqual(found, [], "use Cluster.call or requestFor");
});
