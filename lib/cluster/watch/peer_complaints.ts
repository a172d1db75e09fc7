// SPDX-License-Identifier: GPL-2.0-or-later
import { Complaints } from "../../diagnostics/complaints.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Timers } from "../../std/timers.ts";

const OTHER_VERSION = "is it of another version?";
const SENDS_NONSENSE = { does: "sends records that cannot be understood", hint: OTHER_VERSION };
const ANSWERS_NONSENSE = { does: "gives answers that cannot be understood", hint: OTHER_VERSION };
const CONTRADICTS = { does: "sends changes that contradict each other, and is asked for its whole state" };
const FORGED = { does: "is the alleged sender of records that it has not signed" };
const IMPOSSIBLE_EPOCH = { does: "sends an epoch of this host that is too far in the future" };

/** The sender of a record can be forged, so there may be no host with its UUID. */
const SOMEBODY = "somebody";

/**
 * Reports input from other hosts that this one cannot use. Senders are given by name, or undefined if
 * unknown.
 */
export class PeerComplaints implements Disposable {
  readonly #complaints: Complaints;

  constructor(o: { readonly health: Health; readonly log: Logger; readonly timers: Timers }) {
    this.#complaints = new Complaints(o);
  }

  /** A gossip record that cannot be decoded. */
  record(from: string | undefined, reason: string): void {
    this.#complaints.note({ from: from ?? SOMEBODY, ...SENDS_NONSENSE }, reason);
  }

  /** A gossip record that its alleged sender has not signed. */
  forged(from: string | undefined): void {
    this.#complaints.note(
      { from: from ?? SOMEBODY, ...FORGED },
      "another member of the cluster may have sent them",
    );
  }

  /** An answer over HTTP that cannot be decoded. */
  answer(from: string | undefined, reason: string): void {
    this.#complaints.note({ from: from ?? SOMEBODY, ...ANSWERS_NONSENSE }, reason);
  }

  /** Changes of a host's VMs that do not lead to the digest that it gives. */
  contradiction(from: string | undefined): void {
    this.#complaints.note({ from: from ?? SOMEBODY, ...CONTRADICTS }, "the digest differs");
  }

  /** An epoch of this host that is too far in the future. */
  epoch(epoch: number): void {
    this.#complaints.note({ from: SOMEBODY, ...IMPOSSIBLE_EPOCH }, `the epoch is ${epoch}`);
  }

  /** An event of the Serf agent that failed to be processed, which is a defect of virtxd. */
  event(kind: string, reason: string): void {
    this.#complaints.note(
      { from: "Serf's agent", does: `sends a "${kind}" event that cannot be processed` },
      reason,
    );
  }

  [Symbol.dispose](): void {
    this.#complaints[Symbol.dispose]();
  }
}
