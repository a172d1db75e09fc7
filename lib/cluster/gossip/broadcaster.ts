// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { errorMessage } from "../../model/error.ts";
import type { SerfPort } from "../members/ports.ts";

/** The condition that this host cannot broadcast. */
const MUTE = "gossip";

/** Dependencies of {@link Broadcaster}. Without `serf` this host is alone, and nothing is sent. */
export interface BroadcasterOptions {
  readonly serf: Pick<SerfPort, "connected" | "userEvent"> | undefined;
  readonly health: Health;
  readonly log: Logger;
}

/** Sends this host's records to all members, and reports when that fails. */
export class Broadcaster {
  readonly #o: BroadcasterOptions;

  constructor(options: BroadcasterOptions) {
    this.#o = options;
  }

  /** Sends a record. If that fails, the other hosts notice the gap and ask for it. */
  send(name: string, payload: Uint8Array): void {
    const { serf, health, log } = this.#o;
    if (!serf?.connected) return;
    serf.userEvent(name, payload).then(
      () => health.clear(MUTE) && log.info("can broadcast to the other hosts again"),
      (error) => {
        unlessDefect(log, "cannot broadcast to the other hosts", { name })(error);
        if (serf.connected) this.reportFailure(errorMessage(error));
      },
    );
  }

  /** Reports that this host cannot broadcast, until a record is sent. */
  reportFailure(error: string): void {
    const { health, log } = this.#o;
    const reason = `cannot tell the other hosts what has changed here: ${error}`;
    if (health.report(MUTE, { code: "gossip_failing", reason, blocking: true })) {
      log.error("cannot broadcast to the other hosts", { error });
    }
  }
}
