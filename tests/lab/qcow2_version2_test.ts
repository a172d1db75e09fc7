// SPDX-License-Identifier: GPL-2.0-or-later
/** A qcow2 file of version 2 cannot store dirty bitmaps. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const FILE = "/vms/ds/old.qcow2";
const ADVICE = /old\.qcow2 is a qcow2 file of version 2.*qemu-img amend -f qcow2 -o compat=1\.1/;

Deno.test("a VM with a qcow2 file of version 2 is backed up in full, and is told the remedy", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const virtx = (line: string) => cli.must(`virtx ${line} 2>&1`);
  const createOld = (file: string) =>
    cli.must(`qemu-img create -f qcow2 -o compat=0.10 ${file} 8M && qemu-io -c 'write -P 7 0 1M' ${file}`);
  await createOld(FILE);
  const uuid = (await cli.must(
    `virtx vm create old --memory 64MiB --disk path=${FILE},man=managed --disk size=8MiB -q --start`,
  )).trim();
  const requireMerged = async () => {
    assert.doesNotMatch(await cli.must(`virsh dumpxml ${uuid}`), /<source.*\.layer-|<mirror/);
    assert.doesNotMatch(await cli.must("ls -R /vms/ds"), /\.layer-/);
  };

  await step("its other disk still gets increments, and the backup restores", async () => {
    assert.match(await virtx("vm backup old"), ADVICE);
    const second = await virtx("vm backup old");
    assert.match(second, ADVICE);
    assert.equal(second.match(/in full/g)?.length, 1);
    assert.match(second, /; old\.qcow2 in full/);
    await virtx("backup restore old --name restored");
    await cli.must(`qemu-img compare -U ${FILE} /vms/ds/restored/disk0.qcow2`);
  });

  await step("below a snapshot it is copied in full too, so that the snapshot can be deleted", async () => {
    await virtx("snapshot create old one");
    assert.match(await virtx("vm backup old"), ADVICE);
    await virtx("snapshot delete old one --yes");
    await requireMerged();
    await virtx("vm clone old copy");
    await requireMerged();
  });

  for (const isRunning of [true, false]) {
    await step(
      `the bitmap of an earlier release does not keep a ${isRunning ? "running" : "stopped"} VM from merging`,
      async () => {
        await virtx("snapshot create old two");
        await cli.must(`virsh checkpoint-create-as ${uuid} virtxd-earlier --diskspec vdb,checkpoint=no`);
        await cli.must(`virsh checkpoint-delete ${uuid} virtxd-earlier --metadata`);
        await cli.must(`virsh destroy --graceful ${uuid}`);
        await cli.shows("virtx vm get old -o 'template={state}'", /off|stopped/);
        if (isRunning) await virtx("vm start old");
        await virtx("snapshot delete old two --yes");
        await requireMerged();
      },
    );
  }

  await step("the remedy brings increments", async () => {
    await cli.must(
      `qemu-img amend -f qcow2 -o compat=1.1 ${FILE} && virtx vm start old && virtx vm backup old`,
    );
    assert.match(await virtx("vm backup old"), /only the changes/);
  });

  await step("an import names such a file, and a move of the running disk replaces it", async () => {
    const file = "/var/lib/libvirt/old.qcow2";
    await createOld(file);
    const disk = `<disk type="file"><driver type="qcow2"/><source file="${file}"/><target dev="vda"/></disk>`;
    const xml =
      `<domain type="qemu"><name>legacy</name><memory unit="MiB">64</memory><os><type>hvm</type></os><devices>${disk}</devices></domain>`;
    await cli.must(`echo '${xml}' | virsh define /dev/stdin && virsh start legacy`);
    await cli.shows("virtx vm import legacy --dry-run 2>&1", ADVICE);
    assert.match(await virtx("vm import legacy --yes"), ADVICE);
    assert.match(await virtx("vm backup legacy"), ADVICE);
    await virtx(`vm move-disk legacy ${file} /vms/ds/legacy.qcow2`);
    await virtx("vm backup legacy");
    assert.match(await virtx("vm backup legacy"), /only the changes/);
  });
});
