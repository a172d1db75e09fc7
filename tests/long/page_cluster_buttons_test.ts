// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { ProblemButtons } from "../lab/support/problem_buttons.ts";
import { FAST_POLLING } from "../lab/support/test_lab.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";

Deno.test("the button of each problem of a cluster ends it", async (t) => {
  await using lab = await pageLab(2, true, {}, FAST_POLLING);
  const { cluster } = lab;
  const cli = await CliHost.set(cluster);
  await untilJoined(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const problems = new ProblemButtons(ui, () => cluster.daemon(1));

  await ui.job("high availability is thawed", "/ui/", async () => {
    await cli.must("virtx ha freeze");
    await problems.mends("ha_frozen", "Thaw HA");
  });

  await ui.job("a lack of room for a failover leads to the host that lacks it", "/ui/", async () => {
    const totalMiB = Number(await cli.must("awk '/MemTotal/ { print int($2 / 1024) }' /proc/meminfo"));
    await cli.must(`set -e; virtx host set virt2 --memory-reserve ${totalMiB - 16}MiB
      virtx vm create -q web --cpu-model maximum --memory 64MiB --disk size=8MiB --host virt1 --start
      virtx ha enable web --accept-no-watchdog`);
    await problems.mends("ha_no_capacity", "Host settings", async () => {
      await sees(problems.dialog, "Settings of virt2");
      await problems.confirm({ "Memory reserve": "" });
    });
    await cli.must("virtx vm kill web --yes");
  });

  await ui.job("a second host gets the CA", "/ui/", async () => {
    await cli.must("virtx ca set virt1 --yes");
    await problems.mends("ca_single_holder", "Share the CA");
  });

  await ui.job("a pool is checked again once it can be written", "/ui/", async () => {
    const other = await CliHost.set(cluster, 2);
    await cli.must("mkdir -p /vms/ds/nas /vms/export");
    for (const desk of [cli, other]) await desk.must("mount --bind /vms/export /vms/ds/nas");
    await cli.shows("virtx storage list", /nas +ok/);
    await other.must("umount /vms/ds/nas && mkdir /vms/wrong && mount --bind /vms/wrong /vms/ds/nas");
    await cli.sh("virtx storage add nas");
    await problems.listed("pool_check_failed", /virtx storage check \/vms\/ds\/nas$/);
    await other.must("umount /vms/ds/nas && mount --bind /vms/export /vms/ds/nas");
    await cli.shows("virtx storage list", /nas +ok/);
    await problems.mends("pool_check_failed", "Check pool");
  });

  await ui.job(
    "a host whose virtxd is down is not offered for removal, but a lost one is",
    "/ui/",
    async () => {
      await cluster.killDaemon(2);
      await problems.listed("host_unreachable", /^Its machine is up/);
      await cluster.host(2).crash();
      await problems.listed("host_unreachable", /virtx host remove virt2$/);
      await (await problems.line("host_unreachable")).locator(".remedy").waitFor();
      await sees(page, "Host is unreachable");
      await problems.mends("host_unreachable", "Remove host");
    },
  );
});
