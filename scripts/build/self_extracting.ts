// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { must } from "../command.ts";
import { BUNDLE_MAIN } from "./bundle.ts";
import { replaceFile } from "./replace_file.ts";
import { writeAll } from "../../lib/std/bytes.ts";

/** The flags that prevent `deno run` from reading, downloading or writing anything but the program. */
export const ISOLATION_FLAGS = ["--quiet", "--no-config", "--no-lock", "--no-remote", "--no-npm"];

/** Scripts that run once on the host, after unpacking. */
const WARM_UP = "warm.js", COMPACT = "compact.js";

/**
 * The runtime keeps its caches in SQLite, and ends without closing them. So their write-ahead logs stay, and
 * each start would read up to 8 MB of them. This script moves the logs into the databases.
 */
const COMPACT_SCRIPT = `import { DatabaseSync } from "node:sqlite";
const directory = Deno.env.get("DENO_DIR");
for (const { name } of Deno.readDirSync(directory)) {
  if (!name.endsWith("-wal")) continue;
  const database = new DatabaseSync(directory + "/" + name.slice(0, -"-wal".length));
  database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
}
`;

export interface SelfExtractingParts {
  /** The Deno executable, which runs as `deno run <flags> main.js <arguments>`. */
  readonly runtime: string;
  /** The cache for its compressed form, because compressing takes longer than everything else. */
  readonly packedRuntime: string;
  /** The directory with main.js and its imports. JavaScript files only. */
  readonly program: string;
  /** The program's permission flags, without spaces or quotes. */
  readonly flags: readonly string[];
  readonly output: string;
}

/**
 * Creates the executable if `deno compile` cannot: launcher.sh, followed by the runtime and the program. The
 * same parts give the same bytes, so that a host unpacks an unchanged build only once.
 */
export async function assemble(parts: SelfExtractingParts): Promise<void> {
  await using scratch = await scratchDirectory();
  await packRuntime(parts.runtime, parts.packedRuntime);
  const packedProgram = `${scratch.path}/program.tar.gz`;
  const reproducible = [
    "--sort=name",
    "--mtime=@0",
    "--owner=0",
    "--group=0",
    "--numeric-owner",
    "--mode=400",
  ];
  const files = (await Array.fromAsync(Deno.readDir(parts.program))).map(({ name }) => name).sort();
  await Deno.writeTextFile(`${scratch.path}/${WARM_UP}`, warmUp(files));
  await Deno.writeTextFile(`${scratch.path}/${COMPACT}`, COMPACT_SCRIPT);
  await must([
    "tar",
    ...reproducible,
    ...["--use-compress-program=gzip -n", `--file=${packedProgram}`, "--create"],
    ...[`--directory=${parts.program}`, ...files],
    ...[`--directory=${scratch.path}`, WARM_UP, COMPACT],
  ]);

  const programFiles = [
    ...await Promise.all(files.map((name) => nameAndSize(parts.program, name))),
    await nameAndSize(scratch.path, WARM_UP),
    await nameAndSize(scratch.path, COMPACT),
  ];
  const runtime = await Deno.readFile(parts.packedRuntime);
  const program = await Deno.readFile(packedProgram);
  const sha256 = createHash("sha256").update(runtime).update(program).digest("hex");
  const launcher = fillIn(await Deno.readTextFile(new URL("launcher.sh", import.meta.url)), {
    ID: sha256.slice(0, 16),
    SHA256: sha256,
    RUNTIME_PACKED: String(runtime.length),
    RUNTIME_BYTES: String((await Deno.stat(parts.runtime)).size),
    PROGRAM_FILES: programFiles.map(({ name }) => name).join(" "),
    PROGRAM_STATS: programFiles.map(({ size }) => `400 ${size}`).join("\n"),
    COMPACT_FLAGS: [...ISOLATION_FLAGS, "--allow-env", "--allow-read", "--allow-write"].join(" "),
    FLAGS: [...ISOLATION_FLAGS, ...parts.flags].join(" "),
  });

  using file = await Deno.open(parts.output, { write: true, create: true, truncate: true, mode: 0o755 });
  for (const part of [launcher, runtime, program]) await writeAll(file, part);
}

/**
 * Replaces @NAMES@ by their values, and @PAYLOAD_AT@ by the length of the result, which has a fixed width.
 */
function fillIn(template: string, values: Readonly<Record<string, string>>): Uint8Array {
  const text = template.replace(
    /@([A-Z0-9_]+)@/g,
    (mark, name: string) => name === "PAYLOAD_AT" ? mark : values[name] ?? mark,
  );
  const offset = "@PAYLOAD_AT@";
  const bytes = new TextEncoder().encode(text).length;
  return new TextEncoder().encode(text.replace(offset, String(bytes + 1).padEnd(offset.length)));
}

async function nameAndSize(directory: string, name: string): Promise<{ name: string; size: number }> {
  return { name, size: (await Deno.stat(`${directory}/${name}`)).size };
}

/**
 * Returns a script that loads all modules except the entry point, which would start the program. This fills
 * the runtime's caches.
 */
function warmUp(files: readonly string[]): string {
  return files.filter((name) => name.endsWith(".js") && name !== BUNDLE_MAIN).map((name) =>
    `import "./${name}";\n`
  ).join("");
}

async function packRuntime(runtime: string, packed: string): Promise<void> {
  const { mtime } = await Deno.stat(runtime);
  try {
    const existing = await Deno.stat(packed);
    if (existing.mtime && mtime && existing.mtime > mtime) return;
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  await replaceFile(packed, async (untried) => {
    const gzip = new Deno.Command("gzip", { args: ["-nc", runtime], stdout: "piped" }).spawn();
    await Deno.writeFile(untried, gzip.stdout);
    if (!(await gzip.status).success) throw new Error(`gzip could not compress "${runtime}"`);
  });
}

async function scratchDirectory(): Promise<{ path: string } & AsyncDisposable> {
  const path = await Deno.makeTempDir({ prefix: "virtxd-build-" });
  return { path, [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }) };
}
