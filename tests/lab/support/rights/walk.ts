// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A seeded walk over accounts, tokens, teams, hand-overs, a paired server, a hung /vms and open streams.
 * After each step, every credential must reach what model.ts says, and nothing else.
 */
import assert from "node:assert/strict";
import { delay } from "../../../../lib/std/delay.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { print } from "../../../../scripts/progress.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { ACTIONS, create, type World } from "./actions.ts";
import { rightsOf, settle } from "./model.ts";
import { type Fault, FAULTS, type Probe, probesOf, streamProbe } from "./reach.ts";
import { RightsScene } from "./scene.ts";

/** The manual's 5 s, and its minute for a visit at the lab's time scale. */
const LIMIT_MS = 5_000;
const VISIT_LIMIT_MS = 12_000;
const POLL_MS = 250;
/** Streams are checked once a second, so one that the last step has wrongly closed shows by then. */
const LAST_CHECK_MS = 4_000;
/** How many ended credentials are still tried. */
const ENDED_KEPT = 3;

/**
 * Every walk begins with these, each with its first choice, so that even a short one takes a right from a
 * console, a detached disk, a visit and a request through the hung host. It also ends a chain of tokens
 * past a link that is gone, and reuses the names of a token and a team.
 */
const OPENING = [
  "visit",
  "openScreen",
  "openEvents",
  "handOverUnconfirmed",
  "handOver",
  "delegateAdmin",
  "delegate",
  "deleteMakerAndKeep",
  "createScope",
  "hangOrRecover",
  "delete",
  "hangOrRecover",
  "replaceTeam",
  "adoptTeam",
];

export interface WalkOptions {
  readonly seed: number;
  /** How many random ones follow the opening. */
  readonly steps: number;
}

/** Returns the first difference of each kind. */
export async function walkOverRights({ seed, steps }: WalkOptions): Promise<Map<Fault, string>> {
  await using scene = await RightsScene.up();
  await scene.createTeamsAndVms();
  const random = seededRandom(seed);
  let numbers = 0;
  let step = 0;
  const world: World = {
    scene,
    holders: [],
    teams: new Map([["blue", { isPrivate: true }], ["green", { isPrivate: false }]]),
    credentials: [],
    streams: [],
    pick: (items) => items[step < OPENING.length ? 0 : Math.floor(random() * items.length)],
    nextNumber: () => ++numbers,
  };
  const comparison = new Comparison(world);
  await create(world, "user", { role: "admin", team: undefined });
  await create(world, "token", { role: "operator", team: "blue" });
  await create(world, "token", { role: "operator", team: "green" });
  await comparison.run("the start");

  const round: string[] = [];
  while (step < OPENING.length + steps) {
    // Each action has one turn in a round.
    if (round.length === 0) round.push(...Object.keys(ACTIONS));
    const name = OPENING[step] ?? round.splice(Math.floor(random() * round.length), 1).join();
    const done = await ACTIONS[name]?.(world).catch((error) => {
      // Once the cluster differs from the model, it may refuse what the model allows.
      if (comparison.faults.size === 0) throw error;
      return `failed: ${error}`;
    });
    assert.ok(done !== undefined || step >= OPENING.length, `${name} does not apply in the opening`);
    if (done === undefined) continue;
    const title = `step ${++step}, ${name}: ${done}`;
    print(`${title}\n`);
    await comparison.run(title);
  }
  await delay(LAST_CHECK_MS);
  await comparison.run("the last step");
  return comparison.faults;
}

class Comparison {
  readonly faults = new Map<Fault, string>();
  readonly #streamNumbers = new Map<object, number>();

  constructor(private readonly world: World) {}

  async run(after: string): Promise<void> {
    const { world } = this;
    settle(world.credentials, world.streams);
    const probes = [
      ...world.credentials.flatMap((credential) => probesOf(world.scene, credential)),
      ...world.streams.map((stream) =>
        streamProbe(stream, this.#streamNumbers.getOrInsertComputed(stream, world.nextNumber))
      ),
    ];
    // One difference of a kind is enough, and each costs its whole time limit.
    await Promise.all(
      probes.filter(({ fault }) => !this.faults.has(fault)).map((probe) => this.#compare(probe, after)),
    );

    for (const stream of world.streams) if (stream.hasEnded) stream.close();
    world.streams = world.streams.filter(({ isClosed }) => !isClosed);
    const forgotten = world.credentials.filter((credential) => !rightsOf(credential)).slice(0, -ENDED_KEPT);
    world.credentials = world.credentials.filter((credential) => !forgotten.includes(credential));
  }

  async #compare({ what, fault, expected, observe }: Probe, after: string): Promise<void> {
    let observed = "";
    const agrees = async () => (observed = await observe()) === expected || undefined;
    await until(what, agrees, fault === "visit" ? VISIT_LIMIT_MS : LIMIT_MS, POLL_MS).catch((error) => {
      const difference = `${FAULTS[fault]}: after ${after}, ${what} is "${
        observed || error
      }" instead of "${expected}"`;
      if (!this.faults.has(fault)) print(`${this.faults.getOrInsert(fault, difference)}\n`);
    });
  }
}
