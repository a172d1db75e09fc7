// SPDX-License-Identifier: GPL-2.0-or-later
/** A cluster whose first host loses parts of its QEMU. host_offer_test.ts tries random ones. */
import assert from "node:assert/strict";
import { reduceQemu } from "../../scripts/lab/reduced_qemu.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { SMALL, untilUnstartable } from "../lab/support/reduced_hosts.ts";
import { FAST_POLLING, TestLab } from "../lab/support/test_lab.ts";

Deno.test("a host with a reduced QEMU refuses, replaces and reports what it lacks", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const output = async (line: string): Promise<string> => await desk.must(`${line} 2>&1`);
  const refusal = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await desk.sh(line);
    assert.notEqual(code, 0, `${line}\n${stdout}${stderr}`);
    return stdout + stderr;
  };
  const old = `${SMALL} --video qxl --machine pc-i440fx-6.2 --disk size=8MiB,bus=scsi`;
  const uuid = (await desk.must(`virtx vm create desk ${old} --host virt1 -q`)).trim();
  await desk.must(`virtx vm create safe ${SMALL} --secure-boot --disk size=8MiB --host virt1`);
  await desk.must("virtx vm backup safe && virtx vm start desk");
  await desk.must(`virtx vm create binned ${SMALL} --video qxl --disk size=8MiB --host virt1`);
  await desk.must("virtx vm delete binned --storage --yes");
  await reduceQemu(lab.host(1), {
    devices: ["lsi53c895a"],
    machines: ["pc-i440fx-6.2"],
    modules: ["hw-display-qxl"],
    firmware: "q35",
  });

  await t.step("a stranded VM is a problem while it still runs, and is not stopped for a start", async () => {
    await untilUnstartable(desk, [uuid]);
    const parts = /machine type pc-i440fx-6\.2.* SCSI controller lsilogic.* video card qxl/s;
    assert.match((await desk.sh("virtx problem list")).stdout, parts);
    assert.match(await refusal("virtx vm update desk --serial-ports 2 --dry-run"), /video card qxl/);
    assert.match(await refusal("virtx vm restart desk --force"), /video card qxl/);
    assert.match(await desk.must(`virsh domstate ${uuid}`), /running/);
    assert.match(await refusal("virtx vm kill desk --yes && virtx vm start desk"), parts);
  });

  await t.step("an update repairs it, which ends the problem", async () => {
    const repair = "--video vga --machine pc --disk /vms/ds/desk/disk0.qcow2,bus=sata";
    await desk.must(
      `virtx vm update desk ${repair} --yes && virtx vm start desk && virtx vm kill desk --yes`,
    );
    await untilUnstartable(desk, []);
  });

  await t.step("placement and migration pass over the host that lacks a part", async () => {
    const flags = `${SMALL} --video qxl --disk size=8MiB`;
    assert.match(await refusal(`virtx vm create other ${flags} --host virt1 --dry-run`), /video card qxl/);
    await desk.must(`virtx vm create other ${flags}`);
    await desk.shows("virtx vm get other --state -o 'template={host}'", /virt2/);
    assert.match(await refusal("virtx vm migrate other --host virt1"), /video card qxl/);
  });

  await t.step("an undelete takes the nearest hardware", async () => {
    assert.match(await output("virtx trash restore binned"), /qxl, so the VM gets vga/);
    await desk.must("virtx vm start binned && virtx vm kill binned --yes");
  });

  await t.step("a restore can change the setting that no host can provide", async () => {
    await reduceQemu(lab.host(1), { firmware: "plain" });
    assert.doesNotMatch(await output("virtx backup verify safe"), /not restore/, "the other host could");
    await reduceQemu(lab.host(2), { firmware: "plain" });
    await desk.shows("virtx backup verify safe 2>&1", /not restore.*Secure Boot/s);
    const restore = "virtx backup restore safe --name plain";
    const refused = await refusal(`${restore} --dry-run`);
    for (const text of [/not have UEFI firmware with Secure Boot/, /--no-secure-boot/]) {
      assert.match(refused, text);
    }
    await desk.must(`${restore} --no-secure-boot --video bochs && virtx vm start plain`);
    assert.match(await desk.must("virtx vm get plain"), /bochs/);
  });
});
