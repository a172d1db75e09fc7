// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ServingGuest } from "../../../lab/support/serving_guest.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const MOUNT = "mkdir -p /data; mount -t ext4 /dev/vdb /data";
/** Appends a counter that only the guest's memory has, so a reboot or a lost write shows as a gap. */
const COUNT =
  "(n=0; while :; do n=$((n+1)); echo $n >> /data/count; sync; sleep 1; done) >/dev/null 2>&1 & echo on";
const GAPS = "awk '$1 != NR { gaps++ } END { print gaps + 0, NR }' /data/count";
const MOVE = "virtx vm switchover web1 --suspend --yes";
const SAVED_MEMORIES = "find /vms /var/lib/libvirt -name '*.save' | wc -l";

Deno.test("a guest that keeps writing survives a move with its memory, and one that fails", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  await a.must("mke2fs -q -t ext4 data.raw 48M && qemu-img convert -O qcow2 data.raw /vms/ds/data.qcow2");
  const features = "--tpm --genid auto --watchdog reset --max-cpus 2 --max-memory 1GiB --user ann";
  await using guest = await ServingGuest.start(a, `--disk path=/vms/ds/data.qcow2,man=managed ${features}`);
  await guest.run(`${MOUNT}; ${COUNT}`);
  const boot = await guest.run("cat /proc/sys/kernel/random/boot_id");
  await a.must("virtx vm update web1 --cpus 2 --memory 512MiB --disk size=8MiB");
  await a.must("virtx snapshot create web1 before && virtx vm replicate web1 --to b --every 1d");
  await a.must("virtx remote update b --accept-memory yes");
  await b.must("virtx remote update a --accept-memory yes");

  let count = 0;
  /** The same guest runs at one site, has gone on writing, and no copy of its memory is left. */
  const requireAt = async (n: number): Promise<void> => {
    await sites.desk(n).shows(`virsh domstate ${guest.uuid}`, /running/);
    await sites.until(n, "web1", ({ role }) => role === "source");
    await sites.until(3 - n, "web1", ({ role }) => role === "replica");
    assert.deepEqual(await sites.running(guest), [n]);
    await guest.rejoin(sites.desk(n).host);
    assert.equal(await guest.run("cat /proc/sys/kernel/random/boot_id"), boot);
    await guest.shows(`[ $(wc -l < /data/count) -gt ${count + 1} ] && echo more`, /more/);
    const [gaps, lines] = (await guest.run(`echo 3 > /proc/sys/vm/drop_caches; ${GAPS}`)).split(" ");
    assert.equal(gaps, "0");
    count = Number(lines);
    await sites.desk(n).must("virtx replica sync web1");
    for (const desk of [a, b]) await desk.shows(SAVED_MEMORIES, /^0/);
  };

  await step("it moves with its uptime, its hot-plugged hardware and the right time", async () => {
    await a.must(MOVE);
    await requireAt(2);
    assert.equal(await guest.run("cat /sys/devices/system/cpu/present"), "0-1");
    assert.ok(Math.abs(Number(await guest.run("date +%s")) - Date.now() / 1_000) < 10);
  });

  await step("the source resumes it if the remote cannot load its memory", async () => {
    const leftovers = (): Promise<string> => a.must("virsh list --all --name; virtx trash list -o name");
    const before = await leftovers();
    const { acting } = await sites.haltAt(1, "promotion.defined", () => b.sh(MOVE));
    await a.must("printf garbage | dd of=$(find /vms -name memory.save) bs=1M seek=4 conv=notrunc");
    sites.hosts.daemon(1).process.kill("SIGCONT");
    assert.match(Object(await acting).stderr, /cannot resume the guest.*its guest was resumed/s);
    await requireAt(2);
    assert.equal(await leftovers(), before);
  });
});

Deno.test("a suspended guest is resumed at one site, wherever a daemon is killed", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const vm = await sites.replicatedVm("web", "--tpm --genid auto");
  await a.must("virtx remote update b --accept-memory yes");
  await b.must("virtx remote update a --accept-memory yes");
  const move = vm.line("vm switchover --suspend --yes");
  /** The BIOS keeps the last keys in a buffer, which a boot clears. */
  const keysInMemory = `virsh qemu-monitor-command ${vm.uuid} --hmp 'xp /16hx 0x41e'`;
  /** The same guest runs at one site with all its writes, and no copy of its memory is left. */
  const requireAt = async (n: number): Promise<void> => {
    vm.at = n;
    await vm.desk.shows(`virsh domstate ${vm.uuid}`, /running/);
    await sites.until(n, "web", ({ role }) => role === "source");
    await sites.until(3 - n, "web", ({ role }) => role === "replica");
    assert.deepEqual(await sites.running(vm), [n]);
    assert.match(await vm.desk.must(keysInMemory), /0x1071/);
    await vm.check(`at site ${n}`);
    await sites.sync(vm);
    for (const desk of [a, b]) await desk.shows(SAVED_MEMORIES, /^0/);
  };
  const killDuringMove = async (killed: number, point: string): Promise<void> => {
    await vm.write();
    await sites.killAt(killed, point, () => vm.desk.sh(move));
  };
  await a.shows(`virsh send-key ${vm.uuid} KEY_Q; ${keysInMemory}`, /0x1071/);
  await a.must(move);
  await requireAt(2);

  for (
    const [killed, point] of [
      [2, "workflow.change"],
      [1, "replica.memory"],
      [2, "switchover.yielded"],
      [1, "promotion.moved"],
      [1, "promotion.loaded"],
    ] as const
  ) {
    await step(`the source resumes it after a kill at ${point}`, async () => {
      await killDuringMove(killed, point);
      await requireAt(2);
    });
  }

  await step("the remote resumes it after a kill at promotion.raised", async () => {
    await killDuringMove(1, "promotion.raised");
    await requireAt(1);
  });

  await step("it stays at the remote after a kill of the source at switchover.taken", async () => {
    await killDuringMove(1, "switchover.taken");
    await requireAt(2);
    assert.match(await vm.must("replica verify"), /verified/);
  });
});

Deno.test("a guest with Secure Boot moves with its memory, there and back", async () => {
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  await a.must("virtx remote update b --accept-memory yes");
  await b.must("virtx remote update a --accept-memory yes");
  const flags = "--memory 128MiB --firmware uefi --secure-boot --tpm --disk size=1MiB --start -q";
  const uuid = (await a.must(`virtx vm create --name efi ${flags}`)).trim();
  await a.must("virtx vm replicate efi --to b --every 1d && virtx replica sync efi");
  for (const [from, to] of [[a, b], [b, a]] as const) {
    await from.must("virtx vm switchover efi --suspend --yes");
    assert.match(await to.must(`virsh domstate ${uuid} --reason`), /running \((unpaused|restored)\)/);
    assert.match(await to.must(`virsh dumpxml ${uuid}`), /<loader [^>]*secure='yes'/);
  }
  await a.must("virtx vm restart efi --force");
});
