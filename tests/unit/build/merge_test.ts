// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as esbuild from "esbuild";
import { type Chunks, mergeClientChunks } from "../../../scripts/build/merge.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** A chunk that notes when it is loaded. */
function chunk(name: string, code: string): [string, string] {
  return [`${name}.js`, `${code}\nglobalThis.loadedChunks?.push("${name}");\n`];
}

const lazily = (name: string) => `() => import(String("./${name}.js"))`;

const CHUNKS: Chunks = new Map([
  chunk(
    "main",
    `export const get = ${lazily("get-A")};
export const rare = ${lazily("rare-A")};
export const serve = ${lazily("serve-A")};`,
  ),
  chunk(
    "get-A",
    `import {
  Failure,
  name as errorName
} from "./chunk-errors.js";
import { name } from "./chunk-table.js";
import "./chunk-posix.js";
// lib/get.ts
const details = ${lazily("details-A")};
const names = [errorName, name];
export { details, Failure, names };`,
  ),
  chunk("details-A", `// lib/details.ts\nexport const name = "details";`),
  chunk("rare-A", `import { name } from "./chunk-table.js";\nexport { name };`),
  chunk("serve-A", `import { Failure } from "./chunk-errors.js";\n// lib/serve.ts\nexport { Failure };`),
  chunk("worker-A", `import "./chunk-posix.js";\n// lib/worker.ts`),
  chunk(
    "chunk-errors",
    `import "./chunk-codes.js";\nclass Failure {}\nconst name = "errors";\nexport { Failure, name };`,
  ),
  chunk("chunk-codes", ""),
  chunk("chunk-table", `const name = "table";\nexport { name };`),
  chunk("chunk-posix", ""),
]);

const PARTS = {
  commands: [["lib/get.ts", "lib/details.ts"]],
  daemon: ["lib/serve.ts"],
  workers: ["lib/worker.ts"],
};

Deno.test("merged chunks work as before, and the daemon loads none of the client's", async () => {
  await using _esbuild = { [Symbol.asyncDispose]: esbuild.stop };
  const merged = await mergeClientChunks(CHUNKS, "main.js", PARTS);
  assert.deepEqual(
    [...merged.keys()].sort(),
    ["chunk-posix.js", "main.js", "merged-01.js", "merged-11.js", "rare-A.js", "serve-A.js", "worker-A.js"],
  );
  await using dir = await TempDir.create();
  for (const [name, code] of merged) await Deno.writeTextFile(dir.at(name), code);
  const loadedChunks: string[] = [];
  Object.assign(globalThis, { loadedChunks });
  using _global = { [Symbol.dispose]: () => void Reflect.deleteProperty(globalThis, "loadedChunks") };

  const main = await import(`file://${dir.at("main.js")}`);
  const daemon = await main.serve();
  assert.deepEqual(loadedChunks, ["main", "chunk-codes", "chunk-errors", "serve-A"]);
  const get = await main.get();
  assert.equal(get.Failure, daemon.Failure);
  assert.deepEqual(get.names, ["errors", "table"]);
  assert.equal((await get.details()).name, "details");
  assert.equal((await main.rare()).name, "table");
  assert.equal(new Set(loadedChunks).size, loadedChunks.length);
});

Deno.test("a command that has moved fails the build", async () => {
  await assert.rejects(
    mergeClientChunks(CHUNKS, "main.js", { ...PARTS, commands: [["lib/moved/get.ts"]] }),
    /Nothing loads lib\/moved\/get\.ts lazily/,
  );
});
