// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { run } from "../../../scripts/command.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { failuresIn, onlyWaited, summary } from "../../../scripts/test/transcript.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** What a real run of `deno test` over these tests prints. */
async function transcriptOf(tests: string): Promise<string> {
  await using dir = await TempDir.create();
  await Deno.writeTextFile(dir.at("some_test.ts"), tests);
  const argv = [Deno.execPath(), "test", "--no-config", "--no-check", "--allow-run", dir.path];
  const { stdout, stderr } = await run(argv, { cwd: dir.path });
  return stdout + stderr;
}

Deno.test("an account has what failed and why, a rejection that nobody awaits too, and not what passed", async () => {
  const account = failuresIn(
    await transcriptOf(`
    Deno.test("good", () => {});
    Deno.test("bad", () => { throw new Error("the reason"); });
    Deno.test("forgetful", () => { void Promise.reject(new Error("nobody listens")); });
  `),
  );
  assert.match(account, /bad => [^]*the reason[^]*nobody listens/);
  assert.doesNotMatch(account, /good/);
});

Deno.test("the last lines of a run that breaks off are kept", async () => {
  const account = failuresIn(
    await transcriptOf('Deno.test("fatal", () => { Deno.kill(Deno.pid, "SIGKILL"); });'),
  );
  assert.match(account, /fatal/);
  assert.equal(
    failuresIn(Array.from({ length: 99 }, (_, n) => `line ${n}`).join("\n")).split("\n").length,
    40,
  );
});

Deno.test("the summary names each failure with its reason, and is short enough for the end of a log", async () => {
  const account = failuresIn(
    await transcriptOf(`
    import assert from "node:assert/strict";
    Deno.test("bad", () => { throw new Error("the reason"); });
    Deno.test("with steps", async (t) => {
      await t.step("inner", () => { assert.equal(1, 0, "exit code 1 after:\\nline 1\\nline 2\\nthe end"); });
    });
    Deno.test("forgetful", () => { void Promise.reject(new Error("nobody listens")); });
  `),
  );
  const told = summary([account]);
  assert.match(told, /^bad => .*\nerror: Error: the reason\nwith steps \.\.\. inner => /);
  assert.match(told, /exit code 1 after:\nline 1\nline 2\nthe end\n[^]*\(uncaught error\)\n.*nobody listens/);
  assert.doesNotMatch(told, /^\s+at |throw new/m);

  const lines = (count: number) => Array.from({ length: count }, (_, n) => `line ${n}`).join("\n");
  for (const accounts of [[lines(99)], Array(99).fill(account), [account, lines(30)]]) {
    assert.ok(summary(accounts).split("\n").length <= 25);
  }
  assert.match(summary([`== deno task check\n${lines(99)}`]), /^== deno task check\n[^]*\n…\n[^]*line 98$/);
  assert.match(summary(Array(99).fill(account)), /… and \d+ more$/);
});

Deno.test("a run that only waited too long is told from one that saw something wrong", async () => {
  const until = `${ROOT}/scripts/lab/until.ts`;
  const waits = `
    import { until, within } from "${pathToFileURL(until)}";
    import { must } from "${pathToFileURL(`${ROOT}/scripts/command.ts`)}";
    Deno.test("slow", async (t) => {
      await t.step("step", async () => void await until("Godot", () => undefined, 10));
    });
    Deno.test("late", () => within(10, "Godot", new Promise(() => {})));
    Deno.test("ended", async () => void await must(["sleep", "60"], { timeoutMs: 10 }));
  `;
  assert.equal(onlyWaited(await transcriptOf(waits)), true);
  const wrong = 'Deno.test("wrong", () => { throw new Error("1 is not 2"); });';
  assert.equal(onlyWaited(await transcriptOf(waits + wrong)), false);
  const failing = 'Deno.test("failing", async () => void await must(["false"]));';
  assert.equal(onlyWaited(await transcriptOf(waits + failing)), false);
  assert.equal(onlyWaited(await transcriptOf('Deno.test("good", () => {});')), false);
});
