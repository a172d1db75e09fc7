// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../../lib/model/enums.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab } from "../lab/support/page_lab.ts";
import { ProblemButtons } from "../lab/support/problem_buttons.ts";
import { FAST_POLLING } from "../lab/support/test_lab.ts";
import { addressTowards } from "../support/smtp_server.ts";

const CREATE = "virtx vm create -q --cpu-model maximum --disk size=8MiB";

Deno.test("the button of each rare problem of a single server ends it", async (t) => {
  await using lab = await pageLab(1, false, {}, FAST_POLLING);
  const { cluster } = lab;
  const cli = await CliHost.set(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const problems = new ProblemButtons(ui, () => cluster.daemon(1));

  await ui.job("overcommitted memory leads to the largest VM", "/ui/", async () => {
    const totalMiB = Number(await cli.must("awk '/MemTotal/ { print int($2 / 1024) }' /proc/meminfo"));
    for (const [name, share] of [["small", 0.5], ["large", 0.7]] as const) {
      await cli.must(`virsh autostart $(${CREATE} ${name} --memory ${Math.floor(share * totalMiB)}MiB)`);
    }
    await problems.listed("host_overcommitted", /^Free .* virtx vm update large --memory SIZE, .* RATIO$/);
    await problems.mends("host_overcommitted", "Edit VM", () => problems.setMemory("64 MiB"));
    await cli.must("virtx vm delete small large --storage --now --yes");
  });

  await ui.job("a guest that a restart has left off is kept off", "/ui/", async () => {
    await cli.must(`set -e; ip link add spare type bridge; ip link set spare up
      ${CREATE} web --memory 32MiB --net bridge=spare --start; virtx vm restart web --no-wait`);
    const uuid = await lab.uuidOf("web");
    await cli.shows("cat /var/lib/virtxd/*owed.json", /restart/);
    // Its firmware ignores the request to shut down.
    await cli.must(`ip link del spare && virsh destroy ${uuid}`);
    await problems.mends("guest_interrupted", "Keep off");
    await cluster.daemon(1).until(uuid, Runstate.poweroff);
  });

  await ui.job("a drain that has nowhere to go is given up", "/ui/", async () => {
    await cli.must(`${CREATE} stays --memory 32MiB --start`);
    await cli.sh("virtx host drain virt1 --yes --no-wait");
    await problems.listed(
      "drain_stalled",
      /^Give up with virtx host resume virt1, or stop the remaining VMs$/,
    );
    await problems.mends("drain_stalled", "Exit maintenance");
    await cli.must("virtx vm kill stays --yes");
  });

  await ui.job("a receiver that is back is tested", "/ui/", async () => {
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

  await ui.job("a file in the trash that nobody has deleted is restored", "/ui/", async () => {
    await cli.must(`set -e; ${CREATE} old --memory 32MiB; virtx vm delete old --storage --yes
      for file in /vms/ds/.virtxd/trash/*/0; do echo other >> $file; done`);
    // The trash is checked at each start.
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await problems.mends("trash_foreign_file", "Restore from the trash");
  });
});
