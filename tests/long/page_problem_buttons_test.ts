// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { ProblemButtons } from "../lab/support/problem_buttons.ts";
import { FAST_POLLING } from "../lab/support/test_lab.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { createDiskWriter } from "../lab/support/disk_writer.ts";
import { assertPlainWords } from "../lab/support/plain_words.ts";
import { startNetworkAgent } from "../lab/support/network_agent.ts";
import { DrawnJobs } from "./support/drawn_jobs.ts";

const CREATE = "virtx vm create -q --cpu-model maximum --memory 32MiB";
const NEVER = "--schedule '0 0 29 2 *'";
const SSD = "/vms/ds/ssd";

Deno.test("the button of each problem of a single server ends it", async (t) => {
  await using lab = await pageLab(1, false, {}, FAST_POLLING);
  const cli = await CliHost.set(lab.cluster);
  await using _agent = await startNetworkAgent(cli.host);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const problems = new ProblemButtons(ui, () => lab.cluster.daemon(1));
  const { dialog } = problems;
  const trashed = async () => (await lab.api("GET /trash")).items.map(({ name }) => name);
  const fillPool = () => cli.sh(`cat /dev/zero >> ${SSD}/filler`);
  /** Leaves a VM with 8 MiB in the pool's trash. */
  const trashInPool = (name: string) =>
    cli.must(`set -e; ${CREATE} ${name} --disk path=${SSD}/${name}.qcow2,size=16MiB
      qemu-io -c 'write -q 0 8M' ${SSD}/${name}.qcow2; virtx vm delete ${name} --storage --yes`);
  await cli.must(`set -e; mkdir ${SSD}; mount -t tmpfs -o size=64m tmpfs ${SSD}
    ${CREATE} web --disk size=8MiB; ${CREATE} old --disk size=8MiB; virtx vm delete old --storage --yes`);
  await cli.shows("virtx storage list", /ssd +ok/);

  await ui.job("a full pool leads to its contents, and not to the trash of others", "/ui/", async () => {
    await fillPool();
    const { remedy } = await problems.listed("pool_full");
    assert.equal(remedy, `See virtx storage files ${SSD} for what takes the most space, or grow the pool`);
    await problems.press("pool_full", "Pool contents");
    await sees(page, "filler");
    await cli.must(`virtx trash empty --pool ssd --yes; rm ${SSD}/filler`);
    assert.deepEqual(await trashed(), ["old"]);
  });

  await ui.job("a full pool offers its own trash, with the gain", "/ui/", async () => {
    await cli.shows("virtx problem list -o json | grep -c pool_full", /^0/);
    await trashInPool("big");
    await fillPool();
    await problems.listed("pool_full", /^Run virtx trash empty --pool \/vms\/ds\/ssd to free [89] MiB/);
    await (await problems.line("pool_full")).getByRole("button", { name: "Pool is full" }).click();
    await ui.look("problem-pool-full");
    await problems.mends("pool_full", "Empty the pool's trash", async () => {
      await sees(dialog, /This frees \d+ MiB in \/vms\/ds\/ssd\. It deletes big /);
      assert.deepEqual(await ui.command(), ["trash", "empty", "--pool", SSD]);
      await ui.look("problem-pool-trash");
      await problems.confirm();
    });
    assert.deepEqual(await trashed(), ["old"]);
  });
  await cli.must(`rm -f ${SSD}/filler`);

  const jobs = new DrawnJobs(ui);

  jobs.add("a paused guest leads to the pool that is full", async () => {
    await trashInPool("bigger");
    const uuid = await createDiskWriter(cli, "writer", `${SSD}/writer.raw`);
    await fillPool();
    await cli.must("virtx vm start writer");
    await lab.cluster.daemon(1).until(uuid, Runstate.paused);
    await problems.listed("vm_io_error", /^Free space in pool \/vms\/ds\/ssd/);
    await problems.mends("vm_io_error", "Pool contents", async () => {
      await ui.press("Empty trash");
      await problems.confirm();
      // The guest would fill any pool.
      await cli.must(`mount -o remount,size=300m ${SSD}`);
    });
    await cli.must("virtx vm kill writer --yes; virtx trash empty --pool ssd --yes");
    assert.deepEqual(await trashed(), ["old"]);
  });

  jobs.add("a crashed VM is started", async () => {
    await cli.must(`virtx vm start web && kill $(cat /run/libvirt/qemu/${await lab.uuidOf("web")}.pid)`);
    await problems.listed("vm_crashed", /^Run virtx vm start web, or keep it off with virtx vm stop web$/);
    await problems.mends("vm_crashed", "Start");
    await cli.must("virtx vm kill web --yes");
  });

  jobs.add("an isolation is mended, and ended", async () => {
    await cli.must(`${CREATE} guest --disk size=8MiB --net bridge=br0 --start && virtx vm isolate guest`);
    const uuid = await lab.uuidOf("guest");
    await cli.must(`virsh domif-setlink ${uuid} $(virsh -q domiflist ${uuid} | awk '{print $1}') up`);
    await problems.mends("vm_isolation_broken", "Isolate");
    await problems.mends("vm_isolated", "Reconnect");
    await cli.must("virtx vm kill guest --yes");
  });

  jobs.add("an unfiltered NIC is adopted", async () => {
    await cli.must(`${CREATE} front --disk size=8MiB --net bridge=br0 --custom tier=front &&
      virtx vm delete front --storage --yes && virtx firewall create front --tag tier=front &&
      virtx trash restore front`);
    await problems.mends("nic_unfiltered", "Adopt NICs");
  });

  jobs.add("a VM that is too large gets less memory, and no advice about other hosts", async () => {
    await cli.must("virtx vm create -q huge --cpu-model maximum --memory 2TiB --disk size=8MiB");
    const { remedy } = await problems.listed("vm_too_large");
    assert.match(remedy, /^Give VM "huge" less than .* with virtx vm update huge --memory SIZE$/);
    await problems.mends("vm_too_large", "Edit VM", () => problems.setMemory("64 MiB"));
  });

  jobs.add("a backup job is made to select its VM again", async () => {
    await cli.must(`set -e; ${CREATE} shop --disk size=1MiB
      virtx backup job set dbs --selector name=shop --pool /vms ${NEVER}; virtx backup job run dbs`);
    await cli.shows("virtx backup list shop -o wide", /job dbs/);
    await cli.shows("virtx vm update shop --name pg --yes && virtx backup job run dbs && echo done", /done/);
    await problems.mends("backup_uncovered", "Edit job", () => problems.confirm({ "Name contains": "pg" }));
    await cli.must(`virtx backup job set dbs --selector name=nothing --exclude pg`);
    await problems.mends("backup_job_empty", "Edit job", () => problems.confirm({ "Name contains": "web" }));
  });

  jobs.add("a VM that virsh has undefined is registered again", async () => {
    await cli.must(
      `${CREATE} lost --disk size=1MiB && virsh undefine $(virtx vm get lost -o 'template={uuid}')`,
    );
    await problems.mends("vm_undefined", "Register VM");
  });

  jobs.add("a network is checked once its uplink is back", async () => {
    await cli.must(`set -e; ip link add spare type bridge; ip link set spare up
      virtx network create lan --bridge spare; ${CREATE} lan1 --disk size=1MiB --net lan --start
      ip link del spare`);
    await problems.mends("network_failed", "Check network", async () => {
      await cli.must("ip link add spare type bridge && ip link set spare up");
      await problems.confirm();
    });
    await cli.must("virtx vm kill lan1 --yes");
  });

  jobs.add("a backup target is checked once it is back", async () => {
    await cli.must(`set -e; mkdir -p /vms/ds/offsite
      echo a-long-password | virtx backup target add usb /vms/ds/offsite/repo
      mv /vms/ds/offsite/repo/config /vms/ds/offsite/; ! virtx backup target check usb`);
    await problems.listed("backup_target_failed", /virtx backup target check usb$/);
    await cli.must("mv /vms/ds/offsite/config /vms/ds/offsite/repo/");
    await problems.mends("backup_target_failed", "Check target");
  });

  jobs.add("a refusal, a failed operation and each screen are in the web UI's words", async () => {
    await cli.sh(`${CREATE} tagged --disk size=1MiB --net bridge=br0,vlan=20`);
    await cli.sh(`${CREATE} twin --disk path=/vms/ds/missing.qcow2,man=unmanaged`);
    await cli.must("virtx vm backup web");
    await page.goto("/ui/operations");
    await sees(page, /Add network/);
    await sees(page, /\(VLAN 20\), and connect the NIC to it with “Network”/);
    await ui.look("words-operations");
    await page.goto("/ui/backups/list");
    await ui.press("Restore web");
    await sees(dialog, /The replaced disks go to the trash for \d+ hours/);
    await ui.look("words-restore");
    const web = `vms/${await lab.uuidOf("web")}`;
    for (
      const path of [
        ...[
          "",
          "vms",
          "hosts",
          "operations",
          "storage/pools",
          "storage/trash",
          "backups/list",
          "backups/jobs",
        ],
        ...["backups/report", "networks/list", "ha/status", web, `${web}/backups`, `${web}/activity`],
      ]
    ) {
      await page.goto(`/ui/${path}`);
      await ui.settled();
      await assertPlainWords(page);
    }
  });

  jobs.add("a hung guest is killed", async () => {
    const uuid = await lab.uuidOf("web");
    await cli.must(`virtx vm start web && kill -STOP $(cat /run/libvirt/qemu/${uuid}.pid)`);
    await cli.sh("virtx vm pause web");
    await problems.mends("vm_unresponsive", "Kill");
  });

  await jobs.run(1);
});
