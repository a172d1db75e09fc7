// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dial } from "../../lib/client/console.ts";
import { DiskManagement, DiskProvisioning, Runstate } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import type { Vm } from "../../lib/model/vm.ts";
import { forEachConcurrently } from "../../lib/std/concurrently.ts";
import { delay } from "../../lib/std/delay.ts";
import { settlesWithin } from "../../lib/std/timeout.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until, within } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { refusal } from "../support/libvirt_connections.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { defineIdleGuest } from "./support/idle_guest.ts";
import { LabDaemon } from "./support/lab_daemon.ts";
import { TestLab } from "./support/test_lab.ts";

/**
 * Deadlines of the behaviour, with a generous margin: a call that hangs is given up after 40 s, and others do
 * not wait for that; a destroy takes libvirt 10 s; what libvirt does not answer fails after 65 s at most.
 */
const PROMPT_MS = 30_000, DESTROY_MS = 45_000, FAILURE_MS = 90_000;
/** The time limit for effects that need no further action, even on a busy machine. */
const PATIENCE_MS = 120_000;
/** How many guests virtxd ends at a time. The time limit of the others runs while they wait. */
const ENDS_AT_ONCE = 3;

/** libvirtd 9.0 was dead after 500 to 1,400 when each took the console by libvirt's force. */
const OPENINGS = Deno.env.has("VIRTX_TEST_LONG") ? 6_000 : 600;
const NEW_DISK = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 16 };

interface Readiness {
  readonly degraded?: readonly string[];
}

async function qemuOf(host: LabHost, uuid: string): Promise<string> {
  return (await host.exec(["cat", `/run/libvirt/qemu/${uuid}.pid`])).trim();
}

/** Makes a guest's QEMU hang, as one does whose storage is gone. */
async function hang(host: LabHost, uuid: string): Promise<void> {
  await host.exec(["kill", "-STOP", await qemuOf(host, uuid)]);
}

async function runningGuests(host: LabHost, count: number): Promise<string[]> {
  const uuids: string[] = [];
  for (let number = 0; number < count; number++) {
    const uuid = await defineIdleGuest(host);
    await host.exec(["virsh", "start", uuid]);
    uuids.push(uuid);
  }
  return uuids;
}

/** Requests a pause that will fail, and returns the error. */
function beginPause(daemon: LabDaemon, uuid: string): Promise<VirtxError> {
  return refusal(
    daemon.api.request("POST", `/vms/${uuid}/runstate/pause`, undefined, { timeoutMs: 120_000 }),
  );
}

/** Likewise, of a guest that is asked to shut down. */
function beginStop(daemon: LabDaemon, uuid: string): Promise<VirtxError> {
  return refusal(
    daemon.api.request("DELETE", `/vms/${uuid}/runstate/boot`, { force: 0 }, { timeoutMs: 120_000 }),
  );
}

/** How many connections to libvirtd are open, and how many threads virtxd has. */
async function usage({ host, process }: LabDaemon): Promise<{ connections: number; threads: number }> {
  const sockets = (await host.exec(["ss", "--unix", "--no-header", "state", "connected"])).split("\n");
  const status = await Deno.readTextFile(`/proc/${process.pid}/status`);
  return {
    connections: sockets.filter((line) => line.includes("libvirt-sock")).length,
    threads: Number(/Threads:\s+(\d+)/.exec(status)?.[1]),
  };
}

async function degraded(daemon: LabDaemon): Promise<readonly string[]> {
  return (await daemon.json<Readiness>("GET", "/readyz")).degraded ?? [];
}

async function powerOff(daemon: LabDaemon, uuid: string, force = 2): Promise<void> {
  await daemon.json("DELETE", `/vms/${uuid}/runstate/boot`, { force });
}

Deno.test("guests that hang cost others nothing, are told at /readyz, and powered off as fast as libvirt can", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  const [healthy = "", ...others] = await runningGuests(host, 13);
  await using daemon = await LabDaemon.start(host, { args: ["--sample-interval", "2s"] });
  const begun: Promise<VirtxError>[] = [];

  for (const count of [4, 12]) {
    await step(`with ${count} that hang, all that is done with a healthy VM is done promptly`, async () => {
      for (const uuid of others.slice(begun.length, count)) {
        await hang(host, uuid);
        begun.push(begun.length % 2 === 0 ? beginStop(daemon, uuid) : beginPause(daemon, uuid));
      }
      const prompt = (what: string, method: string, path: string, body?: unknown) =>
        within(PROMPT_MS, what, daemon.api.request(method, path, body, { timeoutMs: 2 * PROMPT_MS }));
      await prompt("a pause", "POST", `/vms/${healthy}/runstate/pause`);
      await prompt("a resumption", "DELETE", `/vms/${healthy}/runstate/pause`);
      const vmdef = {
        ...SMALL_VMDEF,
        name: `new${count}`,
        osdisk: disk(`/vms/ds/new${count}.qcow2`, NEW_DISK),
      };
      await prompt("a creation", "POST", "/vms", { vmdef, host: "" });
      await prompt("a list", "GET", "/vms");
      await prompt("a power-off", "DELETE", `/vms/${healthy}/runstate/boot`, { force: 2 });
      await prompt("a boot", "POST", `/vms/${healthy}/runstate/boot`);
    });
  }

  await step(
    "each is told at /readyz, which stays ready; what is known of it is told at once",
    async () => {
      const hung = await until("twelve to be told", async () => {
        const told = await degraded(daemon);
        // A request is refused if the healthy VM took one of the last places just then. Its guest only counts
        // as hung once a call waits for it. Under load, the refusal can come late.
        for (const [at, request] of begun.entries()) {
          if (await settlesWithin(0, request) && /cannot wait for another/.test((await request).message)) {
            begun[at] = beginPause(daemon, others[at] ?? "");
            return undefined;
          }
        }
        return told.length === 12 ? told : undefined;
      }, PATIENCE_MS);
      for (const reason of hung) assert.match(reason, /^libvirt does not answer about VM "idle"/);
      const vm = await within(PROMPT_MS, "a look", daemon.json<Vm>("GET", `/vms/${others[0]}`));
      assert.equal(vm.runinfo.runstate, Runstate.running);
    },
  );

  await step("calls that would wait behind one that hangs are refused at once", async () => {
    const error = await within(PROMPT_MS, "a refusal", beginPause(daemon, others[11] ?? ""));
    assert.equal(error.kind, "unavailable");
    assert.match(
      error.message,
      /^Cannot pause VM "idle": libvirt has not answered about VM "idle" for \d+ s/,
    );
  });

  await step("connections and threads stay few", async () => {
    const { connections, threads } = await usage(daemon);
    assert.ok(connections <= 24, `${connections} connections`);
    assert.ok(threads <= 48, `${threads} threads`);
  });

  await step(
    "a power-off by force takes as long as libvirt's, and fails what is under way, saying so",
    async () => {
      const [first = ""] = others;
      await within(DESTROY_MS, "a power-off", powerOff(daemon, first));
      assert.match(await host.exec(["virsh", "domstate", first]), /shut off/);
      await daemon.until(first, Runstate.poweroff);
      // libvirt locks a guest for the 10 s of its end. If the ends overlap in libvirt's own order, a query
      // about all domains waits for each in turn and times out. The host stays ready.
      const walk = await host.exec(["virsh", "domstats", "--state", "--nowait"]);
      const inOrder = others.slice(1).sort((a, b) => walk.indexOf(a) - walk.indexOf(b));
      await forEachConcurrently(ENDS_AT_ONCE, inOrder, async (uuid) => {
        if (inOrder.indexOf(uuid) < ENDS_AT_ONCE) await delay(4_000 * inOrder.indexOf(uuid));
        await powerOff(daemon, uuid);
      });
      for (const error of await Promise.all(begun)) {
        // libvirt itself gives up after 30 s if it waits for its own lock.
        assert.match(
          error.message,
          /powered off by force meanwhile$|did not answer for 40 s$|Timed out during operation/,
        );
      }
      assert.doesNotMatch(daemon.process.output, /libvirt does not answer requests for the state/);
      const isWell = async () => (await degraded(daemon)).length === 0 || undefined;
      await until("all to be well", isWell, PATIENCE_MS);
      for (const uuid of others) await daemon.until(uuid, Runstate.poweroff);
      await within(PROMPT_MS, "a boot", daemon.json("POST", `/vms/${first}/runstate/boot`));
      await until("few connections at rest", async () => {
        return (await usage(daemon)).connections <= 5 || undefined;
      }, PATIENCE_MS);
    },
  );

  await step("virtxd ends in time although libvirt does not answer, and starts again", async () => {
    const [first = ""] = others;
    await hang(host, first);
    const pause = beginPause(daemon, first);
    await until("the pause to be under way", async () => {
      const operations = await daemon.json("GET", `/operations?vm=${first}&state=running`);
      return JSON.stringify(operations).includes("VmPause") || undefined;
    }, PATIENCE_MS);
    daemon.process.kill("SIGTERM");
    await within(60_000, "the end", daemon.process.status);
    await pause;
    await hang(host, healthy);
    await using again = await LabDaemon.start(host);
    assert.equal(await again.runstate(healthy), Runstate.running);
    await within(DESTROY_MS, "a power-off", powerOff(again, healthy));
  });
});

Deno.test("clients who take a VM's console from each other, over and over, do libvirtd no harm", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  const [vm = ""] = await runningGuests(host, 1);
  await using daemon = await LabDaemon.start(host);
  const libvirtd = await host.exec(["cat", "/run/libvirtd.pid"]);
  let openings = 0;
  const taker = async () => {
    while (openings < OPENINGS) {
      openings++;
      const { signal } = new AbortController();
      const line = await dial({ endpoints: [daemon.endpoint], uuid: vm, force: true, headers: {}, signal });
      line.close();
      await line.ended;
    }
  };
  await Promise.all([taker(), taker(), taker()]);
  assert.match(await host.exec(["virsh", "domstate", vm]), /running/);
  assert.equal(await host.exec(["cat", "/run/libvirtd.pid"]), libvirtd);
  assert.doesNotMatch(daemon.process.output, /libvirt is unreachable/);
  await until("all connections of consoles to be closed", async () => {
    const { connections } = await usage(daemon);
    return connections <= 5 || undefined;
  }, PATIENCE_MS);
});

Deno.test("libvirtd that stands still is noticed, answered for in bounded time, and used again when it goes on", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  const [vm = ""] = await runningGuests(host, 1);
  await using daemon = await LabDaemon.start(host, { args: ["--sample-interval", "2s"] });
  const before = await usage(daemon);
  const libvirtd = (await host.exec(["cat", "/run/libvirtd.pid"])).trim();
  await host.exec(["kill", "-STOP", libvirtd]);
  try {
    const asked = ["pause", "pause", "pause"].map((what) =>
      within(
        FAILURE_MS,
        "an answer",
        refusal(daemon.api.request("POST", `/vms/${vm}/runstate/${what}`, undefined, {
          timeoutMs: 100_000,
        })),
      )
    );
    await within(FAILURE_MS, "a forced end, for which libvirt is not needed", powerOff(daemon, vm));
    for (const { kind, message } of await Promise.all(asked)) {
      assert.ok(
        ["unavailable", "timeout"].includes(kind) || /was powered off by force/.test(message),
        message,
      );
    }
    await until("/readyz to say so", async () => {
      const { status, body } = await daemon.fetch("/readyz").then(async (answer) => ({
        status: answer.status,
        body: await answer.text(),
      }));
      return status === 503 && body.includes("libvirt is unreachable") || undefined;
    }, PATIENCE_MS);
    const known = await within(PROMPT_MS, "a look", daemon.json<Vm>("GET", `/vms/${vm}`));
    assert.equal(known.def.name, "idle");
  } finally {
    await host.exec(["kill", "-CONT", libvirtd]);
  }
  await daemon.ready();
  // A request that was under way may have taken effect, or not
  await until("the VM to be as it was", async () => {
    const runstate = await daemon.runstate(vm);
    if (runstate === Runstate.running) return true;
    const [method, path] = runstate === Runstate.paused ? ["DELETE", "pause"] : ["POST", "boot"];
    await daemon.api.request(method, `/vms/${vm}/runstate/${path}`).catch(() => {});
    return undefined;
  }, PATIENCE_MS);
  await until("as many connections and threads as before", async () => {
    const { connections, threads } = await usage(daemon);
    return connections <= Math.max(5, before.connections) && threads <= before.threads + 12 || undefined;
  }, PATIENCE_MS);
});

/**
 * Has another tool wait for a guest that hangs, and libvirt with it; resolves to the end of that when it has
 * begun.
 */
async function keepBusy(host: LabHost, vm: string): Promise<{ readonly ended: Promise<unknown> }> {
  await hang(host, vm);
  // As any command of virsh that needs the guest's QEMU. It ends when the guest goes on, or is powered off.
  const ended = host.run(["virsh", "suspend", vm], { timeoutMs: 600_000 });
  await until("libvirt to be busy with it", async () => {
    const { stdout } = await host.run(["virsh", "domcontrol", vm]); // which takes no job of its own
    return stdout.startsWith("occupied") || undefined;
  }, PATIENCE_MS);
  return { ended };
}

Deno.test("a VM that another tool keeps busy is told as that, soon; it is powered off all the same", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  const [vm = "", other = ""] = await runningGuests(host, 2);
  await using daemon = await LabDaemon.start(host);
  const held = await keepBusy(host, vm);
  const error = await within(FAILURE_MS, "an answer", beginPause(daemon, vm));
  assert.match(error.message, /held by monitor=remoteDispatch|has not answered about VM "idle"/);
  await within(PROMPT_MS, "a pause", daemon.json("POST", `/vms/${other}/runstate/pause`));
  await within(DESTROY_MS, "a power-off", powerOff(daemon, vm));
  await held.ended;
});

Deno.test("virtxd starts while another tool waits for guests that hang, shows them, and learns the rest when they go on", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  const [other = "", ...hung] = await runningGuests(host, 5);
  const held = await Promise.all(hung.map((vm) => keepBusy(host, vm)));
  await using daemon = await LabDaemon.start(host, { args: ["--sample-interval", "2s"] });
  const recorded = (vm: string) => host.run(["sh", "-c", `cat /vms/xml/*/${vm}.xml`]);
  for (const vm of hung) {
    const { def, runinfo } = await within(PROMPT_MS, "a look", daemon.json<Vm>("GET", `/vms/${vm}`));
    assert.deepEqual([def.name, def.memory.total, runinfo.runstate], ["idle", 64, Runstate.running]);
    const error = await within(FAILURE_MS, "a refusal", beginPause(daemon, vm));
    assert.match(error.message, /^Cannot .*held by monitor=remoteDispatch|^Cannot pause .* has not answered/);
    assert.match((await recorded(vm)).stdout, /^(<domain [^]*<title>idle<\/title>[^]*)?$/);
  }
  await within(PROMPT_MS, "a pause", daemon.json("POST", `/vms/${other}/runstate/pause`));
  const vmdef = { ...SMALL_VMDEF, name: "new", osdisk: disk("/vms/ds/new.qcow2", NEW_DISK) };
  await within(PROMPT_MS, "a creation", daemon.json("POST", "/vms", { vmdef, host: "" }));
  const [killed = "", ...others] = hung;
  await within(DESTROY_MS, "a power-off", powerOff(daemon, killed));
  for (const vm of others) await host.exec(["kill", "-CONT", await qemuOf(host, vm)]);
  await Promise.all(held.map(({ ended }) => ended));
  for (const vm of hung) {
    await until("its definition to be on record", async () => {
      return /<title>idle<\/title>/.test((await recorded(vm)).stdout) || undefined;
    }, PATIENCE_MS);
  }
  for (const vm of others) await daemon.until(vm, Runstate.paused);
});
