// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { must } from "../../../../scripts/command.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";
import { haltAt, Victim } from "../../support/victim.ts";

Deno.test("a launch whose virtxd is killed is undone or finished, and says which", async (t) => {
  await using files = await TempDir.create();
  await must(["qemu-img", "create", "-f", "qcow2", files.at("image"), "8M"]);
  const image = await Deno.readFile(files.at("image"));
  const sums = `${createHash("sha512").update(image).digest("hex")}  debian-13-generic-amd64.qcow2\n`;
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host(1);
  const subnet = host.address.replace(/\.\d+$/, "");
  let stalls = true;
  await using mirror = Deno.serve({ hostname: `${subnet}.1`, port: 0, onListen() {} }, ({ url }) => {
    if (url.endsWith("SHA512SUMS")) return new Response(sums);
    return new Response(stalls ? new ReadableStream({ start: (body) => body.enqueue(image) }) : image);
  });
  await host.exec(["sh", "-c", "mkdir -p /etc/virtxd; cat >>/etc/virtxd/virtxd.toml"], {
    stdin: `image-mirror = "http://${subnet}.1:${mirror.addr.port}"\n`,
  });
  await using victim = new Victim(host);
  await victim.start();
  const cli = await CliHost.set(LabCluster.running(lab));

  const launch = async (): Promise<string> =>
    (await cli.must(`virtx launch debian web --memory 64MiB --cpus 1 --disk 16MiB --net bridge=br0 \
      --address ${subnet}.90/24 --no-wait -q`)).trim();
  /** Returns how the operation has ended for the next virtxd. */
  const crash = async (operation: string): Promise<string> => {
    victim.daemon.process.kill("SIGKILL");
    await victim.daemon.process.status;
    await victim.start();
    const { code, stderr } = await cli.sh(`virtx operation wait ${operation}`);
    return code === 0 ? "completed" : stderr;
  };
  const crashAt = async (point: string): Promise<string> => {
    await haltAt(host, point);
    const operation = await launch();
    await until(point, () => victim.daemon.process.output.includes("halted at a fault") || undefined, 60_000);
    return await crash(operation);
  };
  const requireNoVm = async (outcome: string, images: string): Promise<void> => {
    assert.match(outcome, /virtxd ended before the operation was done: it was undone/);
    assert.equal(await cli.must("virtx vm list -o name; virsh -q list --all --uuid"), "");
    assert.equal(await cli.must("virtx image list -o name"), images);
    assert.equal(await cli.must("find /vms/ds -type f -not -path '*/.virtxd/images/debian-13/*'"), "");
  };
  const requireRunningVm = async (outcome: string): Promise<void> => {
    assert.equal(outcome, "completed");
    assert.equal(await cli.must("virtx vm list -o 'template={name} {state}'"), "web running\n");
    await cli.must("virtx vm kill web --yes && virtx vm delete web --storage --yes");
  };

  await t.step("during the download, nothing remains", async () => {
    const operation = await launch();
    await cli.shows("find /vms/ds -name download", /download/);
    stalls = false;
    await requireNoVm(await crash(operation), "");
  });

  await t.step("before the image is published, nothing remains", async () => {
    await requireNoVm(await crashAt("image.converted"), "");
  });

  await t.step("before the VM is committed, only the complete image remains", async () => {
    await requireNoVm(await crashAt("create.defined"), "debian-13\n");
  });

  await t.step("once the VM is committed, it is started", async () => {
    await requireRunningVm(await crashAt("create.committed"));
  });

  await t.step("during the wait for SSH, the guest keeps running", async () => {
    const operation = await launch();
    await cli.shows(`virtx operation get ${operation} -o json`, /start SSH/);
    const guest = await cli.must("virsh -q list --id");
    const outcome = await crash(operation);
    assert.equal(await cli.must("virsh -q list --id"), guest);
    await requireRunningVm(outcome);
  });
});
