// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { sampleOf } from "../../../support/walk_length.ts";

const SAVED_MEMORIES = "find /vms /var/lib/libvirt -name '*.save' | wc -l";

/** Each site with a fault point at which the remote has no guest yet. */
const EARLY_KILLS = [
  [2, "workflow.change"],
  [1, "replica.memory"],
  [2, "switchover.yielded"],
  [1, "promotion.moved"],
] as const;

Deno.test("a suspended guest is resumed at one site, whatever interrupts its move", async (t) => {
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

  await step("the source resumes it if the remote cannot load its memory", async () => {
    const leftovers = (): Promise<string> => a.must("virsh list --all --name; virtx trash list -o name");
    const before = await leftovers();
    await vm.write();
    const { acting } = await sites.haltAt(1, "promotion.defined", () => b.sh(move));
    await a.must("file=$(find /vms -name memory.save) && truncate -s $(($(stat -c %s $file) / 2)) $file");
    sites.hosts.daemon(1).process.kill("SIGCONT");
    assert.match(Object(await acting).stderr, /cannot resume the guest.*its guest was resumed/s);
    await requireAt(2);
    assert.equal(await leftovers(), before);
  });

  for (const [killed, point] of [...sampleOf(EARLY_KILLS, 2), [1, "promotion.loaded"] as const]) {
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
