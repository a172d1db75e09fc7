// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { HostBackup } from "../../scripts/lab/faults/backup.ts";
import { limitBandwidth } from "../../scripts/lab/faults/bandwidth.ts";
import { skewedClock } from "../../scripts/lab/faults/clock.ts";
import { losePackets, losePacketsAmong, partition } from "../../scripts/lab/faults/packets.ts";
import { powerFailure } from "../../scripts/lab/faults/power.ts";
import { freeze, kill } from "../../scripts/lab/faults/processes.ts";
import { fillStorage, smallSharedStorage } from "../../scripts/lab/faults/storage.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { defineIdleGuest } from "../lab/support/idle_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";

/** The time limit for short waits. */
const PATIENCE_MS = 60_000;

/** Sends this number of datagrams. Returns how many arrive. */
async function arrivals(from: LabHost, to: LabHost, count: number, port = 4444): Promise<number> {
  // A rule that does nothing but count, behind those that drop.
  const rule = ["INPUT", "-s", from.address, "-p", "udp", "--dport", `${port}`];
  await to.exec(["iptables", "-A", ...rule]);
  await from.exec(["bash", "-c", `for i in {1..${count}}; do echo >/dev/udp/${to.address}/${port}; done`]);
  const counters = await to.exec(["iptables", "-nvxL", "INPUT"]);
  await to.exec(["iptables", "-D", ...rule]);
  return Number(counters.trim().split("\n").at(-1)?.trim().split(/\s+/)[0]);
}

async function reaches(from: LabHost, to: LabHost, port?: number): Promise<boolean> {
  return await arrivals(from, to, 1, port) === 1;
}

/** How long a megabyte takes from a host to this machine, in milliseconds. */
async function megabyte(lab: TestLab, host: LabHost): Promise<number> {
  using listener = Deno.listen({ hostname: `${lab.lab.record.subnet}.1`, port: 0 });
  const began = performance.now();
  const command = `head -c 1000000 /dev/zero >/dev/tcp/${listener.addr.hostname}/${listener.addr.port}`;
  const sending = host.exec(["bash", "-c", command]);
  using connection = await listener.accept();
  for await (const _bytes of connection.readable.values({ preventCancel: true }));
  await sending;
  return performance.now() - began;
}

/**
 * Whether a host's libvirtd can be connected to from another host; there is time for a packet that is lost to
 * be sent again.
 */
async function reachable(from: LabHost, to: LabHost): Promise<boolean> {
  return (await from.run(["timeout", "4", "bash", "-c", `: <>/dev/tcp/${to.address}/16509`])).code === 0;
}

Deno.test("faults do to a lab what they are for, and no more when they are over", async (t) => {
  await using lab = await TestLab.up({ hosts: 3, certified: false }); // no virtxd runs here
  await t.step("packet loss: by direction, by port, by chance, and no more when it is over", async (t) => {
    const [one, two, three] = [lab.host(1), lab.host(2), lab.host(3)];
    const reached = async (wanted: readonly boolean[]) => {
      const ways = [[one, three], [three, one], [two, three], [three, two], [one, two]] as const;
      // On a busy machine a datagram may arrive after they were counted.
      await until(`datagrams to arrive, or not: ${wanted}`, async () => {
        const seen: boolean[] = [];
        for (const [from, to] of ways) seen.push(await reaches(from, to));
        return isDeepStrictEqual(seen, wanted) || undefined;
      }, PATIENCE_MS);
    };
    const ALL = [true, true, true, true, true];

    await t.step("a partition of 2 | 1", async () => {
      {
        await using _cut = await partition([one, two], [three]);
        await reached([false, false, false, false, true]);
      }
      await reached(ALL);
    });
    await t.step("one way", async () => {
      {
        await using _cut = await losePackets({ from: [one], to: [three] });
        await reached([false, true, true, true, true]);
      }
      await reached(ALL);
    });
    await t.step("one port", async () => {
      await using _cut = await partition([one, two], [three], { port: 4445 });
      await reached(ALL);
      assert.equal(await reaches(one, three, 4445), false);
    });
    await t.step("30 % among all", async () => {
      await using _loss = await losePacketsAmong([one, two, three], { probability: 0.3 });
      for (const [from, to] of [[one, two], [three, two]] as const) {
        const arrived = await arrivals(from, to, 400);
        assert.ok(arrived > 200 && arrived < 360, `${arrived} of 400`); // more than six standard deviations
      }
    });
    await t.step("a host that crashes meanwhile", async () => {
      {
        await using _cut = await partition([one, two], [three]);
        await three.crash();
      }
      await lab.lab.boot(three);
      await reached(ALL);
    });
  });

  await t.step("a limited link is slow, and no longer than that", async () => {
    {
      await using _limit = await limitBandwidth(lab.host(), 8);
      assert.ok(await megabyte(lab, lab.host()) > 800);
    }
    // It takes a moment to start what sends.
    await until(
      "the link to be fast again",
      async () => await megabyte(lab, lab.host()) < 800 || undefined,
      PATIENCE_MS,
    );
  });

  await t.step(
    "small shared storage is one for all hosts, gets full, and gives way to the lab's own",
    async () => {
      const [one, two] = [lab.host(1), lab.host(2)];
      await assert.rejects(fillStorage(one), /not a small file system/);
      {
        await using _small = await smallSharedStorage([one, two], 16);
        await one.exec(["tee", "/vms/ds/of-one"], { stdin: "here" });
        assert.equal(await two.exec(["cat", "/vms/ds/of-one"]), "here");
        const write = ["dd", "if=/dev/zero", "of=/vms/ds/file", "bs=64k", "count=1"];
        {
          await using _full = await fillStorage(one);
          const refused = await two.run(write);
          assert.match(refused.stderr, /No space left/);
        }
        await two.exec(write);
      }
      assert.equal((await one.exec(["find", "/vms", "-type", "f"])).trim(), "");
    },
  );

  await t.step("a skewed clock is that of one program, and only the wall clock", async () => {
    const skew = async (offsetMs: number) => {
      const env = Object.entries(skewedClock(offsetMs)).map(([name, value]) => `${name}=${value}`);
      const time = Number(await lab.host().exec(["env", ...env, "date", "+%s"]));
      return Math.round((time * 1000 - Date.now()) / 60_000) + 0; // no -0
    };
    assert.deepEqual([await skew(3_600_000), await skew(-3_600_000), await skew(0)], [60, -60, 0]);
  });

  await t.step(
    "processes: frozen they do not answer, thawed they do; killed they are gone until the host is repaired",
    async (t) => {
      const host = lab.host();
      const asks = { serf: ["serf", "info"], libvirtd: ["virsh", "list"] };
      const answers = async (service: keyof typeof asks, withinS = 50) =>
        (await host.run(["timeout", `${withinS}`, ...asks[service]])).code === 0;
      for (const service of ["serf", "libvirtd"] as const) {
        await t.step(service, async () => {
          {
            await using _frozen = await freeze(host, service);
            assert.equal(await answers(service, 2), false);
          }
          assert.equal(await answers(service), true);
          await kill(host, service);
          assert.equal((await host.status())[service], false);
          await lab.lab.boot(host);
          assert.equal(await answers(service), true);
        });
      }
      await t.step("a program of the test's own", async () => {
        for (const last of ["SIGCONT", "SIGKILL"] as const) {
          await using process = await HostProcess.spawn(host, ["sleep", "1000"]);
          process.kill("SIGSTOP");
          // nsenter(1), its parent, stops a moment later, and would not go on if it were told to before.
          await until("both to stop", async () => {
            const status = await Deno.readTextFile(`/proc/${process.pid}/status`);
            const [, parent] = /^PPid:\s+(\d+)/m.exec(status) ?? [];
            const statuses = [status, await Deno.readTextFile(`/proc/${parent}/status`)];
            return statuses.every((each) => /^State:\s+T/m.test(each)) || undefined;
          }, PATIENCE_MS);
          process.kill(last);
          process.kill("SIGTERM");
          assert.equal((await process.status).success, false);
        }
      });
      await t.step("a guest", async () => {
        const guest = await defineIdleGuest(host);
        await host.exec(["virsh", "start", guest]);
        const pid = (await host.exec(["cat", `/run/libvirt/qemu/${guest}.pid`])).trim();
        const isFrozen = async () => /^State:\s+T/m.test(await host.exec(["cat", `/proc/${pid}/status`]));
        {
          await using _frozen = await freeze(host, { guest });
          await until("the guest to stand still", async () => await isFrozen() || undefined, PATIENCE_MS);
        }
        await until("the guest to go on", async () => !await isFrozen() || undefined, PATIENCE_MS);
        await kill(host, { guest });
        assert.equal((await host.status()).guests, 0);
      });
    },
  );

  await t.step(
    "a host without power is gone, and boots with an old disk as the same host in an old state",
    async () => {
      const [host, other] = [lab.host(1), lab.host(2)];
      const old = await defineIdleGuest(host);
      await using backup = await HostBackup.take(host);
      await assert.rejects(backup.restore(), /is up/);
      await host.exec(["virsh", "undefine", old]);
      const late = await defineIdleGuest(host);
      {
        await using _dark = await powerFailure(lab.lab, host);
        assert.equal(await host.isUp(), false);
        assert.equal(await reachable(other, host), false);
        await backup.restore();
      }
      await until(
        "the host to be reachable",
        async () => await reachable(other, host) || undefined,
        PATIENCE_MS,
      );
      const domains = await host.exec(["virsh", "list", "--all", "--uuid"]);
      assert.deepEqual([domains.includes(old), domains.includes(late)], [true, false]);
      assert.match(await host.exec(["virsh", "capabilities"]), new RegExp(host.record.uuid));
    },
  );
});
