// SPDX-License-Identifier: GPL-2.0-or-later
import type { Counter, Histogram, Metrics } from "../../diagnostics/metrics.ts";
import { errorMessage } from "../../model/error.ts";
import type { Clock } from "../../std/clock.ts";
import {
  claimedSpeaker,
  decodeRecord,
  type GossipRecord,
  isRecordName,
  speakerOf,
} from "../../wire/records.ts";
import type { HostMember } from "../members/members.ts";
import type { Replicas } from "../replication/replicas.ts";
import type { LocalOrigin } from "../replication/local_origin.ts";
import type { Budget } from "./budget.ts";
import type { PrototypeHosts } from "./prototype_hosts.ts";
import type { SealedRecords } from "./sealed_records.ts";

/** Dependencies of {@link Receiver}. */
export interface ReceiverOptions {
  readonly origin: Pick<LocalOrigin, "uuid" | "stamp">;
  readonly member: (uuid: string) => HostMember | undefined;
  /** Whether an administrator has removed the host. */
  readonly isDismissed: (uuid: string) => boolean;
  readonly budget: Pick<Budget, "heard">;
  readonly replicas: Pick<Replicas, "receive">;
  readonly prototypes: Pick<PrototypeHosts, "receive">;
  /** Undefined if this host is not secured. Otherwise only records that their hosts have signed count. */
  readonly sealed?: Pick<SealedRecords, "open"> | undefined;
  /** Called for a record in this host's name with a later epoch than its own. */
  readonly onLaterEpoch: (epoch: number) => void;
  /** Called for a record that cannot be decoded, with its alleged sender. */
  readonly onNonsense: (from: string | undefined, reason: string) => void;
  readonly metrics: Metrics;
  readonly clock: Clock;
}

/** Whether a record of another host counts. */
type Verdict = "accepted" | "refused";

/** Decodes the records that other hosts broadcast, and passes each on by the kind of its sender. */
export class Receiver {
  readonly #o: ReceiverOptions;
  readonly #verdicts: Counter<Verdict>;
  readonly #delays: Histogram;

  constructor(options: ReceiverOptions) {
    this.#o = options;
    this.#verdicts = options.metrics.counter(
      "virtxd_gossip_records_total",
      "Records of other hosts that Serf delivered; refused ones are forged, damaged or of strangers",
      "result",
      ["accepted", "refused"],
    );
    this.#delays = options.metrics.histogram(
      "virtxd_gossip_event_delay_seconds",
      "From a change of a VM's state on another host to its arrival here, by the clocks of both hosts",
      [],
      [0.1, 0.25, 0.5, 1, 2.5, 5, 15],
    );
  }

  /** Processes the name and the payload of a Serf user event. Ignores events of other programs. */
  receive(name: string, payload: Uint8Array): void {
    if (!isRecordName(name)) return;
    const verdict = this.#open(name, payload);
    if (verdict !== undefined) this.#verdicts.add(verdict);
  }

  /** Checks the signature. Returns undefined for a record of this host itself. */
  #open(name: string, payload: Uint8Array): Verdict | undefined {
    const { sealed, member, onNonsense } = this.#o;
    if (sealed === undefined) return this.#take(name, payload);
    const from = claimedSpeaker(name, payload);
    if (from === undefined) {
      onNonsense(undefined, "it does not name its host");
      return "refused";
    }
    const opened = member(from) && sealed.open(from, name, payload);
    return opened === undefined ? "refused" : this.#take(name, opened);
  }

  #take(name: string, payload: Uint8Array): Verdict | undefined {
    const { origin: own, member, isDismissed, budget, replicas, prototypes, onNonsense, clock } = this.#o;
    let record: GossipRecord | undefined;
    try {
      record = decodeRecord(name, payload);
    } catch (error) {
      onNonsense(claimedSpeaker(name, payload), errorMessage(error));
      return "refused";
    }
    if (!record) return undefined;
    const uuid = speakerOf(record);
    const sender = member(uuid);
    const { origin } = record;
    if (sender && record.kind !== "host") budget.heard(uuid);
    if (uuid === own.uuid) {
      if (origin && origin.epoch > own.stamp.epoch) this.#o.onLaterEpoch(origin.epoch);
      return undefined;
    }
    if (!sender || isDismissed(uuid)) return "refused";
    if (record.kind === "event") this.#delays.observe(Math.max(0, clock() - record.event.ts) / 1_000, []);
    if (origin) replicas.receive(uuid, { ...record, origin });
    else if (sender.peer.prototype) prototypes.receive(record);
    return "accepted";
  }
}
