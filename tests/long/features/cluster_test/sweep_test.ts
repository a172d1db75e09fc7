// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { bootCd } from "../../../../lib/features/cluster_test/model/guest.ts";
import { TEST_FIELD, testName } from "../../../../lib/model/test_vm.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { run } from "../../../support/run.ts";
import { TempDir } from "../../../support/temp_dir.ts";

const TEST = "7a1de39b-2b7a-8d0f-9d5c-3c1b0f6f7a10";

Deno.test("virtxd deletes the VM, backup and CD of a test that its predecessor has not finished", async () => {
  await using root = await daemonStorage();
  await using home = await TempDir.create();
  {
    await using first = DaemonProcess.spawn(root);
    const { host } = await first.line("monitoring");
    await Deno.writeTextFile(
      root.at(`${host}.tests.json`),
      JSON.stringify([{ id: TEST, started: Date.now() }]),
    );
  }
  await using daemon = DaemonProcess.spawn(root, [], ["env", "VIRTX_TEST_TIME_SCALE=0.2"]);
  const env = { VIRTX_API_SERVER: await daemon.ready(), HOME: home.path };
  const virtx = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, stderr);
    return stdout.trim();
  };
  const leftovers = (): Promise<string> =>
    run("find", root.path, "-path", "*virtx-test*", "-o", "-name", "backup.json");
  const vm = `${testName(TEST)}-1`;
  const cd = home.at(`virtx-test.${TEST}.iso`);
  await Deno.writeFile(cd, bootCd());
  await virtx(`image add ${testName(TEST)} ${cd}`);
  for (const name of [vm, "bystander"]) {
    await virtx(`vm create --name ${name} --memory 64MiB --disk size=16MiB`);
  }
  await virtx(`vm backup ${vm}`);
  assert.match(await leftovers(), /backup.json/);

  await virtx(`vm update ${vm} --custom ${TEST_FIELD}=${TEST}`);
  await until(
    "the cleanup",
    async () =>
      await virtx("image list -o name") + await virtx("vm list -o name") === "bystander\ntest" || undefined,
    90_000,
    1_000,
  );
  await until("the last file to go", async () => await leftovers().catch(String) === "" || undefined, 30_000);
});
