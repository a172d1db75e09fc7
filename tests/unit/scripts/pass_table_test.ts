// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import project from "../../../deno.json" with { type: "json" };
import { withProvenance } from "../../../scripts/build/provenance.ts";
import { git } from "../../../scripts/git.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { platformLines } from "../../../scripts/release/platform_report.ts";
import type { Outcome } from "../../../scripts/test/outcome.ts";
import { PassRecorder } from "../../../scripts/test/pass_recorder.ts";
import { addPasses, type LastPass, PASS_TABLE, readPassTable } from "../../../scripts/test/pass_table.ts";
import { TempDir } from "../../support/temp_dir.ts";

const FILE = "tests/kvm/some_test.ts";
const PASSED: Outcome = { passed: 2, failed: 0, failures: [] };

/** Changes a file and commits it. Returns the commit. */
async function commit(clone: TempDir, path: string): Promise<string> {
  await Deno.writeTextFile(clone.at(path), "\n", { append: true });
  await git(["add", "--all"], clone.path);
  const settings = [
    "user.name=Test",
    "user.email=test@example.invalid",
    "commit.gpgSign=false",
    "core.hooksPath=/dev/null",
  ];
  await git([...settings.flatMap((setting) => ["-c", setting]), "commit", "--message=Change"], clone.path);
  return (await git(["rev-parse", "HEAD"], clone.path)).join();
}

async function builtClone(): Promise<TempDir> {
  const clone = await TempDir.create();
  await git(["init"], clone.path);
  for (const path of ["dist", "scripts/test"]) await Deno.mkdir(clone.at(path), { recursive: true });
  await Deno.writeTextFile(clone.at(".gitignore"), "/dist/\n");
  await commit(clone, "main.ts");
  await build(clone);
  return clone;
}

async function build(clone: TempDir): Promise<void> {
  await withProvenance(clone.path, () => Promise.resolve("compiled"));
}

Deno.test("a platform's pass is entered with its release, commit and form, and replaces the one before", async () => {
  await using clone = await builtClone();
  await (await PassRecorder.start(clone.path, {})).add({ files: [FILE] }, PASSED);
  const head = await commit(clone, "README.md"); // the executable stays valid
  const whole = await PassRecorder.start(clone.path, { VIRTX_TEST_LONG: "1", VIRTX_TEST_SEED: "7" });
  await whole.add({ files: [FILE] }, { ...PASSED, skipped: ["one"] });
  const gating = ["tests/lab/a_test.ts", "tests/long/a_test.ts", "tests/stock/upgrade_test.ts"];
  await whole.add({ files: gating }, PASSED);
  await whole.add({ files: ["tests/kvm/other_test.ts"], stack: "sid" }, PASSED);
  assert.deepEqual(await readPassTable(clone.at(PASS_TABLE)), [
    { file: FILE, version: project.version, commit: head, form: "compiled", skipped: 1 },
  ]);
});

Deno.test("a run that proves nothing about a commit is not entered, and the runner says why", async () => {
  await using clone = await builtClone();
  const start = (env: Record<string, string> = {}): Promise<PassRecorder> =>
    PassRecorder.start(clone.path, env);
  const assertNotEntered = async (
    recorder: PassRecorder,
    reason: RegExp,
    outcome: Outcome = PASSED,
  ): Promise<void> => {
    await recorder.add({ files: [FILE] }, outcome);
    assert.deepEqual(await readPassTable(clone.at(PASS_TABLE)), []);
    assert.match(recorder.notes.join(), reason);
  };
  await assertNotEntered(await start(), /^$/, { ...PASSED, failed: 1 });
  await assertNotEntered(await start(), /^$/, { ...PASSED, passed: 0, skipped: ["all"] });
  await assertNotEntered(await start({ VIRTX_TEST_CASES: "one" }), /VIRTX_TEST_CASES/);
  await assertNotEntered(await start({ VIRTX_TEST_EXECUTABLE: "/old" }), /VIRTX_TEST_EXECUTABLE/);

  const beforeEdit = await start();
  await Deno.writeTextFile(clone.at("main.ts"), "edited");
  await assertNotEntered(beforeEdit, /main\.ts is not committed/);
  await build(clone);
  await git(["checkout", "main.ts"], clone.path);
  await assertNotEntered(await start(), /not built from this commit/);

  await build(clone);
  const beforeCommit = await start();
  await commit(clone, "main.ts");
  await assertNotEntered(beforeCommit, /commit has changed/);
  await assertNotEntered(await start(), /not built from this commit/);
});

Deno.test("the table keeps the passes of runners that write at once", async () => {
  await using directory = await TempDir.create();
  const passes = ["a", "b", "c", "d"].map((file) => ({
    file,
    version: "0.7.0",
    commit: "0".repeat(40),
    form: "compiled",
    skipped: 0,
  }));
  await Promise.all(passes.map((pass) => addPasses(directory.at("table"), [pass])));
  assert.deepEqual(await readPassTable(directory.at("table")), passes);
});

Deno.test("a release lists each platform in one line, with the releases on which it has last passed", () => {
  const files = ["kvm/a", "kvm/b", "san/a", "stock/a", "stock/b"].map((name) => `tests/${name}_test.ts`);
  const passes = files.filter((_, at) => [0, 1, 4].includes(at))
    .map((file): LastPass => ({ file, version: "0.7.0", commit: "", form: "compiled", skipped: 0 }));
  assert.deepEqual(platformLines(files, passes), [
    "kvm: 0.7.0",
    "san: no pass on record",
    "stock: 0.7.0 (1 of 2 files), no pass on record (1 of 2 files)",
  ]);
});

Deno.test("the project's table of passes can be read", async () => {
  await assert.doesNotReject(readPassTable(`${ROOT}/${PASS_TABLE}`));
});
