// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Ceph as the fence device of whole hosts. Each fault hits the host with the most guests, while the previous
 * victim rejoins the lockspace. VIRTX_TEST_FAULTS and VIRTX_TEST_VMS change the numbers, and no fault begins
 * after the date in VIRTX_TEST_UNTIL. With one VM, the target for the printed failover time is 30 s.
 */
import assert from "node:assert/strict";
import { forEachConcurrently } from "../../../../lib/std/concurrently.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { Ceph, RBD } from "../../../../scripts/lab/ceph.ts";
import { partition } from "../../../../scripts/lab/faults/packets.ts";
import { freeze } from "../../../../scripts/lab/faults/processes.ts";
import { print } from "../../../../scripts/progress.ts";
import { CephDesk } from "../../../lab/support/ceph_desk.ts";
import { eventually, HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { fenceLogin, mountCephFs } from "../../../long/support/cephfs.ts";
import { type CheckedVm, OFFSET, RbdChecker } from "../../../long/support/rbd_checker.ts";
import { walkLength } from "../../../support/walk_length.ts";

const FAULTS = walkLength("VIRTX_TEST_FAULTS", { short: 3, long: 21 }),
  VMS = Number(Deno.env.get("VIRTX_TEST_VMS") ?? 14),
  UNTIL = Date.parse(Deno.env.get("VIRTX_TEST_UNTIL") ?? "") || Infinity;
const KINDS = ["partitioned", "frozen", "powered off"] as const;
const DAEMON = { args: ["--lease-io-timeout", "20", "--ha-cold-start", "0s"] };

// librbd stays loaded.
Deno.test(
  "Ceph fences lost hosts, and no others",
  { sanitizeResources: false, sanitizeOps: false },
  async (t) => {
    const step = dependentSteps(t);
    await using lab = await TestLab.up({ hosts: 3, sanlock: true });
    const ceph = await Ceph.ofLab(lab.lab.record);
    await ceph.addFileSystem();
    for (const host of lab.lab.hosts) await mountCephFs(host, ceph);
    await using cluster = await LabCluster.start(lab, DAEMON);
    const desk = await CephDesk.set(cluster, ceph),
      { cli } = desk,
      { user, password } = await fenceLogin(ceph);
    const set = (n: number, name = user, key = password) =>
      `echo ${key} | virtx host fence set virt${n} ${RBD} --user ${name}`;
    await cli.must(cluster.numbers.map((n) => set(n)).join(" && "));
    await untilJoined(cluster);
    await using checker = await RbdChecker.open(ceph);
    await forEachConcurrently(3, Array(VMS).keys(), async (at) => {
      // Without a boot sector, a guest takes next to no CPU time.
      const flags =
        `--host virt1 --cpu-model maximum --memory 64MiB --disk ${RBD}/vm${at},size=16MiB --start`;
      await checker.add(lab.host(1), (await cli.must(`virtx vm create -q --name vm${at} ${flags}`)).trim());
    });

    const guests = async (n: number): Promise<readonly CheckedVm[]> => {
      const running = await lab.host(n).exec(["virsh", "list", "--uuid", "--state-running"]);
      return checker.vms.filter(({ uuid }) => running.includes(uuid));
    };
    const counts = (): Promise<number[]> =>
      Promise.all(cluster.numbers.map(async (n) => (await guests(n)).length));
    const write = async (n: number, byte: number): Promise<void> => {
      const vms = await guests(n);
      await checker.io(lab.host(n), vms, `write -P ${byte} ${OFFSET.rightful} 512`);
      for (const { expected } of vms) expected.rightful = byte;
    };
    /** Also forgets the hosts that the VMs have lost, so that no restart backs off. */
    const protect = async (n: number, witness: number): Promise<void> => {
      const vms = await guests(n);
      await forEachConcurrently(
        3,
        vms,
        ({ uuid }) =>
          eventually(
            "HA",
            () =>
              cluster.daemon(n).json("PUT", `/vms/${uuid}/ha`, { nowatchdog: true }).then(
                () => true,
                () => false,
              ),
          ),
      );
      for (const { uuid } of vms) {
        await untilShown(cluster, witness, uuid, { state: "running", host: cluster.uuid(n) });
      }
      await cli.shows(`virtx host fence test virt${n} && echo usable`, /^usable$/m);
    };
    const reboot = async (n: number): Promise<void> => {
      await lab.lab.boot(lab.host(n));
      await lab.host(n).exec(["touch", "--date=1 day ago", "/etc/libvirt/qemu.conf"]);
      await mountCephFs(lab.host(n), ceph);
      await cluster.startDaemon(n, DAEMON);
    };

    await t.step("a weak user is refused, and a disk outside Ceph is a problem", async () => {
      await desk.refuses(set(1, "virtx", ceph.login.key), /needs its key, mon 'allow r' and mds 'allow \*'/);
      await cli.host.exec(["virsh", "define", "/dev/stdin"], {
        stdin: `<domain type='qemu'><name>san</name><memory>65536</memory><os><type>hvm</type></os><devices>
        <disk type='block'><source dev='/dev/mapper/san'/><target dev='vda'/></disk></devices></domain>`,
      });
      await using undo = new AsyncDisposableStack();
      undo.defer(async () => void await cli.must("virtx vm delete san --yes"));
      await cli.shows("virtx problem list -o json", /fence_unusable/);
      await cli.shows("virtx host fence test virt1 -o json", /mapper.san.*does not cover/);
    });

    await step("a partition of the hosts' network fences nobody, even while virtxd is stopped", async () => {
      await protect(1, 2);
      const blocked = () => ceph.run("ceph", "osd", "blocklist", "ls"), before = await blocked();
      {
        await using _apart = await partition([lab.host(1)], [lab.host(2), lab.host(3)]);
        await untilShown(cluster, 2, cluster.uuid(1), { state: "isolated" });
        await delay(15_000);
        using _daemon = cluster.freezeDaemon(1);
        await delay(25_000);
      }
      assert.doesNotMatch(cluster.daemon(2).process.output, /gives no proof/);
      assert.deepEqual([await blocked(), await counts()], [before, [VMS, 0, 0]]);
      await cluster.complete(HA_PATIENCE_MS);
    });

    const passed = { faults: 0, failovers: 0, controls: 0 };
    let down: number | undefined;
    for (let at = 0; at < FAULTS && at === passed.faults && Date.now() < UNTIL; at++) {
      const fault = KINDS[at % KINDS.length], byte = 1 + at % 100;
      await step(`fault ${at + 1}: a host is ${fault}`, async () => {
        const joined = cluster.numbers.filter((n) => n !== down);
        await Promise.all([
          down && reboot(down),
          untilJoined(cluster, joined),
        ]);
        // An earlier victim rejoins in the middle of a failover. What it keeps would block the next one.
        await eventually("the old definitions to be removed", async () => {
          const stopped = joined.map((n) => lab.host(n).exec(["virsh", "list", "--uuid", "--inactive"]));
          return (await Promise.all(stopped)).join("").trim() === "";
        });
        const before = await counts(),
          from = down = 1 + before.indexOf(Math.max(...before)),
          old = lab.host(from);
        const others = cluster.numbers.filter((n) => n !== from), lost = await guests(from);
        await protect(from, joined.find((n) => n !== from) ?? assert.fail());
        await write(from, byte);
        const bystanders = () =>
          Promise.all(checker.vms.filter((vm) => !lost.includes(vm)).map(({ image }) => image.watchers()));
        const untouched = await bystanders();
        // This guest's eviction is lifted, so the checker must see its second writer.
        const control = lost[at % lost.length] ?? assert.fail(),
          [client = ""] = await control.image.watchers();
        const logs = others.map((n) => cluster.daemon(n).process).map((process) => ({
          process,
          start: process.output.length,
        }));
        const logged = (pattern: RegExp): number =>
          logs.flatMap(({ process, start }) => process.output.slice(start).match(pattern) ?? []).length;
        const link = (state: string) => old.exec(["ip", "link", "set", "eth0", state]);

        // After a failure, its hung mount would block the teardown.
        await using _off = { [Symbol.asyncDispose]: () => old.crash() };
        // sanlock and virtxd stay frozen beyond the fault, so that nothing but Ceph stops the old guests.
        await using daemons = new AsyncDisposableStack(), away = new AsyncDisposableStack();
        const freezeDaemons = async (): Promise<void> => {
          daemons.use(cluster.freezeDaemon(from));
          daemons.use(await freeze(old, "sanlock"));
        };
        if (fault === "frozen") {
          await freezeDaemons();
          for (
            const one of [
              "libvirtd",
              ...lost.map(({ uuid }) => ({ guest: uuid })),
              "ceph-fuse",
              "serf",
            ] as const
          ) {
            away.use(await freeze(old, one));
          }
        } else await link("down"); // a killed process would close its connections, which a power cut does not
        const began = performance.now(),
          seconds = (): number => Math.round((performance.now() - began) / 1_000);
        if (fault === "powered off") await old.crash();
        await eventually("the eviction", () => logged(/evicting a host/g) > 0);
        if (fault === "partitioned") await freezeDaemons();
        await eventually("the first restart", () => logged(/availability: restarted/g) > 0);
        const first = seconds();
        await eventually("all restarts", () => logged(/availability: restarted/g) >= lost.length);
        print(
          `${old.name}: the first VM ran again after ${first} s, and all ${lost.length} after ${seconds()} s\n`,
        );
        assert.ok(logged(/availability: claimed.*proof.{1,3}fence/g) >= lost.length);
        const running = (await Promise.all(others.map(guests))).flat();
        assert.deepEqual([running.length, new Set(running).size], [VMS, VMS]);
        await checker.verify();
        await Promise.all(others.map((n) => write(n, 100 + byte)));

        const controls = fault === "powered off" ? 0 : 1;
        if (controls > 0) {
          await using _admitted = await checker.admit(control, client);
          await link("up");
          await away.disposeAsync();
          await checker.io(old, lost, `aio_write -P ${byte} ${OFFSET.stale} 512`);
          await checker.io(old, lost, "read 0 512"); // returns once each guest has reached the OSD again
          await eventually(
            "the second writer without a guard",
            async () => (await checker.read(control)).stale === byte,
          );
          control.expected.stale = byte;
          await delay(2_000);
          await daemons.disposeAsync();
          if (at < KINDS.length) {
            await eventually(
              "the fenced host to end its guests",
              async () => (await old.status()).guests === 0,
            );
          }
          await old.crash();
        }
        await checker.verify();
        assert.deepEqual(await bystanders(), untouched);
        passed.faults++;
        passed.failovers += lost.length - controls;
        passed.controls += controls;
      });
    }
    print(
      `${passed.faults} host faults: one writer in ${passed.failovers} failovers, and two in ${passed.controls} without the guard\n`,
    );
    assert.ok(passed.faults >= Math.min(FAULTS, KINDS.length));
  },
);
