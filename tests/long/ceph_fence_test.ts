// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Ceph as the fence device of whole hosts. A round is the failover of one VM. VIRTX_TEST_ROUNDS changes their
 * number, and VIRTX_TEST_VMS how many share a fault.
 */
import assert from "node:assert/strict";
import { delay } from "../../lib/std/delay.ts";
import { Ceph, RBD } from "../../scripts/lab/ceph.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import { freeze } from "../../scripts/lab/faults/processes.ts";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { CephDesk } from "../lab/support/ceph_desk.ts";
import { HA_PATIENCE_MS, untilShown } from "../lab/support/ha_status.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { fenceLogin, mountCephFs } from "./support/cephfs.ts";

const ROUNDS = Number(Deno.env.get("VIRTX_TEST_ROUNDS") ?? 200),
  VMS = Number(Deno.env.get("VIRTX_TEST_VMS") ?? 10);
const FAULTS = ["powered off", "frozen", "partitioned"] as const;
const DAEMON = { args: ["--lease-io-timeout", "20", "--ha-cold-start", "0s"] };
/** What a guest writes after it was replaced. */
const STALE = 255;

async function eventually(what: string, isSo: () => Promise<boolean>): Promise<void> {
  await until(what, async () => await isSo() || undefined, HA_PATIENCE_MS, 1_000);
}

Deno.test("Ceph fences lost hosts, and no others", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  const ceph = await Ceph.ofLab(lab.lab.record);
  await ceph.addFileSystem();
  for (const host of lab.lab.hosts) await mountCephFs(host, ceph);
  await using cluster = await LabCluster.start(lab, DAEMON);
  const desk = await CephDesk.set(cluster, ceph), { cli } = desk, { user, password } = await fenceLogin(ceph);
  const set = (n: number, name = user, key = password) =>
    `echo ${key} | virtx host fence set virt${n} ${RBD} --user ${name}`;
  await cli.must(`${set(1)} && ${set(2)}`);
  // The eviction of "control" is lifted, so the check must see its second writer.
  const names = ["control", ...Array.from({ length: VMS }, (_, at) => `vm${at}`)], vms: string[] = [];
  for (const name of names) vms.push(await desk.create(name, "--linked --start"));
  const guests = async (n: number) =>
    (await lab.host(n).exec(["virsh", "list", "--uuid", "--state-running"])).match(/\S+/g)?.length ?? 0;
  const blocked = () => ceph.run("ceph", "osd", "blocklist", "ls");
  /** Also forgets the hosts that the VMs have lost, so that no restart backs off. */
  const protect = async (n: number): Promise<void> => {
    for (const vm of vms) {
      await eventually(
        "HA",
        () =>
          cluster.daemon(n).json("PUT", `/vms/${vm}/ha`, { nowatchdog: true }).then(() => true, () => false),
      );
    }
    for (const vm of vms) await untilShown(cluster, 3 - n, vm, { state: "running", host: cluster.uuid(n) });
    await cli.shows(`virtx host fence test virt${n} && echo usable`, /^usable$/m);
  };
  await protect(1);

  await t.step("a weak user is refused, and a disk outside Ceph is a problem", async () => {
    await desk.refuses(set(1, "virtx", ceph.login.key), /needs its key, mon 'allow r' and mds 'allow \*'/);
    await cli.host.exec(["virsh", "define", "/dev/stdin"], {
      stdin: `<domain type='qemu'><name>san</name><memory>65536</memory><os><type>hvm</type></os><devices>
        <disk type='block'><source dev='/dev/mapper/san'/><target dev='vda'/></disk></devices></domain>`,
    });
    await using undo = new AsyncDisposableStack();
    undo.defer(() => cli.must("virtx vm delete san --yes").then(() => protect(1)));
    await cli.shows("virtx problem list -o json", /fence_unusable/);
    await cli.shows("virtx host fence test virt1 -o json", /mapper.san.*does not cover/);
  });

  await step("a partition of the hosts' network fences nobody, even while virtxd is stopped", async () => {
    const before = await blocked();
    {
      await using _apart = await partition([lab.host(1)], [lab.host(2)]);
      await untilShown(cluster, 2, cluster.uuid(1), { state: "isolated" });
      await delay(15_000);
      using _daemon = cluster.freezeDaemon(1);
      await delay(25_000);
    }
    assert.doesNotMatch(cluster.daemon(2).process.output, /gives no proof/);
    assert.deepEqual([await blocked(), await guests(1), await guests(2)], [before, vms.length, 0]);
    await cluster.complete(HA_PATIENCE_MS);
  });

  for (const vm of vms) await desk.write(1, vm, 1);
  for (let at = 0; at * VMS < ROUNDS; at++) {
    const fault = FAULTS[at % FAULTS.length], from = 1 + at % 2, to = 3 - from, old = lab.host(from);
    const [before, after] = [1 + at % 200, 1 + (at + 1) % 200];
    const link = async (state: string) => void await old.exec(["ip", "link", "set", "eth0", state]);
    await step(`rounds ${at * VMS + 1} to ${(at + 1) * VMS}: ${old.name} is ${fault}`, async () => {
      if (at > 0) {
        await lab.host(to).crash();
        await lab.lab.boot(lab.host(to));
        await lab.host(to).exec(["touch", "--date=1 day ago", "/etc/libvirt/qemu.conf"]);
        await mountCephFs(lab.host(to), ceph);
        await cluster.startDaemon(to, DAEMON);
        await protect(from);
      }
      const { watchers: [control] } = JSON.parse(
        await ceph.run("rbd", "status", "vms/control.disk0", "--format=json"),
      );
      const { process } = cluster.daemon(to), logged = process.output.length;
      const writeStale = async (): Promise<void> => {
        for (const vm of vms.toReversed()) await desk.io(from, vm, [`aio_write -P ${STALE} 1M 1M`]);
      };
      // sanlock and virtxd stay frozen beyond the fault, so that nothing but Ceph stops the old guests.
      await using daemon = new AsyncDisposableStack(), away = new AsyncDisposableStack();
      const freezeDaemons = async (): Promise<void> => {
        daemon.use(cluster.freezeDaemon(from));
        daemon.use(await freeze(old, "sanlock"));
      };
      if (fault === "frozen") {
        await freezeDaemons();
        for (const one of ["libvirtd", ...vms.map((guest) => ({ guest })), "ceph-fuse", "serf"] as const) {
          away.use(await freeze(old, one));
        }
      } else await link("down"); // a killed process would close its connections, which a power cut does not
      const began = performance.now(),
        seconds = (): number => Math.round((performance.now() - began) / 1_000);
      if (fault === "powered off") await old.crash();
      await eventually("the first restart", async () => await guests(to) > 0);
      const first = seconds();
      await eventually("all restarts", async () => await guests(to) === vms.length);
      print(
        `${fault}: the first VM ran again after ${first} s, and all ${vms.length} after ${seconds()} s\n`,
      );
      assert.match(process.output.slice(logged), /availability: claimed.*proof.{1,3}fence/);
      for (const name of names) await desk.has(`${name}.disk0`, before);
      for (const vm of vms) await desk.write(to, vm, after);
      if (fault !== "powered off") {
        await ceph.run("ceph", "osd", "blocklist", "rm", control.address);
        if (fault === "partitioned") {
          await freezeDaemons();
          await link("up");
        }
        await away.disposeAsync();
        await writeStale();
        await eventually("the second writer without a guard", () => desk.holds("control.disk0", STALE));
        await delay(5_000);
        await daemon.disposeAsync();
        await eventually("the fenced host to end its guests", async () => (await old.status()).guests === 0);
        await desk.write(to, vms[0] ?? "", after);
      }
      for (const name of names) await desk.has(`${name}.disk0`, after);
    });
  }
});
