// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { FREE_FAILURES } from "../../lib/features/accounts/model/wrong_codes.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { enrolledAccount } from "../lab/support/accounts.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { ProblemButtons } from "../lab/support/problem_buttons.ts";
import { FAST_POLLING } from "../lab/support/test_lab.ts";
import { addressTowards } from "../support/smtp_server.ts";
import { DrawnJobs } from "./support/drawn_jobs.ts";

const CREATE = "virtx vm create -q --cpu-model maximum --disk size=8MiB";
const SMALL_POOL = "/vms/ds/small";

Deno.test("the button of each rare problem of a single server ends it", async (t) => {
  await using lab = await pageLab(1, false, {}, FAST_POLLING);
  const { cluster } = lab;
  const cli = await CliHost.set(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const problems = new ProblemButtons(ui, () => cluster.daemon(1));

  const jobs = new DrawnJobs(ui);

  jobs.add("overcommitted memory leads to the largest VM", async () => {
    const totalMiB = Number(await cli.must("awk '/MemTotal/ { print int($2 / 1024) }' /proc/meminfo"));
    for (const [name, share] of [["small", 0.5], ["large", 0.7]] as const) {
      await cli.must(`virsh autostart $(${CREATE} ${name} --memory ${Math.floor(share * totalMiB)}MiB)`);
    }
    await problems.listed("host_overcommitted", /^Free .* virtx vm update large --memory SIZE, .* RATIO$/);
    await problems.mends("host_overcommitted", "Edit VM", () => problems.setMemory("64 MiB"));
    await cli.must("virtx vm delete small large --storage --now --yes");
  });

  jobs.add("a guest that a restart has left off is kept off", async () => {
    await cli.must(`set -e; ip link add spare type bridge; ip link set spare up
      ${CREATE} web --memory 32MiB --net bridge=spare --start; virtx vm restart web --no-wait`);
    const uuid = await lab.uuidOf("web");
    await cli.shows("cat /var/lib/virtxd/*owed.json", /restart/);
    // Its firmware ignores the request to shut down.
    await cli.must(`ip link del spare && virsh destroy ${uuid}`);
    await problems.mends("guest_interrupted", "Keep off");
    await cluster.daemon(1).until(uuid, Runstate.poweroff);
  });

  jobs.add("a drain that has nowhere to go is given up", async () => {
    await cli.must(`${CREATE} stays --memory 32MiB --start`);
    await cli.sh("virtx host drain virt1 --yes --no-wait");
    await problems.listed(
      "drain_stalled",
      /^Give up with virtx host resume virt1, or stop the remaining VMs$/,
    );
    await problems.mends("drain_stalled", "Exit maintenance");
    await cli.must("virtx vm kill stays --yes");
  });

  jobs.add("a receiver that is back is tested", async () => {
    const hostname = await addressTowards(cli.host.address);
    let status = 500;
    await using receiver = Deno.serve(
      { hostname, port: 0, onListen() {} },
      () => new Response("", { status }),
    );
    await cli.must(`virtx notify add ops http://${hostname}:${receiver.addr.port}/hook &&
      kill $(cat /run/libvirt/qemu/$(${CREATE} db --memory 32MiB --start).pid)`);
    await problems.mends("notification_failing", "Send a test", async () => {
      status = 200;
      await problems.confirm();
    });
    await cli.must("virtx notify delete ops --yes && virtx vm stop db");
  });

  jobs.add("an account whose password is stolen is reset", async () => {
    const [login] = await enrolledAccount(cluster.daemon(1), "eve");
    for (let attempt = 0; attempt <= FREE_FAILURES; attempt++) {
      await assert.rejects(cluster.daemon(1).json("POST", "/login", { ...login, passcode: "000000" }));
    }
    await problems.mends("login_codes_wrong", "Reset user", async () => {
      await problems.dialog.locator("[type=submit]").click();
      await sees(problems.dialog, /invitation/i);
    });
  });

  /** Makes a VM with 64 MiB of data and its backup. Returns the backup's file. */
  const backedUp = async (name: string): Promise<string> => {
    await cli.must(`set -e; virtx vm create -q ${name} --cpu-model maximum --memory 32MiB \\
      --disk path=/vms/ds/${name}.qcow2,size=128MiB
      qemu-io -c 'write -q -P 7 0 64M' /vms/ds/${name}.qcow2; virtx vm backup ${name}`);
    return (await cli.must(`ls /vms/ds/.virtxd/backups/${await lab.uuidOf(name)}/*/disk0.qcow2`)).trim();
  };
  const moveDiskTo = async (pool: string): Promise<void> => {
    await ui.press(/^Move \S+\.qcow2$/);
    await problems.confirm({ Pool: pool });
  };
  await cli.must(`mkdir ${SMALL_POOL} && mount -t tmpfs -o size=160m small ${SMALL_POOL}`);
  await cli.shows("virtx storage list", /small +ok/);

  jobs.add("a disk whose copy waits for room is moved", async () => {
    await backedUp("shop");
    await cli.must(`virtx backup restore shop --name shop2 --pool ${SMALL_POOL} --live --bandwidth 2MiB`);
    await cli.must(
      `fallocate -l $(($(df -m --output=avail ${SMALL_POOL} | tail -1) - 17))M ${SMALL_POOL}/filler`,
    );
    await problems.mends("disk_copy_paused", "Move disk", () => moveDiskTo("/vms"));
    await cli.must(`rm ${SMALL_POOL}/filler; virtx vm kill shop2 --yes`);
  });

  jobs.add("a disk from a damaged backup is accepted by a move", async () => {
    await cli.must(`qemu-io -c 'write -q -P 9 60M 512' ${await backedUp("blog")}`);
    await cli.must("virtx backup restore blog --name blog2 --live");
    await problems.mends("disk_source_damaged", "Move disk", () => moveDiskTo(SMALL_POOL));
    await cli.must("virtx vm kill blog2 --yes");
  });

  jobs.add("low memory leads to the largest guest", async () => {
    await cli.must(`${CREATE} hog --memory 256MiB --start`);
    // The lab's hosts share the machine's memory, so the kernel's answer is replaced.
    await cli.must(`set -e; sed 's/^MemAvailable:.*/MemAvailable: 65536 kB/' /proc/meminfo >/run/meminfo
      mount --bind /run/meminfo /proc/meminfo`);
    await problems.listed("host_memory_low", /^The largest guest is VM "hog" with .* the memory$/);
    await problems.mends("host_memory_low", "Edit VM", async () => {
      await problems.setMemory("64 MiB");
      await cli.must("umount -l /proc/meminfo && virtx vm kill hog --yes");
    });
  });

  jobs.add("a file in the trash that nobody has deleted is restored", async () => {
    await cli.must(`virtx trash empty --all --yes; set -e
      ${CREATE} old --memory 32MiB; virtx vm delete old --storage --yes
      for file in /vms/ds/.virtxd/trash/*/0; do echo other >> $file; done`);
    await page.goto("about:blank"); // a page would fail to load its scripts
    // The trash is checked at each start.
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await problems.mends("trash_foreign_file", "Restore from the trash");
  });

  await jobs.run(1);
});
