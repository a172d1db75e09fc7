// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";

Deno.test("a backup job names its VMs, and run --wait reports each", async () => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = async (line: string, expected = 0): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(`${line} --server ${server}`);
    assert.equal(code, expected, `${line}: ${stderr}${stdout}`);
    return stdout;
  };
  const results = async (code?: number): Promise<string> =>
    JSON.parse(await virtx("backup job run j --wait -o json", code))
      .map(({ name, state, backup, reason }: Record<string, string>) => `${name} ${state} ${backup}${reason}`)
      .join("\n");
  for (const name of ["a", "b", "c"]) await virtx(`vm create --name ${name} --memory 64MiB --disk size=1MiB`);
  const later = new Date(Date.now() + 12 * 3_600_000).toISOString().slice(11, 16);

  assert.match(await virtx(`backup job set j --vm a --vm b --pool /vms --schedule ${later}`), /covers 2 VMs/);
  assert.match(await virtx("backup job set j --keep-last 3"), /covers 2 VMs/);
  const first = await results();
  assert.match(first, /^a completed \d{8}-\d{6}\nb completed \d{8}-\d{6}$/);
  assert.equal(await results(), first.replaceAll("completed", "unchanged"));

  await Deno.remove(root.at("ds/b/disk0.qcow2"));
  await virtx("backup job set j --vm b --vm c --yes");
  assert.match(await results(1), /^b failed .*does not exist\nc completed /);

  const file = root.at("job.yaml");
  const apply = async (coverage: string): Promise<string> => {
    await Deno.writeTextFile(file, `kind: backup-job\nname: j\nschedule: "${later}"\n${coverage}\n`);
    await virtx(`apply ${file} --yes`);
    await virtx(`apply ${file} --dry-run`);
    return await virtx("backup job list");
  };
  assert.match(await apply("only: [a]"), /1 by name/);
  assert.doesNotMatch(await apply("selector: all"), /by name/);
  await virtx("backup job run missing --wait", 4);
});
