// SPDX-License-Identifier: GPL-2.0-or-later
import { quietUntilS } from "../../model/hold/promises.ts";
import type { LeaseTiming } from "../../model/lease.ts";
import { monotonicS } from "../../posix/monotonic.ts";
import { inBackground } from "../../std/background.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { HeldGuest, HoldFiles } from "./hold_files.ts";
import { HoldSocket } from "./messages.ts";

/** Datagrams get lost, so a question is repeated. */
const TRIES = 4;
const TRY_MS = 250;

/** What the network knows of a host. */
export interface HoldPeer {
  readonly address: string;
  /** False for the previous release and for openSUSE/virtx. */
  readonly canHold: boolean;
}

/** virtxd's view of holds: which guests this host holds, and what it has promised. See ha-proof.md. */
export class Holds {
  /** @param peerOf undefined if Serf does not know the host */
  constructor(readonly files: HoldFiles, private readonly peerOf: (host: string) => HoldPeer | undefined) {}

  /** The guests that run here without their leases. */
  get guests(): readonly HeldGuest[] {
    return this.files.state.read()?.guests ?? [];
  }

  /** Begins the quiet time, unless this generation has begun it before. */
  noteJoin(generation: number): void {
    if (this.files.join.read()?.generation !== generation) {
      this.files.join.write({ generation, atS: monotonicS() });
    }
  }

  /** For how many more seconds this host takes nothing from others. 0 if it is not quiet. */
  quietForS(timing: LeaseTiming): number {
    const joinedAtS = this.files.join.read()?.atS ?? -Infinity;
    const promisedAtS = this.files.state.read()?.promisedAtS ?? -Infinity;
    return Math.max(0, quietUntilS({ joinedAtS, promisedAtS }, timing) - monotonicS());
  }

  /** Those of these hosts that surely hold no guests now. Takes a second if one does not answer. */
  async holdingNothing(hosts: readonly string[]): Promise<ReadonlySet<string>> {
    const unable = hosts.filter((host) => this.peerOf(host)?.canHold === false);
    const answers = await this.ask(hosts.filter((host) => !unable.includes(host)));
    return new Set([...unable, ...answers.keys().filter((host) => !answers.get(host))]);
  }

  /** Whether each host holds guests, as far as its hold service answers. */
  async ask(hosts: readonly string[]): Promise<ReadonlyMap<string, boolean>> {
    const answers = new Map<string, boolean>();
    const plan = this.files.plan.read();
    if (plan?.address === undefined || hosts.length === 0) return answers;
    using socket = new HoldSocket(plan.address, 0, plan.key);
    const nonce = crypto.randomUUID();
    const complete = (async () => {
      for await (const [message] of socket.messages()) {
        if (message.kind !== "answer" || message.echo[0] !== nonce || !hosts.includes(message.host)) continue;
        if (answers.set(message.host, message.isHolding).size === hosts.length) return;
      }
    })();
    inBackground(complete);
    for (let tries = 0; tries < TRIES; tries++) {
      for (const host of hosts) {
        const address = answers.has(host) ? undefined : this.peerOf(host)?.address;
        if (address !== undefined) await socket.send({ kind: "question", echo: [nonce, 0] }, address);
      }
      if (await settlesWithin(TRY_MS, complete)) break;
    }
    return answers;
  }
}
