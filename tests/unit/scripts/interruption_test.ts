// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delay } from "../../../lib/std/delay.ts";
import { exists } from "../../../scripts/files.ts";
import { until } from "../../../scripts/lab/until.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { runPart } from "../../../scripts/test/run_part.ts";
import { onlyWaited } from "../../../scripts/test/transcript.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** A runner with two steps, of which the first waits for a command as scripts/stack.ts does. */
function runner(dir: TempDir) {
  const script = `trap "sleep 0.5; exit" TERM
    cd ${dir.path}; echo $$ >new; mv new pid
    for _ in $(seq 1200); do sleep 0.1; done`;
  const command = JSON.stringify(["sh", "-c", script]);
  const stack = `import { inTerminal } from "${ROOT}/scripts/root.ts"; await inTerminal(${command})`;
  const step = { files: [], duration: { wall: 1, cpu: 1 }, needs: [], isLab: false };
  const parts = [
    { ...step, name: "stack", command: ["eval", stack] },
    { ...step, name: "next", command: ["eval", `Deno.mkdirSync("${dir.at("next")}")`], exclusive: "alone" },
  ];
  return `import { Interruption } from "${ROOT}/scripts/test/interruption.ts";
    import { runPlan } from "${ROOT}/scripts/test/run_plan.ts";
    await runPlan(${JSON.stringify(parts)}, { signal: new Interruption().signal });`;
}

for (const signal of ["SIGTERM", "SIGINT"] as const) {
  Deno.test(`the runner ends what its parts have started before it ends itself, after a ${signal}`, async () => {
    await using dir = await TempDir.create();
    const args = ["eval", runner(dir)];
    await using child = new Deno.Command(Deno.execPath(), { args, cwd: ROOT, stderr: "piped" }).spawn();
    const pid = await until(
      "the command",
      () => Deno.readTextFile(dir.at("pid")).catch(() => undefined),
      60_000,
    );

    child.kill(signal);
    await delay(5);
    child.kill(signal); // as `deno task` does after a signal to the process group

    assert.match(await new Response(child.stderr).text(), RegExp(`interrupted by ${signal}`));
    assert.equal((await child.status).code, 1);
    assert.equal(await exists(`/proc/${pid.trim()}`), false);
    assert.equal(await exists(dir.at("next")), false);
  });
}

Deno.test("a part that hangs is ended, and fails as a time-out", async () => {
  const command = ["eval", "setInterval(() => {}, 1_000)"];
  const part = { name: "hung", command, files: [], duration: { wall: 1, cpu: 1 }, needs: [], isLab: false };
  const { success, output } = await runPart(part, { isPrinted: false, limitSeconds: 1 });
  assert.equal(success, false);
  assert.match(output, /Waited 1 s in vain for the part to end/);
  assert.ok(onlyWaited(output));
});
