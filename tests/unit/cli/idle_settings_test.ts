// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

Deno.test("a setting that does nothing without another is saved with a warning", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const output = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return (stdout + stderr).replaceAll(/\s+/g, " ");
  };

  await t.step("a start order without autostart, and a retention without an interval", async () => {
    assert.match(
      await output("vm create web --memory 64MiB --disk 1MiB --start-order 1"),
      /turn on autostart/,
    );
    assert.doesNotMatch(await output("vm update web --start-order 2"), /turn on autostart/);
    assert.match(await output("vm update web --backup-keep 3"), /no effect without a backup interval/);
  });

  await t.step("a private team without a network", async () => {
    assert.match(await output("team create blue --private"), /no network of its own/);
    assert.doesNotMatch(await output("team create red --private --network bridge=br0"), /no network/);
  });
});
