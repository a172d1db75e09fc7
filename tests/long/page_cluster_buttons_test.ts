// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../scripts/lab/host.ts";
import { startSerf } from "../../scripts/lab/services.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { FuseStorage } from "../lab/support/fuse_storage.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { ProblemButtons } from "../lab/support/problem_buttons.ts";
import { FAST_POLLING } from "../lab/support/test_lab.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { DrawnJobs } from "./support/drawn_jobs.ts";

const POOL = "/vms/ds/nas";
const KEYRING = "/etc/serf/keyring.json";
const KEY_ROTATION = "/var/lib/virtxd/serf/rotation.json";

/** The agents of this kind of lab have no key. Only for the last host of a cluster. */
async function encryptGossip(host: LabHost): Promise<void> {
  const file = `${host.disk}/etc/serf/agent.json`;
  const agent = JSON.parse(await Deno.readTextFile(file));
  const key = crypto.getRandomValues(new Uint8Array(32)).toBase64();
  await Deno.writeTextFile(`${host.disk}${KEYRING}`, JSON.stringify([key]));
  await Deno.writeTextFile(file, JSON.stringify({ ...agent, retry_join: [], keyring_file: KEYRING }));
  await host.stopDaemon("serf");
  await startSerf(host);
}

Deno.test("the button of each problem of a cluster ends it", async (t) => {
  await using lab = await pageLab(2, true, {}, FAST_POLLING);
  const { cluster } = lab;
  const cli = await CliHost.set(cluster);
  await untilJoined(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const problems = new ProblemButtons(ui, () => cluster.daemon(1));
  const hosts = [cluster.host(1), cluster.host(2)];
  await cli.must(
    `set -e; virtx vm create -q web --cpu-model maximum --memory 64MiB --disk size=8MiB --host virt1 --start
    virtx ha enable web --accept-no-watchdog`,
  );

  const jobs = new DrawnJobs(ui);

  jobs.add("high availability is thawed", async () => {
    await cli.must("virtx ha freeze");
    await problems.mends("ha_frozen", "Thaw HA");
  });

  jobs.add("a lack of room for a failover leads to the host that lacks it", async () => {
    const totalMiB = Number(await cli.must("awk '/MemTotal/ { print int($2 / 1024) }' /proc/meminfo"));
    await cli.must(`virtx host set virt2 --memory-reserve ${totalMiB - 16}MiB`);
    await problems.mends("ha_no_capacity", "Host settings", async () => {
      await sees(problems.dialog, "Settings of virt2");
      await problems.confirm({ "Memory reserve": "" });
    });
  });

  jobs.always("a second host gets the CA", async () => {
    await cli.must("virtx vm kill web --yes && virtx vm delete web --storage --yes");
    await problems.mends("ca_single_holder", "Share the CA");
  });

  jobs.add("a pool is checked again once its locks reach both hosts", async () => {
    await cli.must(`mkdir -p ${POOL} /vms/export`);
    {
      // FUSE keeps locks on each host.
      await using mounts = new AsyncDisposableStack();
      for (const host of hosts) mounts.use(await FuseStorage.mount(host, { from: "/vms/export", at: POOL }));
      await cli.shows("virtx storage list", /nas +ok/);
      await cli.sh("virtx storage add nas");
      await problems.listed("pool_check_failed", /virtx storage check \/vms\/ds\/nas$/);
    }
    for (const host of hosts) await host.exec(["mount", "--bind", "/vms/export", POOL]);
    await cli.shows("virtx storage list", /nas +check failed/);
    await problems.mends("pool_check_failed", "Check pool");
  });

  jobs.add("a rolling reboot that has failed is dismissed", async () => {
    for (const host of hosts) await host.exec(["mount", "--bind", "/usr/bin/false", "/usr/bin/systemctl"]);
    await cli.sh("virtx cluster reboot --yes");
    await problems.mends("reboot_failed", "Dismiss the reboot");
    await cli.sh("virtx host resume virt1; virtx host resume virt2");
  });

  jobs.always("a host whose virtxd is down is not offered for removal, but a lost one is", async () => {
    // For the next step: the removal cannot replace the gossip key.
    await cli.must(`rm -f ${KEY_ROTATION}; mkdir -p ${KEY_ROTATION}`);
    await cluster.killDaemon(2);
    await problems.listed("host_unreachable", /^Its machine is up/);
    await cluster.host(2).crash();
    await problems.listed("host_unreachable", /virtx host remove virt2$/);
    await (await problems.line("host_unreachable")).locator(".remedy").waitFor();
    await sees(page, "Host is unreachable");
    await problems.mends("host_unreachable", "Remove host");
  });

  jobs.add("a gossip key that a removed host knows is rotated", async () => {
    await encryptGossip(cli.host);
    await cli.shows("serf members", /virtxd=/);
    await cli.shows("virtx problem list -o json | grep -c serf_unavailable", /^0/);
    await problems.mends("gossip_key_stale", "Rotate the gossip key", async () => {
      await cli.must(`rmdir ${KEY_ROTATION}`);
      await problems.confirm();
    });
  });

  jobs.add("a VM that has come back without high availability gets it again", async () => {
    await cli.must("virtx trash restore web --yes");
    await problems.mends(
      "ha_not_restored",
      "Enable HA",
      () => problems.confirm({ "After a failure": "home", "Accept hosts without a watchdog": true }),
    );
  });

  await jobs.run(1);
});
