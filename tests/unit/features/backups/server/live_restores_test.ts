// SPDX-License-Identifier: GPL-2.0-or-later
/** Live restores whose VM is off. tests/long has those in which QEMU copies. */
import assert from "node:assert/strict";
import { until } from "../../../../../scripts/lab/until.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";
import { dependentSteps } from "../../../../support/dependent_steps.ts";
import { run } from "../../../../support/run.ts";

Deno.test("an unfinished live restore keeps its backup and its writes", async (t) => {
  const step = dependentSteps(t);
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = async (line: string, succeeds = true): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(`${line} --server ${server}`);
    assert.equal(code === 0, succeeds, `${line}: ${stderr}${stdout}`);
    return succeeds ? stdout : (stderr + stdout).replace(/\s+/g, " ");
  };
  const refuses = async (line: string, why: RegExp): Promise<void> =>
    assert.match(await virtx(line, false), why);
  const diskOf = (vm: string): string => root.at(`ds/${vm}/disk0.qcow2`);
  const copied = (vm: string): Promise<unknown> =>
    until(
      `the copy of ${vm}`,
      async () => {
        const running = await (await fetch(`${server}/operations?state=running`)).json();
        return running.items.every(({ vmname }: { vmname: string }) => vmname !== vm) || undefined;
      },
      120_000,
      250,
    );

  const uuid = (await virtx("vm create -q --name db --memory 64MiB --disk size=2GiB")).trim();
  await run("qemu-io", "-c", "write -P 1 0 3M", "-c", "write -P 2 1535M 2M", diskOf("db"));
  const [{ backup }] = JSON.parse(await virtx("vm backup db -o json"));
  const saved = `ds/.virtxd/backups/${uuid}/${backup}/disk0.qcow2`;
  const deletion = `backup delete db ${backup} --yes`;

  await step("what needs the whole disk is refused by name", async () => {
    await refuses("backup restore db --name copy --bandwidth 1MiB", /needs a live restore/);
    // libvirt's test driver has no block jobs, so nothing is copied while the VM runs.
    await virtx("backup restore db --name copy --live");
    await refuses(deletion, /live restore of "\/vms\/ds\/copy\/disk0.qcow2" still needs it/);
    await refuses("vm clone copy clone", /still being copied/);
  });

  await step("a file that only names the same backup is no disk", async () => {
    await Deno.copyFile(diskOf("copy"), root.at("ds/other.qcow2"));
    await refuses("vm create --name other --memory 64MiB --disk /vms/ds/other.qcow2", /has a backing file/);
  });

  await step("the copy finishes while the VM is off, and keeps the disk thin", async () => {
    const overlay = { driver: "qcow2", backing: null, file: { driver: "file", filename: diskOf("copy") } };
    for (const image of [`json:${JSON.stringify(overlay)}`, diskOf("db")]) {
      await run("qemu-io", "-c", "write -P 3 64k 64k", "-c", "write -z 1M 64k", image);
    }
    await virtx("vm kill copy --yes");
    await copied("copy");
    await run("qemu-img", "compare", diskOf("db"), diskOf("copy"));
    assert.ok((await Deno.stat(diskOf("copy"))).size < 6 * 2 ** 20);
    assert.deepEqual(await Array.fromAsync(Deno.readDir(root.at("ds/.virtxd/streams"))), []);
  });

  await step("the trash keeps the pin, and damage is reported", async () => {
    await run("qemu-io", "-c", "write -P 9 1536M 512", root.at(saved));
    await virtx("backup restore db --name bad --live");
    // Without its source, the copy cannot finish before the VM is deleted.
    await until(
      "the verification",
      async () => /damaged/.test(await virtx("backup list db")) || undefined,
      120_000,
    );
    await Deno.rename(root.at(saved), root.at("away"));
    await virtx("vm kill bad --yes");
    await refuses("vm start bad", /its data is still in .* which is missing/);
    await virtx("vm delete bad --storage --yes");
    await Deno.rename(root.at("away"), root.at(saved));
    await refuses(deletion, /still needs it/);
    await virtx("trash restore bad --yes");
    await virtx("snapshot create bad first"); // waits for the copy
    await run("qemu-io", "-r", "-c", "read -P 1 0 3M", diskOf("bad"));
    assert.match(await (await fetch(`${server}/problems`)).text(), /disk_source_damaged.*checksum mismatch/);
    await virtx(deletion);
  });
});
