// SPDX-License-Identifier: GPL-2.0-or-later
import { silentLogger } from "../../lib/diagnostics/log.ts";
import { Recorder } from "../../lib/features/history/server/recorder.ts";
import { HistoryStore } from "../../lib/features/history/server/store.ts";
import { CALL_KINDS, type FileCall } from "../../lib/posix/files.ts";
import { LocalFiles } from "../../lib/posix/local_files.ts";
import { Tree } from "../../lib/posix/tree.ts";

/** A host's recorder on real files, with a clock that the caller turns, and a record of its writes. */
export class HistoryHost {
  readonly recorder: Recorder;
  readonly writes: { readonly at: number; readonly bytes: number }[] = [];
  /** Each file call first waits for this. */
  beforeCall: () => Promise<void> = () => Promise.resolve();

  constructor(root: string, readonly time: { now: number }) {
    const local = new LocalFiles();
    const files = new Proxy(local, {
      get: (_, call: FileCall) => async (...args: never[]) => {
        await this.beforeCall();
        const bytes = (args as unknown[]).find((one) => one instanceof Uint8Array)?.length ?? 0;
        if (CALL_KINDS[call] !== "read") this.writes.push({ at: time.now, bytes });
        return await (local[call] as (...args: never[]) => unknown)(...args);
      },
    });
    const store = new HistoryStore(new Tree(root, files));
    this.recorder = new Recorder({ store, clock: () => time.now, log: silentLogger });
  }

  /** Samples these keys every 15 s, as the daemon does. */
  async run(minutes: number, keys: readonly string[], value = 1): Promise<void> {
    for (let round = 0; round < 4 * minutes; round++) {
      this.recorder.record(new Map(keys.map((key) => [key, [value, 2, 3, 4, 5, 6]])));
      await this.recorder.flush();
      this.time.now += 15_000;
    }
  }

  /** The most writes in any 60 s. */
  get busiestMinute(): number {
    const within = (from: number) => this.writes.filter(({ at }) => at >= from && at < from + 60_000).length;
    return Math.max(0, ...this.writes.map(({ at }) => within(at)));
  }
}
