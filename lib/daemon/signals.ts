// SPDX-License-Identifier: GPL-2.0-or-later
import { BlockedSigusr1 } from "../posix/blocked_signal.ts";
import { Job, regularly, REST_BEAT_MS } from "../std/regularly.ts";

/** It shares the beat of other periodic work. Waiting for the signal would take one of the few threads. */
const POLL_MS = 1_000;

/** The reactions to signals. */
export interface SignalActions {
  /** The first SIGTERM or SIGINT. */
  stop(signal: Deno.Signal): void;
  /** Any further SIGTERM or SIGINT. */
  stopAtOnce(signal: Deno.Signal): void;
  /** SIGUSR1. */
  toggleDebug(): void;
}

/** Listens for the signals until the result is disposed. SIGHUP, which would end the process, is ignored. */
export function listenForSignals(actions: SignalActions): Disposable {
  let stopping = false;
  const onStop = (signal: Deno.Signal) => {
    if (stopping) return actions.stopAtOnce(signal);
    stopping = true;
    actions.stop(signal);
  };
  const listeners: readonly (readonly [Deno.Signal, () => void])[] = [
    ["SIGTERM", () => onStop("SIGTERM")],
    ["SIGINT", () => onStop("SIGINT")],
    ["SIGUSR1", () => actions.toggleDebug()],
    ["SIGHUP", () => {}],
  ];
  const held = new DisposableStack();
  for (const [signal, listener] of listeners) {
    Deno.addSignalListener(signal, listener);
    held.defer(() => Deno.removeSignalListener(signal, listener));
  }
  // Where serve/no_debugger.ts has blocked SIGUSR1, its listener is never called.
  const blocked = held.use(new BlockedSigusr1());
  const poll = (): void => {
    if (blocked.take()) actions.toggleDebug();
  };
  held.use(regularly(POLL_MS, poll));
  held.use(new Job(poll, { everyMs: REST_BEAT_MS, keepsPace: true }));
  return held;
}
