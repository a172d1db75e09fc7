// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { enumName, Runstate } from "../../lib/model/enums.ts";
import { exists } from "../../scripts/files.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { disk } from "../support/vmdef_examples.ts";
import { Lun } from "../lab/support/lun.ts";
import { MigrationCluster, Traveller } from "../lab/support/migration_cluster.ts";
import { strike, type Victim, VICTIMS } from "../lab/support/migration_faults.ts";
import { HALTABLE, haltAt } from "../lab/support/victim.ts";
import { IS_LONG, sampleOf } from "../support/walk_length.ts";

/** The time limit for recovery after all faults have ended, even on a busy machine. */
const SETTLE_MS = 60_000;
const LUN = "/dev/mapper/held";
const DAEMON = { ...HALTABLE, args: ["--block-devices", LUN] };

/**
 * When it happens: when the request has been answered, when memory is being sent, at a fault point of the
 * source's virtxd, or so many milliseconds after the answer, with nothing that holds the migration up.
 */
type Moment = "begun" | "sending" | `migrate.${string}` | number;

/** Where virtxd halts at the source, and is killed, before libvirt is asked, and after it is done. */
const BEFORE = ["recorded", "begun"] as const;
const AFTERWARDS = { file: ["ended", "handed", "settled"], held: ["ended", "resumed", "handed"] } as const;

interface Case {
  /**
   * A VM whose disks QEMU locks, or one with a block device, which is held at the target until it has left
   * the source.
   */
  readonly vm: "file" | "held";
  readonly when: Moment;
  readonly victim: Victim;
}

/** Those that are tried each time. The one that ends the guest comes last, so that none has to boot again. */
const SHORT: readonly Case[] = [
  ...VICTIMS.filter((victim) => victim !== "source QEMU")
    .map((victim) => ({ vm: "file", when: "sending", victim } as const)),
  { vm: "held", when: "sending", victim: "source virtxd" },
  { vm: "held", when: "migrate.ended", victim: "target libvirtd" },
  { vm: "file", when: "migrate.handed", victim: "source virtxd" },
  { vm: "file", when: 100, victim: "target libvirtd" },
  { vm: "file", when: "sending", victim: "source QEMU" },
];

const DRAWN_CASES = 2;

function* allCases(): Iterable<Case> {
  for (const vm of ["file", "held"] as const) {
    for (const when of ["begun", "sending"] as const) {
      for (const victim of VICTIMS) yield { vm, when, victim };
    }
    // The guest's QEMU is at one end only, then.
    const but = (end: Victim) => VICTIMS.filter((victim) => victim !== end);
    for (const point of BEFORE) {
      for (const victim of but("target QEMU")) yield { vm, when: `migrate.${point}`, victim };
    }
    for (let ms = 100; ms <= 1_000; ms += 50) {
      for (const victim of ["source libvirtd", "target libvirtd"] as const) yield { vm, when: ms, victim };
    }
    for (const point of AFTERWARDS[vm]) {
      for (const victim of but("source QEMU")) yield { vm, when: `migrate.${point}`, victim };
    }
  }
}

Deno.test("whatever dies while a VM migrates, it is on one host in the end, and all agree", async (t) => {
  const step = dependentSteps(t);
  await using lun = await Lun.create(8, "naa.600140500000000000000000000000a1");
  await using up = await MigrationCluster.up(3, DAEMON);
  const { cluster } = up;
  for (const n of cluster.numbers) await lun.map(cluster.host(n), LUN);
  const vms = {
    file: await Traveller.create(cluster, "file"),
    held: await Traveller.create(cluster, "held", { disks: [disk(LUN)] }),
  };
  for (const traveller of Object.values(vms)) await traveller.boot();

  /** Migrates a VM between hosts 1 and 2 by a request to host 3, while a part of the cluster fails. */
  const suffers = async ({ vm, when, victim }: Case) => {
    const traveller = vms[vm];
    const from = await traveller.whereabouts(3);
    const to = 3 - from;
    const journey = { traveller, from, to, daemon: DAEMON };
    const aged = await traveller.answersOn(from);
    if (vm === "held") await lun.assign(cluster, to);
    const point = typeof when === "string" && when.startsWith("migrate.") ? when : undefined;
    if (point) await haltAt(cluster.host(from), point);
    const asked = traveller.begin(to, when === "begun" || when === "sending" ? { bandwidth: 8 } : {}, 3);
    asked.catch(() => {}); // who asked may never hear
    if (point) {
      await cluster.daemon(from).says("halted at a fault point");
      await haltAt(cluster.host(from), ""); // the next one is to go on there
    } else await asked;
    if (when === "sending") await traveller.sent(4, 3);
    if (typeof when === "number") await delay(when);
    {
      // What has halted does not go on by itself; it comes back last, as it needs libvirt to start.
      await using _halted = point && victim !== "source virtxd"
        ? await strike("source virtxd", journey)
        : null;
      await using _mended = await strike(victim, journey);
    }
    const back = performance.now();
    const passed = () => Math.round(performance.now() - back);
    await Promise.all(cluster.numbers.map((n) => cluster.daemon(n).ready(SETTLE_MS))); // has its libvirt again
    // A migration that has survived takes seconds more. Its record is cheaper to poll than the cluster.
    const records = await cluster.host(3).path(`/vms/xml/${cluster.uuid(from)}/.migrations`);
    while (passed() < SETTLE_MS / 4 && await exists(`${records}/${traveller.vm}.json`)) await delay(100);
    await cluster.settled(SETTLE_MS - passed());
    const ms = passed();
    const at = await traveller.whereabouts(3);
    const runstate = await cluster.daemon(3).runstate(traveller.vm);
    if (IS_LONG) {
      say(
        `      ${vm} ${momentOf({ when })}, ${victim}: in ${ms} ms ${enumName(Runstate, runstate)} on the ${
          at === from ? "source" : "target"
        }`,
      );
    }
    if (victim.endsWith("QEMU") && runstate !== Runstate.running) {
      assert.ok(runstate === Runstate.crashed || runstate === Runstate.poweroff, `${runstate}`);
      assert.deepEqual(await traveller.guests(), []);
      if (vm === "held") await lun.assign(cluster, at);
      await traveller.start(3); // the next one asks whether it is up
    } else {
      await traveller.restsOn(at).catch(async (cause) => {
        // A guest that dies here is hard to reproduce, and only these logs tell why.
        const script = `tail -n 15 /var/log/libvirt/qemu/${traveller.vm}.log /var/log/libvirt/libvirtd.log`;
        const { stdout } = await cluster.host(at).run(["sh", "-c", script]);
        throw new Error(`${cause.message}\n${stdout}`, { cause });
      });
      assert.ok(await traveller.answersOn(at) > aged, "it has booted anew");
    }
  };

  for (const one of [...sampleOf([...allCases()], DRAWN_CASES), ...IS_LONG ? [] : SHORT]) {
    await step(`${one.vm} ${momentOf(one)}: ${one.victim}`, () => suffers(one));
  }
});

function momentOf({ when }: Pick<Case, "when">): string {
  return typeof when === "number" ? `after ${when} ms` : when;
}

function say(text: string): void {
  Deno.stderr.writeSync(new TextEncoder().encode(`${text}\n`));
}
