// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Hosts that have run for months. Each gets its own /proc/meminfo, because the hosts of a lab share one
 * kernel, whose page cache no test can rely on.
 */
import assert from "node:assert/strict";
import { installButtonGuest } from "../lab/support/button_guest.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { eventually, HA_PATIENCE_MS, untilShown } from "../lab/support/ha_status.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import type { Host } from "../../lib/model/cluster/host.ts";

const MEMINFO = "/run/meminfo";
const CREATE = "virtx vm create --cpu-model maximum --disk size=8MiB --host virt2";

Deno.test("caches and stopped VMs do not fill a host, and one that is really full refuses", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  const writeMeminfo = async (n: number, availableMiB: number): Promise<void> => {
    const available = String(availableMiB * 1_024).padStart(8);
    const stdin = `MemTotal: 4194304 kB\nMemFree: 51200 kB\nMemAvailable: ${available} kB\n`;
    await lab.host(n).exec(["dd", `of=${MEMINFO}`, "conv=notrunc"], { stdin });
  };
  for (const n of [1, 2]) {
    await writeMeminfo(n, 3_500);
    await lab.host(n).exec(["mount", "--bind", MEMINFO, "/proc/meminfo"]);
  }
  await using cluster = await LabCluster.start(lab, {
    args: ["--ha-cold-start", "0s", "--sample-interval", "2s"],
  });
  const cli = await CliHost.set(cluster);
  const resources = async (): Promise<Host["resources"]> =>
    (await cluster.daemon(2).json<Host>("GET", `/hosts/${cluster.uuid(2)}`)).resources;
  const setAvailable = async (mib: number): Promise<void> => {
    await writeMeminfo(2, mib);
    await eventually(
      "virt2 to sample its memory",
      async () => (await resources()).memorybudget?.available === mib,
    );
  };
  const says = async (line: string, succeeds: boolean, pattern: RegExp): Promise<void> => {
    await cluster.agreed();
    const { code, stdout, stderr } = await cli.sh(line);
    assert.equal(code === 0, succeeds, `${line}: ${stdout}${stderr}`);
    assert.match((stdout + stderr).replace(/\s+/g, " "), pattern);
  };
  const problems = async (): Promise<string> =>
    JSON.stringify(await cluster.daemon(1).json("GET", "/problems"));
  const web = await cli.createGuest("web", installButtonGuest);
  const runsOn = (n: number): Promise<unknown> =>
    untilShown(cluster, 2, web, { state: "running", host: cluster.uuid(n) });
  await untilJoined(cluster);
  for (const name of ["big1", "big2"]) await cli.must(`${CREATE} --memory 3GiB --name ${name}`);
  await cli.must("virtx vm start web && virtx ha enable web --accept-no-watchdog");
  const step = dependentSteps(t);

  await step(
    "N+1 holds and a drain succeeds, although stopped VMs reserve more than the host has",
    async () => {
      await eventually("a sample", async () => (await resources()).memory.reservedvms === 6_144);
      const { memory, memorybudget } = await resources();
      assert.deepEqual([memory.availablevms, memorybudget?.headroom], [50 - 6_144, 3_500 - 41]);
      await says("virtx host list", true, /virt2 .* 3\.38 GiB/);
      await says("virtx plan -o json", true, /"fits": true/);
      await says("virtx host drain virt1 --dry-run", true, /web .*virt2/);
      await cli.must("virtx host drain virt1 --yes");
      await runsOn(2);
      await cli.must("virtx host resume virt1");
      await runsOn(1);
      assert.doesNotMatch(await problems(), /ha_no_capacity|host_overcommitted/);
    },
  );

  await step("VMs that start together go where there is room", async () => {
    await says("virtx vm start big1 big2", true, /migrated from virt2 to virt1, and started/);
    await cli.must("virtx vm kill big1 big2 --yes");
    await cli.must("virtx vm migrate big2 --host virt2");
  });

  await step(
    "a host without settings refuses a start, and at first keeps the ratio that it has",
    async () => {
      await cli.must("virtx vm start big1 --host virt2");
      await says("virtx vm start big2 --host virt2", false, /3 GiB needed.*--memory-overcommit/);
      await cli.must("virtx vm start big2 --host virt2 --ignore-memory");
      await eventually("the warning", async () => /host_overcommitted[^}]*"warning"/.test(await problems()));
      await cluster.killDaemon(2);
      await lab.host(2).exec(["rm", "/var/lib/virtxd/overcommit-recorded"]); // as before the upgrade
      await cluster.startDaemon(2, { args: ["--ha-cold-start", "0s", "--sample-interval", "2s"] });
      await cli.shows("virtx host get virt2", /Memory overcommit:? +1\.9/);
      await cli.must("virtx vm kill big1 big2 --yes && virtx vm start big1 big2 --host virt2");
      await cli.must("virtx vm kill big1 big2 --yes && virtx host set virt2 --memory-overcommit ''");
    },
  );

  await step("a VM that libvirt starts with the host counts", async () => {
    const uuid = (await cli.must("virtx vm get big1 -o 'template={uuid}'")).trim();
    for (const [flags, dormant] of [[[], 3_072], [["--disable"], 6_144]] as const) {
      await lab.host(2).exec(["virsh", "autostart", ...flags, uuid]);
      await eventually("virt2 to notice", async () => (await resources()).memorybudget?.dormant === dormant);
    }
  });

  await step("a reserve refuses starts, and an overcommit ratio admits them", async () => {
    await says("virtx host set virt2 --memory-reserve 5GiB", false, /less than the host's 4 GiB/);
    await says("virtx host set virt2 --memory-overcommit 150", false, /from 1 to 10/);
    await cli.must("virtx host set virt2 --memory-reserve 1GiB");
    await says("virtx vm start big1 --host virt2", false, /3 GiB needed, 2\.41 GiB available/);
    await says(`${CREATE} --memory 3GiB --name big3 --start`, false, /not enough memory/);
    await cli.must("virtx host set virt2 --memory-overcommit 1.5 && virtx vm start big1 --host virt2");
    await says("virtx vm start big2 --host virt2", false, /not enough memory/);
    await says("virtx vm start big2 --host virt2 --ignore-memory", true, /may run out of memory/);
    await cli.must("virtx vm kill big1 big2 --yes");
    await cli.must("virtx host set virt2 --memory-reserve '' --memory-overcommit ''");
  });

  await step("a full host refuses, unless an administrator insists, and HA warns", async () => {
    await setAvailable(100);
    await says("virtx vm migrate web --host virt2", false, /128 MiB needed, 59 MiB available/);
    await says("virtx plan -o json", false, /"fits": false/);
    await says("virtx host drain virt1 --yes", false, /web stayed .*not enough memory/);
    await cli.must("virtx host drain virt1 --yes --ignore-memory");
    await runsOn(2);
    await cli.must("virtx host resume virt1");
    await runsOn(1);
    for (
      const warning of [/if host virt1 fails, no other host has the memory for VM \\"web/, /host_memory_low/]
    ) {
      await eventually(`the warning ${warning}`, async () => warning.test(await problems()));
    }
  });

  await step("a failover waits while the host is full, and succeeds once that memory is cache", async () => {
    await cluster.killDaemon(1);
    const [, place = ""] = /^s (\S+)/m.exec(await lab.host(1).exec(["sanlock", "client", "gets"])) ?? [];
    await lab.host(1).exec(["sanlock", "client", "rem_lockspace", "-s", place], {
      timeoutMs: HA_PATIENCE_MS,
    });
    await untilShown(cluster, 2, web, { state: "blocked", why: /virt2: not enough memory/ });
    await setAvailable(3_500);
    await runsOn(2);
    assert.equal((await lab.host(2).status()).guests, 1);
    await cluster.startDaemon(1);
    await eventually(
      "virt1 to undefine the VM",
      async () => (await lab.host(1).run(["virsh", "domstate", web])).code !== 0,
    );
  });
});
