// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Random steps with snapshots, under leases. VIRTX_TEST_STEPS and VIRTX_TEST_GUEST_STEPS set their number,
 * VIRTX_TEST_SEED their course.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { print } from "../../scripts/progress.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { DryRunProxy } from "../lab/support/dry_run_proxy.ts";
import { type Content, KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { IS_LONG, walkLength } from "../support/walk_length.ts";

const STEPS = walkLength("VIRTX_TEST_STEPS", { short: 12, long: 500 });
/** A Linux guest takes far longer for each step. */
const GUEST_STEPS = Number(Deno.env.get("VIRTX_TEST_GUEST_STEPS") ?? 50);
/** The first steps, so that even a short walk has each kind. */
const OPENING = ["take", "migrate", "take", "revert", "delete", "clone"] as const;
const GUEST_OPENING = OPENING.filter((kind) => kind !== "clone");
const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);

Deno.test("each revert gives the data of its moment, clones are independent, and no file is left", async () => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab);
  await untilJoined(cluster);
  await using dryRuns = await DryRunProxy.start(cluster);
  const random = seededRandom(SEED);
  const vm = await KnownVm.start(cluster, random, undefined, { more: "--lease yes" });
  const moments = new Map<string, Content>();
  const pick = <T>(among: readonly T[]) => among[Math.floor(random() * among.length)] as T;
  const whileOff = async (task: () => Promise<unknown>) => {
    await vm.must("vm kill --yes");
    await task();
    await vm.check("while it is off");
    await vm.must("vm start");
  };
  const sometimesOff = (line: string) => random() < 0.3 ? whileOff(() => vm.must(line)) : vm.must(line);

  const steps = {
    async take(n: number) {
      moments.set(`s${n}`, vm.content);
      await (random() < 0.2
        ? vm.must(`snapshot create s${n} --memory`)
        : sometimesOff(`snapshot create s${n}`));
    },
    async revert() {
      const [name, content] = pick([...moments]);
      await vm.must(`snapshot revert ${name} --yes`);
      vm.content = content;
    },
    async delete() {
      const name = pick([...moments.keys()]);
      moments.delete(name);
      await sometimesOff(`snapshot delete ${name} --yes`);
    },
    migrate: () => vm.migrate(),
    clone: () =>
      whileOff(async () => {
        await vm.must("vm clone copy --start");
        const clone = await vm.copy("copy");
        await clone.write();
        await clone.check("the clone");
        await clone.must("vm kill --yes");
        await clone.must("vm delete --storage --now --yes");
      }),
  };

  for (let n = 1; n <= STEPS; n++) {
    const kind = OPENING[n - 1] ?? pick<keyof typeof steps>([
      ...moments.size < 8 ? ["take", "take", "take", "take"] as const : [],
      ...moments.size > 0 ? ["revert", "revert", "delete", "delete", "delete", "delete"] as const : [],
      ...["migrate", "clone"] as const,
    ]);
    print(`Seed ${SEED}, step ${n}: ${kind}\n`);
    await vm.write();
    await steps[kind](n);
    await dryRuns.verify();
    await vm.check(kind);
    assert.deepEqual(await vm.snapshots(), [...moments.keys()]);
  }
  assert.ok(dryRuns.compared >= STEPS);
  await vm.flatten();
});

// tests/lab/snapshots_test.ts has each of these steps once.
Deno.test("a Linux guest finds exactly the steps on its disk that have led to its state", {
  ignore: !IS_LONG,
}, async () => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  await using dryRuns = await DryRunProxy.start(cluster);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await using guest = await ServingGuest.start(one, "--disk size=32MiB --lease yes");
  const random = seededRandom(SEED);
  const pick = <T>(among: readonly T[]) => among[Math.floor(random() * among.length)] as T;
  /** Step n writes its number to sector n. The guest reads all of them past its cache. */
  const READ = `echo 3 > /proc/sys/vm/drop_caches; head -c ${
    512 * (GUEST_STEPS + 1)
  } /dev/vdb | tr -d '[:cntrl:]' | md5sum`;
  const sumOf = (steps: readonly number[]) =>
    createHash("md5").update(steps.map((n) => `${n},`).join("")).digest("hex");
  const moments = new Map<string, readonly number[]>();
  let [cli, written] = [one, [] as readonly number[]];

  for (let n = 1; n <= GUEST_STEPS; n++) {
    await guest.run(`echo ${n}, | dd of=/dev/vdb seek=${n} conv=fsync`);
    written = [...written, n];
    const kind = GUEST_OPENING[n - 1] ?? pick([
      ...moments.size < 6 ? ["take", "take", "take"] : [],
      ...moments.size > 0 ? ["revert", "revert", "delete", "delete"] : [],
      "migrate",
    ]);
    print(`Seed ${SEED}, step ${n} of the guest: ${kind}\n`);
    const name = kind === "take" ? `s${n}` : pick([...moments.keys()]);
    if (kind === "take") {
      await cli.must(`virtx snapshot create web1 ${name} ${random() < 0.8 ? "--memory" : ""}`);
      moments.set(name, written);
    } else if (kind === "migrate") {
      await cli.must("virtx vm migrate web1");
      cli = cli === one ? two : one;
    } else {
      await cli.must(`virtx snapshot ${kind} web1 ${name} --yes`);
      if (kind === "revert") written = moments.get(name) ?? [];
      else moments.delete(name);
    }
    await dryRuns.verify();
    if (kind === "revert" || kind === "migrate") await guest.follow(cli.host);
    assert.equal(await guest.run(READ), `${sumOf(written)}  -`, kind);
  }
});
