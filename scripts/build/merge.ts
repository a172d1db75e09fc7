// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The bundler makes a chunk for each set of commands that share some code, so one command loads over a
 * hundred, and each costs the runtime a file and two look-ups in its caches. This merges the chunks that the
 * same everyday commands load. So each of those loads the same code as before, from fewer files.
 */
import * as esbuild from "esbuild";

/** The code of a bundle's files by their names, as tune.ts leaves it. */
export type Chunks = ReadonlyMap<string, string>;

/** Source files that are loaded by `import()`, as paths from the root. */
export interface LoadedParts {
  /** What the client loads for each of its everyday commands. */
  readonly commands: readonly (readonly string[])[];
  /** It must not have to load the client's own code. */
  readonly daemon: readonly string[];
  /** They must load nothing more than before, since each has its own copy in memory. */
  readonly workers: readonly string[];
}

const STATIC_IMPORT = /^import (?:\{([^}]*)\} from )?"\.\/([\w.-]+\.js)";$/gm;
const LAZY_IMPORT = /\bimport\(String\("\.\/([\w.-]+\.js)"\)\)/g;

/**
 * @param main the name of the entry point
 * @throws Error if a part is not in the bundle
 */
export async function mergeClientChunks(chunks: Chunks, main: string, parts: LoadedParts): Promise<Chunks> {
  const reached = (sources: readonly string[], ...imports: readonly RegExp[]): Set<string> =>
    closureOf(chunks, sources.map((source) => entryOf(chunks, source)), imports);
  const workers = reached(parts.workers, STATIC_IMPORT, LAZY_IMPORT)
    .union(closureOf(chunks, [main], [STATIC_IMPORT]));
  const daemon = reached(parts.daemon, STATIC_IMPORT, LAZY_IMPORT);
  const commands = parts.commands.map((sources) => reached(sources, STATIC_IMPORT));
  const wanted = commands.reduce((all, one) => all.union(one), new Set<string>()).difference(workers);
  // Whoever loads a chunk also loads its imports, so these groups cannot import each other in a circle.
  const groups = Map.groupBy(
    [...wanted].sort(),
    (name) => [daemon, ...commands].map((loaded) => Number(loaded.has(name))).join(""),
  );
  for (const [loaders, members] of groups) {
    if (members.length > 1) chunks = await merge(chunks, members, `merged-${loaders}.js`);
  }
  return chunks;
}

/** The chunk that `import()` loads for a source file. The bundler names it after that file. */
function entryOf(chunks: Chunks, source: string): string {
  const prefix = `${source.slice(source.lastIndexOf("/") + 1, source.lastIndexOf("."))}-`;
  const hasSource = (name: string): boolean => chunks.get(name)?.includes(`// ${source}\n`) ?? false;
  const named = [...chunks.keys()].filter((name) => name.startsWith(prefix));
  // If other files import it too, its code is in a chunk of its own.
  const entry = named.find(hasSource) ??
    named.find((name) => importsOf(chunks, name, [STATIC_IMPORT]).some(hasSource));
  if (entry === undefined) throw new Error(`Nothing loads ${source} lazily: see scripts/build/bundle.ts`);
  return entry;
}

function importsOf(chunks: Chunks, name: string, kinds: readonly RegExp[]): readonly string[] {
  const code = chunks.get(name) ?? "";
  return kinds.flatMap((kind) => Array.from(code.matchAll(kind), (match) => match.at(-1) ?? ""));
}

function closureOf(chunks: Chunks, roots: readonly string[], kinds: readonly RegExp[]): Set<string> {
  const found = new Set(roots);
  for (const name of found) for (const imported of importsOf(chunks, name, kinds)) found.add(imported);
  return found;
}

/** Replaces a group of chunks by one file, which exports `name$3` for the `name` of its fourth member. */
async function merge(chunks: Chunks, members: readonly string[], merged: string): Promise<Chunks> {
  const group = new Set(members);
  const others = [...chunks].filter(([name]) => !group.has(name));
  // Searching for the names first saves the build some seconds.
  const importers = others.filter(([, code]) => members.some((member) => code.includes(member)));
  const exports = new Set(importers.flatMap(([, code]) => exportsFor(code, members)));
  const { outputFiles: [output] } = await esbuild.build({
    stdin: {
      contents: [...members.map((member) => `import "./${member}";`), ...[...exports].sort()].join("\n"),
    },
    bundle: true,
    write: false,
    format: "esm",
    target: "esnext",
    plugins: [{
      name: "chunks",
      setup(build): void {
        build.onResolve(
          { filter: /./ },
          ({ path }) => group.has(path.slice(2)) ? { path, namespace: "chunk" } : { path, external: true },
        );
        build.onLoad({ filter: /./, namespace: "chunk" }, ({ path }) => ({
          contents: withoutLaziness(chunks.get(path.slice(2)) ?? "", members),
        }));
      },
    }],
  });
  return new Map([
    ...others,
    ...importers.map(([name, code]) => [name, redirected(code, members, merged)] as const),
    [merged, output?.text ?? ""],
  ]);
}

/** The statements that export what another chunk needs of the members. */
function exportsFor(code: string, members: readonly string[]): readonly string[] {
  const statements: string[] = [];
  for (const [, list, name = ""] of code.matchAll(STATIC_IMPORT)) {
    const at = members.indexOf(name);
    if (at < 0) continue;
    statements.push(
      ...bindingsIn(list).map(({ from }) => `export { ${from} as ${from}$${at} } from "./${name}";`),
    );
  }
  for (const [, name = ""] of code.matchAll(LAZY_IMPORT)) {
    const at = members.indexOf(name);
    if (at >= 0) statements.push(`export * as module$${at} from "./${name}";`);
  }
  return statements;
}

/** Lets a member import the other members at once, since they end up in its own file. */
function withoutLaziness(code: string, members: readonly string[]): string {
  const imports = new Set<string>();
  const changed = code.replaceAll(LAZY_IMPORT, (lazy, name: string) => {
    const at = members.indexOf(name);
    if (at < 0) return lazy;
    imports.add(`\nimport * as module$${at} from "./${name}";`);
    return `Promise.resolve(module$${at})`;
  });
  return changed + [...imports].join("");
}

/** Lets a chunk import from the merged file instead of its members. */
function redirected(code: string, members: readonly string[], merged: string): string {
  return code.replaceAll(STATIC_IMPORT, (statement, list: string | undefined, name: string) => {
    const at = members.indexOf(name);
    if (at < 0) return statement;
    const names = bindingsIn(list).map(({ from, to }) => `${from}$${at} as ${to}`);
    return `import { ${names.join(", ")} } from "./${merged}";`;
  }).replaceAll(LAZY_IMPORT, (lazy, name: string) => {
    const at = members.indexOf(name);
    return at < 0 ? lazy : `import(String("./${merged}")).then(({ module$${at} }) => module$${at})`;
  });
}

/** Parses `a, b as c`. */
function bindingsIn(list: string = ""): readonly { readonly from: string; readonly to: string }[] {
  return list.split(",").map((binding) => binding.trim()).filter(Boolean).map((binding) => {
    const [from = "", to = from] = binding.split(" as ");
    return { from, to };
  });
}
