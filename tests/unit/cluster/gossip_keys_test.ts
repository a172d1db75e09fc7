// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { GossipKeys, type GossipKeysOptions } from "../../../lib/cluster/gossip_keys.ts";
import { KeyRotationFile } from "../../../lib/cluster/key_rotation.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { SerfAgent } from "../../../lib/serf/agent.ts";
import { newSerfKey } from "../../../lib/serf/keyring.ts";
import { until } from "../../../scripts/lab/until.ts";
import { SerfProcess } from "../../support/serf_process.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** Two agents with a common key, and what replaces it. */
class Pair implements AsyncDisposable {
  readonly health = new Health();
  removals: readonly number[] = [];
  obstacle: string | undefined;
  hasNewcomer = false;

  private constructor(
    readonly dir: TempDir,
    readonly one: SerfProcess,
    readonly two: SerfProcess,
    readonly key: string,
  ) {}

  static async start(): Promise<Pair> {
    await using starting = new AsyncDisposableStack();
    const key = newSerfKey();
    const one = starting.use(await SerfProcess.start({ name: "one", keys: [key] }));
    const two = starting.use(await SerfProcess.start({ name: "two", keys: [key], join: one }));
    const pair = new Pair(starting.use(await TempDir.create()), one, two, key);
    await using agent = await pair.agent();
    await until("the agents to know each other", async () => {
      return (await agent.members()).length === 2 || undefined;
    }, 60_000);
    starting.move();
    return pair;
  }

  async agent(): Promise<SerfAgent> {
    return await SerfAgent.open({ address: this.one.rpc, log: silentLogger, heartbeatMs: 3_600_000 });
  }

  get file(): KeyRotationFile {
    return new KeyRotationFile(this.dir.at("rotation.json"));
  }

  keys(options: Partial<GossipKeysOptions> = {}): GossipKeys {
    return new GossipKeys({
      agent: () => this.agent(),
      file: this.file,
      removals: () => this.removals,
      hasNewcomer: () => this.hasNewcomer,
      obstacle: () => this.obstacle,
      clock: Date.now,
      health: this.health,
      log: silentLogger,
      ...options,
    });
  }

  /** The keys of both agents, which must be the same. */
  async known(): Promise<readonly string[]> {
    const [one, two] = [await this.one.keys(), await this.two.keys()];
    assert.deepEqual(one, two);
    return one;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.one[Symbol.asyncDispose]();
    await this.two[Symbol.asyncDispose]();
    await this.dir[Symbol.asyncDispose]();
  }
}

Deno.test("after a host was removed all others use a new key, once, and forget the old one", async () => {
  await using pair = await Pair.start();
  const keys = pair.keys();
  assert.equal(await keys.replaceIfDue(), true);
  assert.deepEqual(await pair.known(), [pair.key], "nobody was removed");
  pair.removals = [Date.now() - 1_000];
  assert.equal(await keys.replaceIfDue(), true);
  const [next, ...others] = await pair.known();
  assert.notEqual(next, pair.key);
  assert.deepEqual(others, []);
  assert.equal(await pair.keys().replaceIfDue(), true);
  assert.deepEqual(await pair.known(), [next]);
});

Deno.test("a host that is away, or an agent that does not answer, keeps the old key in use, and is told of", async () => {
  await using pair = await Pair.start();
  pair.removals = [Date.now() - 1_000];
  pair.obstacle = "virt3 would miss the new one";
  assert.equal(await pair.keys().replaceIfDue(), false);
  assert.deepEqual(await pair.known(), [pair.key]);
  assert.match(pair.health.conditions[0]?.reason ?? "", /still know the Serf key: .*virt3 would miss/);
  pair.obstacle = undefined;
  pair.two.pause();
  assert.equal(await pair.keys().replaceIfDue(), false);
  pair.two.resume();
  await until(
    "the key to be replaced",
    async () => await pair.keys().replaceIfDue() || undefined,
    60_000,
    500,
  );
  assert.deepEqual(pair.health.conditions, []);
  assert.ok(!(await pair.known()).includes(pair.key));
});

Deno.test("an agent that fails at the last moment does not miss the new key", async () => {
  await using pair = await Pair.start();
  const keys = pair.keys({
    agent: async () => {
      const agent = await pair.agent();
      const members = await agent.members();
      await pair.two.kill();
      await until("the agent to be seen as gone", async () => {
        return (await agent.members()).some(({ status }) => status !== "alive") || undefined;
      }, 60_000);
      return {
        members: () => Promise.resolve(members),
        changeKey: (action, key) => agent.changeKey(action, key),
        keys: () => agent.keys(),
        [Symbol.asyncDispose]: () => agent[Symbol.asyncDispose](),
      };
    },
  });
  await assert.rejects(keys.replace(), /only 1 of 2 hosts are there to install it/);
  await using agent = await pair.agent();
  assert.ok((await agent.keys()).includes(pair.key));
});

Deno.test("a host that joins during a replacement can still talk to the others", async () => {
  await using pair = await Pair.start();
  await using held = new AsyncDisposableStack();
  const keys = pair.keys({
    agent: async () => {
      const agent = await pair.agent();
      const changeKey: SerfAgent["changeKey"] = async (action, key) => {
        if (action === "use") {
          const count = await agent.changeKey(action, key);
          held.use(await SerfProcess.start({ name: "three", keys: [pair.key, key], join: pair.one }));
          await until("the new agent", async () => {
            return (await agent.members()).length === 3 || undefined;
          }, 60_000);
          return count;
        }
        return await agent.changeKey(action, key);
      };
      return {
        changeKey,
        members: () => agent.members(),
        keys: () => agent.keys(),
        [Symbol.asyncDispose]: () => agent[Symbol.asyncDispose](),
      };
    },
  });
  await assert.rejects(keys.replace(), /a host has just joined/);
  assert.ok((await pair.known()).includes(pair.key));
  // Serf may not reach a newcomer with every question yet.
  await until("the replacement to succeed", async () => {
    return await pair.keys().replace().then(() => true, (error: VirtxError) => {
      assert.match(error.message, /nodes reported success|hosts are there/);
      return undefined;
    });
  }, 60_000);
  assert.equal((await pair.known()).length, 1);
});

Deno.test("a replacement that is interrupted at any step is finished with the same key, unless a removed host has it", async () => {
  await using pair = await Pair.start();
  for (const step of ["use", "remove"]) {
    const interrupted = pair.keys({
      agent: async () => {
        const agent = await pair.agent();
        const changeKey: SerfAgent["changeKey"] = async (action, key) => {
          if (action === step) throw new VirtxError("unavailable", "interrupted");
          return await agent.changeKey(action, key);
        };
        return {
          changeKey,
          members: () => agent.members(),
          keys: () => agent.keys(),
          [Symbol.asyncDispose]: () => agent[Symbol.asyncDispose](),
        };
      },
    });
    pair.removals = [Date.now()];
    assert.equal(await interrupted.replaceIfDue(), false);
    const before = await pair.known();
    assert.equal(before.length, 2);
    const isKnown = step === "remove"; // a host that was removed since then has the new key
    if (isKnown) pair.removals = [Date.now() + 1];
    assert.equal(await pair.keys().replaceIfDue(), true);
    const [key = ""] = await pair.known();
    assert.equal(before.includes(key), !isKnown, step);
    assert.equal((await pair.known()).length, 1);
  }
});

Deno.test("a host that is being admitted has the key that the others will use, or they wait for it", async () => {
  await using pair = await Pair.start();
  pair.hasNewcomer = true;
  await assert.rejects(pair.keys().replace(), /a host is just joining/);
  assert.deepEqual(await pair.known(), [pair.key]);
  const { next } = await pair.file.read(); // it is told of this one
  pair.hasNewcomer = false;
  pair.removals = [1];
  assert.equal(await pair.keys().replaceIfDue(), true);
  assert.deepEqual(await pair.known(), [next]);
  assert.equal((await pair.file.read()).next, undefined);
});
