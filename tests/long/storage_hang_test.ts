// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning, Runstate } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import type { Vm } from "../../lib/model/vm.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { find } from "../../scripts/lab/images.ts";
import { until, within } from "../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { FuseStorage } from "../lab/support/fuse_storage.ts";
import { defineIdleGuest } from "../lab/support/idle_guest.ts";
import { settled } from "../lab/support/invariants.ts";
import { LabDaemon } from "../lab/support/lab_daemon.ts";
import { TestLab } from "../lab/support/test_lab.ts";

/** The number of creations that are running when the storage hangs: more than are carried out at a time. */
const CREATES = 60;
/** After how many seconds without an answer a hang is known. */
const KNOWN_S = 10;
const PATIENCE_MS = 120_000;
/**
 * What needs no storage takes milliseconds, and this on a machine that is busy; less than what the hang could
 * cost.
 */
const PROMPT_MS = 5_000;

/** How long a forced power-off takes at most, also if it only ends when the storage answers. */
const KILL_MS = 40_000;
/** More guests than libvirt is asked to end at a time. */
const GUESTS = 8;

const SILENT = /storage \/vms has not (answered|finished a write) for \d+ s/;

interface Tracked {
  readonly id: string;
  readonly vm: string;
  readonly op: string;
  readonly state: string;
}

function create(daemon: LabDaemon, name: string): Promise<string> {
  const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 16 };
  const osdisk = disk(`/vms/ds/${name}.qcow2`, made);
  return daemon.json<string>("POST", "/vms", { vmdef: { ...SMALL_VMDEF, name, osdisk }, host: "" });
}

async function readiness(daemon: LabDaemon): Promise<{ status: number; text: string }> {
  const response = await daemon.fetch("/readyz");
  return { status: response.status, text: await response.text() };
}

async function promptly<T>(what: string, task: Promise<T>): Promise<T> {
  return await within(PROMPT_MS, what, task);
}

/**
 * Ends a guest by force. A request that the storage has taken, and not answered, keeps the kernel from ending
 * a QEMU until the storage answers: then the refusal says so.
 */
async function kill(daemon: LabDaemon, vm: string): Promise<void> {
  try {
    const ended = daemon.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
    await within(KILL_MS, `the end of VM ${vm}`, ended);
    assert.equal(await daemon.runstate(vm), Runstate.poweroff);
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    assert.equal(error.kind, "unavailable", error.message);
    assert.match(error.message, /was told to end \(SIGKILL\), and ends as soon as its storage answers$/);
  }
}

async function refusal(task: Promise<unknown>): Promise<VirtxError> {
  const error = await task.then(() => assert.fail("it was not refused"), (error) => error);
  assert.ok(error instanceof VirtxError, String(error));
  return error;
}

/**
 * Waits until the firmware of a guest has looked at its disk. A read that the FUSE server has taken and not
 * answered keeps the kernel from ending QEMU.
 */
async function firmwareIsDone(host: LabHost, vm: string): Promise<void> {
  let last = 0;
  await until(
    "the firmware to have read the disk",
    async () => {
      const stats = await host.exec(["virsh", "domstats", "--block", vm]);
      const reads = Number(/block\.0\.rd\.reqs=(\d+)/.exec(stats)?.[1] ?? 0);
      const isDone = reads > 0 && reads === last;
      last = reads;
      return isDone || undefined;
    },
    PATIENCE_MS,
    5_000,
  );
}

Deno.test("storage that hangs costs only what needs it, is told of, and when it answers nothing is lost or done twice", async () => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();
  await using storage = await FuseStorage.mount(host);
  await using daemon = await LabDaemon.start(host);
  const idle = await defineIdleGuest(host);
  const stored = await create(daemon, "stored");
  await until("the idle guest to be known", () => daemon.runstate(idle).catch(() => undefined), PATIENCE_MS);
  for (const uuid of [idle, stored]) await daemon.json("POST", `/vms/${uuid}/runstate/boot`);
  const off = await create(daemon, "off");
  await firmwareIsDone(host, stored);

  const creates = Array.from(
    { length: CREATES },
    (_, n) =>
      create(daemon, `new${n}`).then(
        (uuid) => ({ uuid, error: undefined }),
        (error) => ({ uuid: "", error }),
      ),
  );
  await Promise.race(creates); // the others are at every step of it
  using hang = storage.hang(); // a process that waits for the storage cannot be ended
  // It is not known yet, and already costs the others nothing.
  await promptly("a pause", daemon.json("POST", `/vms/${idle}/runstate/pause`));
  await promptly("a resume", daemon.json("DELETE", `/vms/${idle}/runstate/pause`));
  await promptly("a list", daemon.json("GET", "/vms"));
  await promptly("a look at a VM", daemon.json("GET", `/vms/${stored}`));

  await until("the hang to be known", async () => {
    const { status, text } = await readiness(daemon);
    return status === 503 && SILENT.test(text) || undefined;
  }, PATIENCE_MS);
  await daemon.says("storage does not answer");
  // By virtxd's own count, which leaves out how long a busy machine did not let it run.
  const [line = "", seconds] = /storage does not answer.* for (\d+) s/.exec(daemon.process.output) ?? [];
  assert.ok(Number(seconds) <= KNOWN_S, line);
  const outcomes = await Promise.all(creates);
  const created = outcomes.flatMap(({ uuid }) => uuid === "" ? [] : [uuid]);
  assert.ok(created.length > 0 && created.length < CREATES, `${created.length} VMs were created`);
  for (const { error } of outcomes) {
    if (error === undefined) continue;
    assert.ok(error instanceof VirtxError);
    assert.ok(error.kind === "unavailable" || error.kind === "timeout", error.message);
    assert.match(error.message, /storage "\/vms" has not (answered|finished a write) for \d+ s/);
  }

  for (
    const [what, attempt] of [
      ["a create", () => create(daemon, "late")],
      ["an update", () => daemon.json("PUT", `/vms/${off}`, { vmdef: SMALL_VMDEF, deletestorage: false })],
      ["a delete", () => daemon.json("DELETE", `/vms/${off}`, { deletestorage: true })],
      ["a boot from it", () => daemon.json("POST", `/vms/${off}/runstate/boot`)],
      [
        "a boot with cloud-init",
        () =>
          daemon.json("POST", `/vms/${off}/runstate/boot`, {
            cloud_init: [{ name: "ci-userdata", value: "#cloud-config\n" }],
          }),
      ],
    ] as const
  ) {
    const error = await promptly(what, refusal(attempt()));
    assert.equal(error.kind, "unavailable", `${what}: ${error.message}`);
    assert.match(error.message, /storage "\/vms" has not (answered|finished a write) for \d+ s/);
    assert.ok(error.retryAfterS !== undefined && error.retryAfterS > 0, what);
  }
  await promptly("a pause", daemon.json("POST", `/vms/${idle}/runstate/pause`));
  await promptly("a resume", daemon.json("DELETE", `/vms/${idle}/runstate/pause`));
  await promptly("a forced power-off", daemon.json("DELETE", `/vms/${idle}/runstate/boot`, { force: 2 }));
  await kill(daemon, stored); // its QEMU may hang itself
  // Nothing piles up: what had been begun waits, or stopped half-way, and its client was told; all else has
  // ended.
  const { items: waiting } = await daemon.json<{ items: Tracked[] }>("GET", "/operations?state=running");
  const told = outcomes.filter(({ error }) =>
    error?.kind === "timeout" || /stopped half-way/.test(error?.message ?? "")
  );
  assert.ok(waiting.length <= told.length, `${waiting.length} operations run, ${told.length} were to`);

  hang[Symbol.dispose]();
  await daemon.ready();
  await daemon.until(stored, Runstate.poweroff);
  await until("all operations to have ended", async () => {
    const { items } = await daemon.json<{ items: Tracked[] }>("GET", "/operations?state=running");
    return items.length === 0 || undefined;
  }, PATIENCE_MS);
  for (const { id } of waiting) {
    const { vm, state } = await daemon.json<Tracked>("GET", `/operations/${id}`);
    if (state === "completed") created.push(vm);
  }
  const later = await create(daemon, "later");
  await settled([{ host, api: daemon }], PATIENCE_MS);
  const { items } = await daemon.json<{ items: { uuid: string; fields: { name: string } }[] }>("GET", "/vms");
  // Each is there that was said to be; beside them at most what stopped half-way, and was finished.
  const there = items.map(({ uuid }) => uuid);
  for (const uuid of [idle, stored, off, later, ...created]) assert.ok(there.includes(uuid), uuid);
  assert.equal(new Set(items.map(({ fields }) => fields.name)).size, items.length);
  const images = (await find(host, "/vms/ds", "-type", "f")).trim().split("\n");
  assert.equal(images.length, items.length - 1, images.join(" "));
  const said = (text: string) => daemon.process.output.split(text).length - 1;
  assert.deepEqual([said("storage does not answer"), said("storage answers again")], [1, 1]);
});

/** Has a guest's QEMU write to its disk again and again, until disposed. */
function keepWriting(host: LabHost, vm: string): AsyncDisposable {
  const disk = "/machine/peripheral/ua-M_t_virtio__0/virtio-backend";
  const write = ["virsh", "qemu-monitor-command", "--hmp", vm, `qemu-io -d ${disk} "write 0 8M"`];
  let isOver = false;
  const writing = (async () => {
    while (!isOver) await host.run(["timeout", "--kill-after=1", "3", ...write]);
  })();
  return {
    async [Symbol.asyncDispose]() {
      isOver = true;
      await writing;
    },
  };
}

Deno.test("guests that write to storage that hangs are all ended by force, at the latest when it answers", async () => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();
  await using storage = await FuseStorage.mount(host);
  await using daemon = await LabDaemon.start(host);
  const guests: string[] = [];
  for (let n = 0; n < GUESTS; n++) guests.push(await create(daemon, `guest${n}`));
  for (const vm of guests) await daemon.json("POST", `/vms/${vm}/runstate/boot`);
  {
    await using writers = new AsyncDisposableStack();
    for (const vm of guests) writers.use(keepWriting(host, vm));
    await until("all guests to write", async () => {
      const usedKiB = (await find(host, "/vms/ds", "-name", "*.qcow2", "-printf", "%k\\n")).split(
        "\n",
      );
      return usedKiB.filter((used) => Number(used) >= 8 * 1024).length === GUESTS || undefined;
    }, PATIENCE_MS);
    using _hang = storage.hang();
    await writers.disposeAsync(); // each has a write under way, or one that its QEMU waits to begin
    await Promise.all(guests.map((vm) => kill(daemon, vm)));
  }
  await until("all guests to be off", async () => {
    const states = await Promise.all(guests.map((vm) => host.exec(["virsh", "domstate", vm])));
    return states.every((state) => state.trim() === "shut off") || undefined;
  }, 60_000);
  await Promise.all(guests.map((vm) => daemon.until(vm, Runstate.poweroff, 60_000)));
  await daemon.ready();
  for (const vm of guests) await daemon.json("POST", `/vms/${vm}/runstate/boot`);
  for (const vm of guests) await daemon.until(vm, Runstate.running);
});

Deno.test("while storage hangs, VMs on it that are off can be defined anew, and libvirt answers about all", async () => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();
  await using storage = await FuseStorage.mount(host);
  await using daemon = await LabDaemon.start(host, { args: ["--sample-interval", "1s"] });
  const vms = [await create(daemon, "one"), await create(daemon, "other")];
  await until("the disks to be measured", async () => {
    const { stats } = await daemon.json<Vm>("GET", `/vms/${vms[1]}`);
    return stats.disk_capacity === 16 || undefined;
  }, PATIENCE_MS);
  using _hang = storage.hang();
  const samples = new Set<number | undefined>();
  await until("several samples", async () => {
    const { items } = await daemon.json<{ items: { fields: { ts: number } }[] }>("GET", "/hosts");
    return samples.add(items[0]?.fields.ts).size > 4 || undefined;
  }, PATIENCE_MS);
  for (const vm of vms) {
    const file = `/tmp/${vm}.xml`;
    await host.exec(["bash", "-c", `timeout 20 virsh dumpxml --security-info ${vm} >${file}`]);
    await host.exec(["timeout", "20", "virsh", "define", file]);
  }
  await promptly("a list of libvirt's", host.exec(["timeout", "20", "virsh", "list", "--all"]));
});

Deno.test("on storage that hangs virtxd ends in time, and the next one says what it lacks", async () => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();
  await using storage = await FuseStorage.mount(host);
  const args = ["--shutdown-timeout", "5s", "--log-format", "text"];
  await using daemon = await LabDaemon.start(host, { args });
  // A request that the FUSE server has taken, and not answered when it hangs, keeps the kernel from ending a
  // process. So what virtxd does with the storage at its start is to be over.
  await storage.untilIdle();
  {
    using _hang = storage.hang();
    const pending = create(daemon, "new").catch(() => {});
    await until("the create to wait for storage", async () => {
      const { items } = await daemon.json<{ items: Tracked[] }>("GET", "/operations?state=running");
      return items.length > 0 || undefined;
    }, PATIENCE_MS);
    daemon.process.kill("SIGTERM");
    await until("virtxd to end", () => daemon.process.pid === undefined || undefined, 60_000);
    await pending;

    await using other = await LabDaemon.launch(host, { args });
    await until("the next virtxd to say what it lacks", async () => {
      const said = await other.json("GET", "/readyz").then(String, String);
      return /storage .*\/vms.* has not answered for \d+ s/.test(said) || undefined;
    }, PATIENCE_MS);
  }
  await using again = await LabDaemon.start(host, { args });
  await settled([{ host, api: again }], PATIENCE_MS);
  await create(again, "new");
});
