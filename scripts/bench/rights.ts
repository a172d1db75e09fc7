// SPDX-License-Identifier: GPL-2.0-or-later
import { PREVIOUS_RELEASE, versionBefore } from "../../tests/long/support/version_before.ts";
import { SecuredDaemon } from "../../tests/support/secured_daemon.ts";
import { EXECUTABLE } from "../executable.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { cpuMs } from "./support/cpu_time.ts";
import { isBuilt } from "./support/executable.ts";
import { percentile } from "./support/stall.ts";

const NAME = "CPU time of an authenticated read";
const STREAMS = 200;
/** A host accepts fewer streams than that from one address. */
const STREAMS_PER_ADDRESS = 50;
const ROUNDS = 5;
/** Streams are checked every second, so a round has to span several checks. */
const READS_PER_ROUND = 4_000;
const WARM_UP_ROUNDS = 2;
const PARALLEL_READS = 8;
const RATIO_MAX = 1.1;

/** What it costs to check rights when they are used, side by side with the previous release. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip(NAME, Deno.uid() === 0 ? "run deno task build first" : "it needs root");
    return [];
  }
  await using before = await Subject.start(await versionBefore());
  await using now = await Subject.start(EXECUTABLE);
  for (let round = 0; round < WARM_UP_ROUNDS; round++) await readUs([now, before]);
  const plain = await compare(NAME, now, before);
  await Promise.all([before.openStreams(), now.openStreams()]);
  return [plain, await compare(`${NAME}, with ${STREAMS} open streams`, now, before)];
};
export default bench;

async function compare(name: string, now: Subject, before: Subject): Promise<BenchRow> {
  const rounds: (readonly number[])[] = [];
  for (let round = 0; round < ROUNDS; round++) rounds.push(await readUs([now, before]));
  const median = (side: number): number => percentile(rounds.map((round) => round[side] ?? NaN), 0.5);
  return atMostTimes(RATIO_MAX, name, "µs", median(0), PREVIOUS_RELEASE.version, median(1));
}

/** Each daemon's whole CPU time per read. They work in lockstep, so that a busy machine slows them alike. */
async function readUs(subjects: readonly Subject[]): Promise<readonly number[]> {
  const startMs = subjects.map((subject) => subject.cpuMs);
  for (let reads = 0; reads < READS_PER_ROUND; reads += PARALLEL_READS) {
    // The daemon that is asked first wakes up more often, so they take turns.
    const inOrder = reads % (2 * PARALLEL_READS) === 0 ? subjects : subjects.toReversed();
    await Promise.all(
      inOrder.flatMap((subject) => Array.from({ length: PARALLEL_READS }, () => subject.read())),
    );
  }
  return subjects.map((subject, index) =>
    1_000 * (subject.cpuMs - (startMs[index] ?? NaN)) / READS_PER_ROUND
  );
}

/** A secured daemon, and a client with a token. */
class Subject implements AsyncDisposable {
  readonly #held = new AsyncDisposableStack();
  readonly #client: Deno.HttpClient;

  private constructor(private readonly host: SecuredDaemon, private readonly token: string) {
    this.#client = this.#held.use(Deno.createHttpClient({ caCerts: [host.authority.certificate] }));
  }

  static async start(executable: string): Promise<Subject> {
    await using held = new AsyncDisposableStack();
    const host = held.use(await SecuredDaemon.start({ executable }));
    const token = await host.createToken("bench", "viewer");
    held.move();
    return new Subject(host, token);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#held.disposeAsync();
    await this.host[Symbol.asyncDispose]();
  }

  get cpuMs(): number {
    return cpuMs(`/proc/${this.host.daemon.pid}`);
  }

  async read(): Promise<void> {
    const headers = { authorization: `Bearer ${this.token}` };
    const response = await fetch(`${this.host.url}/whoami`, { client: this.#client, headers });
    const text = await response.text();
    if (!response.ok) throw new Error(`Cannot read: ${text}`);
  }

  async openStreams(): Promise<void> {
    const { url, authority } = this.host;
    for (let index = 0; index < STREAMS; index++) {
      const localAddress = `127.0.0.${2 + Math.floor(index / STREAMS_PER_ADDRESS)}`;
      const client = this.#held.use(
        Deno.createHttpClient({ caCerts: [authority.certificate], localAddress }),
      );
      const response = await fetch(`${url}/events`, {
        client,
        headers: { authorization: `Bearer ${this.token}` },
      });
      if (!response.ok) throw new Error(`Cannot open stream ${index + 1}: ${await response.text()}`);
      this.#held.defer(() => response.body?.cancel());
    }
  }
}
