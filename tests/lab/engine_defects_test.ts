// SPDX-License-Identifier: GPL-2.0-or-later
/** What a user sees of a VM that an engine defect endangers, and of one whose QEMU has died. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { FAST_POLLING, TestLab } from "./support/test_lab.ts";
import { CliHost } from "./support/cli_host.ts";
import { CRASH_LOGS, keepCrashLogs } from "./support/crash_logs.ts";
import { LabCluster } from "./support/lab_cluster.ts";

const FLAGS = "-q --memory 64MiB --cpu-model maximum";
const LIMITED =
  "name: limited\nmemory: 64MiB\ncpus: { model: maximum }\ndisks:\n  - { size: 8MiB, iops: 500 }\n";

Deno.test("exposed and crashed VMs are problems, and their jobs say so", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const problems = (code: string) =>
    `virtx problem list -o json | tr -d '\\n' | grep -o '"${code}".*' || echo none`;
  const output = (line: string) => desk.must(`${line} 2>&1`);
  const doctor = async () => JSON.parse((await desk.sh("virtxd doctor -o json")).stdout);
  const { defects } = (await doctor()).engines[0];
  const step = dependentSteps(t);
  const unlessFixed = (name: string, defect: string, fn: () => Promise<void>) =>
    defects.includes(defect) ? step(name, fn) : t.step({ name, ignore: true, fn });

  await unlessFixed(
    "a SATA disk that virsh has started needs a restart",
    "qemu_ata_trim_deadlock",
    async () => {
      const uuid = (await desk.must(`virtx vm create --name win ${FLAGS} --disk size=8MiB,bus=sata`)).trim();
      // Disks of other tools have no alias.
      await desk.must(
        `virsh dumpxml ${uuid} | grep -v '<alias' | virsh define /dev/stdin && virsh start ${uuid}`,
      );
      await desk.shows(
        problems("vm_exposed"),
        /"warning".*VM \\"win\\".*qemu_ata_trim_deadlock.*virtx vm restart/,
      );
      assert.match(JSON.stringify((await doctor()).advice), /VM \\"win\\" has a defect: it hangs/);
      const warning = /its QEMU has a defect: it hangs if the guest trims/;
      const preview = await cluster.daemon(1).fetch(`/vms/${uuid}/runstate/pause?dry_run=true`, {
        method: "POST",
      });
      assert.match(preview.headers.get("warning") ?? "", warning);
      for (const job of ["vm backup win", "snapshot create win first", "vm clone win twin", "vm pause win"]) {
        assert.match(await output(`virtx ${job}`), warning, job);
      }
      await desk.must("virtx vm resume win");
      const definition = await desk.must(`virsh dumpxml --inactive ${uuid}`);

      await desk.must("virtx vm restart win --force");
      const property = "qom-get /machine/peripheral/sata0-0-0 discard_granularity";
      assert.equal((await desk.must(`virsh qemu-monitor-command ${uuid} --hmp '${property}'`)).trim(), "0");
      assert.doesNotMatch(definition + await desk.must(`virsh dumpxml --inactive ${uuid}`), /qemu:/);
      await desk.shows(problems("vm_exposed"), /^none/);
      assert.doesNotMatch(await output("virtx vm backup win"), /defect/);

      await desk.must(
        "virtx snapshot create win memory --memory && virtx snapshot revert win memory --yes",
      );
      assert.equal((await desk.must(`virsh qemu-monitor-command ${uuid} --hmp '${property}'`)).trim(), "0");
      await desk.must("virtx vm kill win --yes");
    },
  );

  await unlessFixed("a limited disk never runs with an I/O thread", "qemu_throttled_job", async () => {
    await desk.host.exec(["tee", "/tmp/limited.yaml"], { stdin: LIMITED });
    await desk.must("virtx apply /tmp/limited.yaml --yes");
    const uuid = (await desk.must("virtx vm get limited --state -o 'template={uuid}'")).trim();
    // This is how 0.5.0 has defined it.
    const threaded = `s#<vcpu #<iothreads>1</iothreads>&#; s#type='qcow2'#& iothread='1'#`;
    await desk.must(`virsh dumpxml ${uuid} | sed "${threaded}" | virsh define /dev/stdin`);
    await desk.shows(`virtx vm modernize limited --dry-run 2>&1`, /I\/O thread/);
    await desk.must("virtx vm start limited");
    assert.doesNotMatch(await desk.must(`virsh dumpxml ${uuid}`), /iothread='1'/);
    await desk.must("virtx vm kill limited --yes && virtx vm modernize limited");
    await desk.must("virtx apply /tmp/limited.yaml --dry-run"); // it exits with 2 for a difference

    const free = (await desk.must(`virtx vm create --name free ${FLAGS} --disk size=8MiB --start`)).trim();
    const limit = "virtx vm update free --disk /vms/ds/free/disk0.qcow2,iops=100";
    assert.match(await output(limit), /at its next start: change the limits .* could crash/);
    assert.doesNotMatch(await desk.must(`virsh dumpxml ${free}`), /iops_sec/);
    await desk.must("virtx vm restart free --force");
    assert.match(await desk.must(`virsh dumpxml ${free}`), /<total_iops_sec>100</);
    await desk.must("virtx vm kill free --yes");
  });

  await unlessFixed("discards reach raw disks, but no qcow2 disk", "qemu_qcow2_discard_race", async () => {
    const disk = (file: string) => `--disk path=/vms/ds/${file},size=8MiB,man=managed,discard=yes`;
    const uuid = (await desk.must(`virtx vm create --name thin ${FLAGS} ${disk("a.qcow2")} ${disk("b.raw")}`))
      .trim();
    const discarding = async (flags = "") =>
      [...(await desk.must(`virsh dumpxml ${uuid} ${flags}`)).matchAll(/type='(\w+)'.*discard='unmap'/g)]
        .map(([, format]) => format);
    assert.match(await output("virtx vm start thin"), /its qcow2 disks do not discard/);
    await desk.must(`virtx vm update thin ${disk("c.qcow2")} --apply now-or-refuse`);
    assert.deepEqual(await discarding(), ["raw"]);
    assert.deepEqual(await discarding("--inactive"), ["qcow2", "raw", "qcow2"]);
    assert.doesNotMatch(await output("virtx vm get thin"), /discarding/);
    await desk.must(`virtx vm kill thin --yes && virsh start ${uuid}`);
    await desk.shows(problems("vm_exposed"), /"warning".*thin.*qemu_qcow2_discard_race.*virtx vm restart/);
    await desk.must("virtx vm kill thin --yes");
    await desk.shows(problems("vm_exposed"), /^none/);
  });

  const uuid = (await desk.must(`virtx vm create --name db ${FLAGS} --disk size=64MiB,prov=thin`)).trim();
  const signal = (name: string) => desk.must(`kill -${name} $(cat /run/libvirt/qemu/${uuid}.pid)`);

  await t.step(
    "a killed QEMU is a problem until the next start, also after a restart of virtxd",
    async () => {
      await desk.must(`qemu-io -c 'write -q 1M 32M' /vms/ds/db/disk0.qcow2 && virtx vm start db`);
      await signal("TERM");
      const killed = /"critical".*VM \\"db\\" is off.*terminating on signal 15 from pid/;
      await desk.shows(problems("vm_crashed"), killed);
      await cluster.killDaemon(1);
      await cluster.startDaemon(1);
      await desk.shows(problems("vm_crashed"), killed);
      await desk.must("virtx vm start db");
      await desk.shows(problems("vm_crashed"), /^none/);
    },
  );

  await step("a backup whose guest crashes says so, and a stop ends the problem", async () => {
    await signal("STOP"); // the backup then waits for it
    const backup = desk.sh("virtx vm backup db");
    await desk.shows("virtx operation list --vm db --state running", /backup/);
    await signal("KILL");
    const { stdout, stderr } = await backup; // it fails, or goes on without the guest
    assert.match(stdout + stderr, /guest has ended meanwhile, because QEMU crashed/);
    await desk.shows(problems("vm_crashed"), /QEMU crashed/);
    await desk.must("virtx vm stop db");
    await desk.shows(problems("vm_crashed"), /^none/);
  });

  await step("a live restore shows its disk's size, and says so if its guest crashes", async () => {
    await desk.must("virtx vm backup db");
    const copy = (await desk.must("virtx backup restore db --name copy --live --bandwidth 1MiB -q")).trim();
    const id = (await desk.must(`virtx operation list --vm ${copy} --state running -o name`)).trim();
    await desk.shows(`virsh blockjob ${copy} vda --info 2>&1`, /Block Pull/);
    await desk.shows("virtx vm get copy", /on storage, of 64 MiB/);
    await desk.must(`kill -KILL $(cat /run/libvirt/qemu/${copy}.pid)`);
    assert.match(
      await output(`virtx operation wait ${id}`),
      /its guest has ended meanwhile, because QEMU crashed/,
    );
  });

  await step("the lab keeps the logs of a QEMU that has died", async () => {
    await keepCrashLogs(lab.lab);
    const logs = await Deno.readTextFile(`${CRASH_LOGS}/${lab.name}-virt1.log`);
    assert.match(logs, new RegExp(`${uuid}.log <==[^]*reason=crashed[^]*the kernel <==`));
  });
});
