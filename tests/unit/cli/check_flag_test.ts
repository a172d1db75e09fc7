// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

Deno.test("--dry-run of a start or delete prints its obstacle, and only --check fails by it", async () => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path, NO_COLOR: "1" };
  const virtx = (line: string) => runInProcess(line, { env });
  const codeOf = async (line: string) => (await virtx(line)).code;
  for (const line of ["idle", "busy --start"]) {
    assert.equal(await codeOf(`vm create ${line} --memory 64MiB --disk size=1MiB`), 0);
  }
  const states = async () => (await virtx("vm list -o template={name}:{state}")).stdout;
  const before = await states();

  for (
    const line of [
      "vm start busy",
      "vm start idle --host nowhere",
      "vm start idle --boot cdrom",
      "vm delete busy --yes",
    ]
  ) {
    const [dryRun, check] = [await virtx(`${line} --dry-run`), await virtx(`${line} --check`)];
    const real = await virtx(line);
    assert.notEqual(real.code, 0, line);
    assert.deepEqual([dryRun.code, check.code], [0, real.code], line);
    const [, reason = assert.fail(dryRun.stderr)] = /would be refused: (.*)/.exec(dryRun.stderr) ?? [];
    assert.ok(real.stderr.includes(reason), `${real.stderr} lacks ${reason}`);
    assert.equal(check.stderr, dryRun.stderr);
  }
  for (
    const line of ["vm start idle", "vm delete idle", "vm delete idle --storage", "vm delete busy --stop"]
  ) {
    const { code, stderr } = await virtx(`${line} --check`);
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stderr, /refused/);
  }
  assert.equal(await codeOf("vm start idle busy --check"), 1);
  assert.equal(await codeOf("vm delete busy --storage --dry-run"), 1);
  assert.equal(await states(), before);
});
