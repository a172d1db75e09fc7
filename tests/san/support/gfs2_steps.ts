// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { partition } from "../../../scripts/lab/faults/packets.ts";
import { CLOCK_SLOWDOWN } from "../../../scripts/lab/real_host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { print, seconds } from "../../../scripts/progress.ts";
import { diagnosisOf } from "../../stock/support/manual_steps.ts";
import type { StockHost } from "../../stock/support/stock_host.ts";
import { StockVm } from "../../stock/support/stock_vm.ts";
import { type Gfs2Site, inLockspace, setUpCluster, setUpGfs2 } from "./gfs2_site.ts";

const FAILOVER_TIMEOUT_MS = 10 * 60_000 * CLOCK_SLOWDOWN;

async function problemsOf(host: StockHost): Promise<string> {
  return (await diagnosisOf(host)).problems.map(({ what }) => what).join("\n");
}

/**
 * Loses virt2 with an HA VM on it. The guest of virt1 writes all the time, and must stay the same process.
 */
async function losesSecondHost(
  { one, two }: Gfs2Site,
  name: string,
  lose: () => Promise<void>,
): Promise<void> {
  const [bystander, vm] = await Promise.all([
    StockVm.create(one, `beside-${name}`, "--start"),
    StockVm.create(two, name, "--start"),
  ]);
  await vm.virtx("ha enable @");
  await vm.virtx("snapshot create @ a");
  await vm.write();
  const readPid = `cat /run/libvirt/qemu/${bystander.uuid}.pid`;
  const pid = await one.must(readPid);
  const began = performance.now();
  await lose();
  let longestWriteMs = 0;
  await until(
    "the HA restart",
    async () => {
      const before = performance.now();
      await bystander.write();
      longestWriteMs = Math.max(longestWriteMs, performance.now() - before);
      const { stdout } = await one.attempt(`vm list --state running --host ${one.host.name} -o name`);
      return stdout.split("\n").includes(vm.name) || undefined;
    },
    FAILOVER_TIMEOUT_MS,
    15_000,
  );
  const failover = seconds((performance.now() - began) / CLOCK_SLOWDOWN);
  const stall = seconds(longestWriteMs / CLOCK_SLOWDOWN);
  print(`On the hosts' clocks, the failover took ${failover}, and the slowest write of virt1 ${stall}\n`);
  assert.equal(await two.host.isUp(), false);
  assert.equal(await one.must(readPid), pid);
  await bystander.checkContent();
  vm.on = one;
  await vm.write();
  await vm.virtx("snapshot delete @ a --yes");
  await vm.checkContent();
  for (const each of [vm, bystander]) await each.virtx("vm kill @ --yes");
}

export const GFS2_STEPS: Readonly<Record<string, (site: Gfs2Site) => Promise<void>>> = {
  "the manual's steps mount GFS2 on both hosts": setUpGfs2,
  "init and join form a cluster with leases": setUpCluster,

  async "doctor finds nothing, and has asked each BMC"({ one, two, bmcs }) {
    assert.deepEqual(await Promise.all([one, two].map(problemsOf)), ["", ""]);
    for (const bmc of bmcs) assert.ok(bmc.requests.length >= 2 && bmc.resets.length === 0);
  },

  async "cluster test passes"({ one }) {
    await one.virtx("cluster test --cpu-model qemu64");
  },

  async "a disk is thin, locked against the other host, and backed up in increments"({ one, two }) {
    await using vm = await StockVm.create(one, "files", "--start");
    await vm.write();
    const disk = await vm.topFile();
    assert.ok(Number(await two.must(`du -m ${disk} | cut -f1`)) < 8);
    assert.match(await two.must(`! qemu-io -c 'write 0 512' ${disk} 2>&1`), /Failed to get "write" lock/);
    await vm.backUp("full");
    await vm.write();
    await vm.backUp("incremental");
  },

  async "doctor names a wrong password, a fence that does nothing, and a long delay"({ one }) {
    const config = "/etc/dlm/dlm.conf";
    await one.must(`cp -p ${config} /root/dlm.conf
      sed -i '/^device bmc1/s/password=[^ ]*/password=wrong/; s/delay=15/delay=45/' ${config}
      sed -i '/^device bmc2/s,/usr/sbin/fence_redfish,/bin/true,' ${config}`);
    const problems = await problemsOf(one);
    await one.must(`cp -p /root/dlm.conf ${config}`);
    assert.match(problems, /fence for virt1: fence_redfish cannot read its power state/);
    assert.match(problems, /fence for virt2: \/bin\/true stops nothing/);
    assert.match(problems, /dlm.conf has changed since dlm_controld started/);
    assert.match(problems, /GFS2, which stalls for up to 86 s .* at least 15/);
  },

  async "an HA VM returns after a power cut, while the survivor's guest keeps writing"(site) {
    await losesSecondHost(site, "power", () => site.two.host.crash());
  },

  async "the lost host boots, mounts GFS2 and joins again"({ lab, one, two }) {
    await lab.boot(two.host);
    await two.reconnect();
    await inLockspace(two);
    await one.shows("virtx host list --state active -o name", /virt2/);
    assert.equal(
      await two.must("findmnt --noheadings --output FSTYPE /vms; pgrep -c qemu-system || true"),
      "gfs2\n0",
    );
  },

  async "the fence powers off a host that has lost only its network, and its HA VM returns"(site) {
    const { one, two, bmcs } = site;
    await using held = new AsyncDisposableStack();
    const before = bmcs.map(({ resets }) => resets.length);
    await losesSecondHost(
      site,
      "network",
      async () => void held.use(await partition([one.host], [two.host])),
    );
    assert.deepEqual(bmcs.map(({ resets }, at) => resets.slice(before[at])), [[], ["ForceOff"]]);
  },

  async "doctor names the locks of OCFS2"({ one }) {
    await one.must(`truncate -s 256M /root/ocfs2; mkdir /vms/ds/ocfs2
      o2cb add-cluster lab; o2cb add-node --ip ${one.host.address} --number 0 lab ${one.host.name}
      sed -i 's/^O2CB_ENABLED=.*/O2CB_ENABLED=true/; s/^O2CB_BOOTCLUSTER=.*/O2CB_BOOTCLUSTER=lab/' /etc/default/o2cb
      systemctl restart o2cb
      device=$(losetup --find --show /root/ocfs2)
      mkfs.ocfs2 --quiet --node-slots 2 $device
      mount $device /vms/ds/ocfs2`);
    assert.match(
      await problemsOf(one),
      /\/vms\/ds\/ocfs2 is OCFS2 with the stack o2cb, whose locks stay on one/,
    );
    const { code, stdout, stderr } = await one.attempt("storage add /vms/ds/ocfs2");
    assert.match(stdout + stderr, /OCFS2/);
    assert.notEqual(code, 0);
  },

  async "doctor names a fence that fails while GFS2 is blocked, and its remedy unblocks it"(site) {
    const { lab, one, two, bmcs } = site;
    await lab.boot(two.host);
    await two.must("mountpoint /vms");
    for (const bmc of bmcs) bmc.answer = () => new Response(null, { status: 503 });
    await two.host.crash();
    await one.shows("dlm_tool status", /^fence 2 /m);
    await one.must("setsid sh -c 'mkdir /vms/ds/late && touch /run/unblocked' </dev/null >/dev/null 2>&1 &");
    const { problems } = await diagnosisOf(one);
    const blocked = problems.find(({ what }) => what === "GFS2 is blocked until virt2 is fenced");
    const remedy = /dlm_tool fence_ack \d+/.exec(blocked?.todo ?? "")?.[0] ??
      assert.fail(Deno.inspect(problems));
    await one.must(`test ! -e /run/unblocked; ${remedy}`);
    await one.shows("ls /run/unblocked", /^\/run\/unblocked$/m);
  },
};
