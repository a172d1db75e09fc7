// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning, NetType, Runstate } from "../../lib/model/enums.ts";
import type { Host } from "../../lib/model/cluster/host.ts";
import type { Vm, Vmdef } from "../../lib/model/vm.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { GuestConsole } from "../../scripts/lab/guest_console.ts";
import { until } from "../../scripts/lab/until.ts";
import { askGuest, GUEST_MS } from "../lab/support/ask_guest.ts";
import { installGuestImage, LabDaemon } from "../lab/support/lab_daemon.ts";
import { TestLab } from "../lab/support/test_lab.ts";

const { managed } = DiskManagement;
const { none } = DiskProvisioning;
const IMAGE = "/vms/ds/web/os.qcow2";

const WEB: Vmdef = {
  ...SMALL_VMDEF,
  name: "web",
  osdisk: disk(IMAGE, { man: managed, prov: none }),
  disks: [],
  nets: [{ name: "br0", nettype: NetType.bridge, model: 0, mac: "52:54:00:12:34:56" }],
  custom: [{ name: "owner", value: "tests" }],
};

Deno.test("force 1 and 2 end a guest that does not listen; the figures are those of virsh, /proc and QEMU", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using daemon = await LabDaemon.start(lab.host(), { args: ["--sample-interval", "1s"] });
  const { host } = daemon;
  await installGuestImage(host, IMAGE);
  const uuid = await daemon.json<string>("POST", "/vms", { vmdef: WEB, host: "" });
  await daemon.json("POST", `/vms/${uuid}/runstate/boot`);
  await using terminal = await GuestConsole.open(host, uuid);
  await terminal.up();
  await askGuest(terminal, "dirty 32 1000", /guest dirty/);

  const cpuSeconds = async () => {
    const stats = await host.exec(["virsh", "domstats", "--cpu-total", uuid]);
    return Number(/cpu\.time=(\d+)/.exec(stats)?.[1]) / 1e9;
  };
  const memory = async () => {
    const meminfo = await host.exec(["cat", "/proc/meminfo"]);
    const kib = (name: string) => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(meminfo)?.[1]);
    return { total: kib("MemTotal") / 1024, free: kib("MemFree") / 1024 };
  };
  /** What is wrong with the figures. One look may find something, as others use the machine as well. */
  const flaws = async (): Promise<string[]> => {
    // One busy virtual CPU for three cycles, by virsh's own count of it.
    const [cpu, since] = [await cpuSeconds(), performance.now()];
    await new Promise((resolve) => setTimeout(resolve, 3_000));
    const percent = 100 * (await cpuSeconds() - cpu) / ((performance.now() - since) / 1_000);
    const { stats } = await daemon.json<Vm>("GET", `/vms/${uuid}`);
    const memstat = await host.exec(["virsh", "dommemstat", uuid]);
    const rssMiB = Number(/rss (\d+)/.exec(memstat)?.[1]) / 1024;
    const { resources } = await daemon.json<Host>("GET", `/hosts/${host.record.uuid}`);
    const { free } = await memory();
    const { used, usedvms } = resources.cpu;
    const found: readonly (readonly [isRight: boolean, flaw: string])[] = [
      [percent > 10, `the guest is not busy: ${percent} %`],
      [Math.abs(stats.cpu_utilization - percent) < 40, `${stats.cpu_utilization} % is not ${percent} %`],
      [Math.abs(stats.memory_used - rssMiB) < 24, `${stats.memory_used} MiB is not ${rssMiB} MiB`],
      [Math.abs(resources.memory.free - free) < 512, `${resources.memory.free} MiB is not ${free} MiB`],
      // Not measured at the same instant: what VMs use can be somewhat more than what is used.
      [usedvms > 0 && used > usedvms / 2, `${usedvms} MHz of ${used} MHz`],
    ];
    return found.flatMap(([isRight, flaw]) => isRight ? [] : [flaw]);
  };
  let last: readonly string[] = [];
  await until("the figures to be right", async () => {
    last = await flaws();
    return last.length === 0 || undefined;
  }, 120_000).catch(({ message }) => {
    throw new Error(`${message}: ${last.join("; ")}`);
  });

  const { stats } = await daemon.json<Vm>("GET", `/vms/${uuid}`);
  assert.equal(stats.memory_capacity, 128);
  const block = await host.exec(["virsh", "domblkinfo", uuid, "vda"]);
  const mib = (name: string) =>
    Math.round(Number(new RegExp(`${name}:\\s+(\\d+)`).exec(block)?.[1]) / 2 ** 20);
  assert.ok(Math.abs(stats.disk_capacity - mib("Capacity")) <= 1);
  assert.ok(Math.abs(stats.disk_physical - mib("Physical")) <= 1);

  const { resources } = await daemon.json<Host>("GET", `/hosts/${host.record.uuid}`);
  assert.ok(Math.abs(resources.memory.total - (await memory()).total) <= 1);
  assert.equal(resources.memory.reservedvms, 128);

  await askGuest(terminal, "dirty off", /guest dirty: off/);
  await askGuest(terminal, "button ignore", /guest button: ignore/);
  await daemon.json("DELETE", `/vms/${uuid}/runstate/boot`, { force: 0 });
  await terminal.expect(/guest button: pressed, ignored/, GUEST_MS);
  assert.equal(await daemon.runstate(uuid), Runstate.running);
  await daemon.json("DELETE", `/vms/${uuid}/runstate/boot`, { force: 1 });
  await daemon.until(uuid, Runstate.poweroff);

  await daemon.json("POST", `/vms/${uuid}/runstate/boot`);
  await daemon.json("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 });
  await daemon.until(uuid, Runstate.poweroff);
});
