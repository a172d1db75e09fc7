// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { Tracker } from "../../../lib/cli/changes/tracker.ts";
import { Terminal } from "../../../lib/cli/output/terminal.ts";

Deno.test("progress is redrawn by a timer that ends with the command", async () => {
  const timers: AbortController[] = [];
  using stubs = new DisposableStack();
  stubs.adopt(AbortSignal.timeout, (original) => AbortSignal.timeout = original);
  AbortSignal.timeout = () => {
    const timer = new AbortController();
    timers.push(timer);
    return timer.signal;
  };
  /** A timeout signal keeps the process alive for as long as it has a listener. */
  const pending = () =>
    timers.filter(({ signal }) => !signal.aborted && getEventListeners(signal, "abort").length > 0);
  let screen = "";
  const writeSync = (bytes: Uint8Array) => {
    screen += new TextDecoder().decode(bytes);
    return bytes.length;
  };
  const context = {
    err: new Terminal({
      stream: { isTerminal: () => true, writeSync },
      colour: true,
      size: () => ({ columns: 80, rows: 24 }),
    }),
    interrupts: { divert: () => new DisposableStack() },
    options: { quiet: false },
    signal: new AbortController().signal,
  };
  {
    await using tracker = await Tracker.start(context as never, {} as never, []);
    await tracker.track("Moving web1", (task) => {
      Object.assign(task, { since: task.since - 60_000 }); // a task that has just begun is not shown
      for (let redraw = 0; redraw < 3; redraw++) {
        screen = "";
        assert.equal(pending().length, 1);
        pending()[0]?.abort();
        assert.match(screen, /Moving web1/);
      }
      return Promise.resolve();
    });
  }
  assert.equal(pending().length, 0);
});
