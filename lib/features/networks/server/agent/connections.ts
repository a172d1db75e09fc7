// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../../../../model/error.ts";
import { type BlockedConnection, CONNECTIONS_SHOWN, type HostConnections } from "../../schema/reports.ts";
import { PROTOCOL_NUMBERS, protocolName } from "../../schema/rule_terms.ts";
import { Conntrack, type Flow } from "../kernel/conntrack.ts";
import type { Plan } from "../plan.ts";
import { clientOf, FlowVerdicts, reversed } from "./flow_verdicts.ts";
import { ENDED_MARK, RECHECK_MARKS } from "./rules/syntax.ts";
import type { Tables } from "./tables.ts";
import { type SourceNat, sourceNatOf } from "./rules/nat.ts";
import { translationKey, Translations } from "./translations.ts";

const [UDP] = PROTOCOL_NUMBERS.udp;

/** Makes the kernel's open connections follow the rules, which decide only their first packets. */
export class Connections {
  /** Why they do not follow the last plan. */
  failure: string | undefined;
  /** What the UDP flows were last compared with. */
  #udpForwards: ReadonlySet<string> | undefined;
  #repairs = 0;
  #sourceNat: readonly SourceNat[] = [];
  #loads = 0;
  /** An earlier agent may have ended some. */
  #mayHaveEnded = true;

  constructor(private readonly tables: Pick<Tables, "tracking" | "loads" | "repairs">) {}

  /** Call it when a plan's rules are in force. @param own the host's addresses */
  follow(plan: Plan, own: readonly string[]): void {
    if (this.#loads === this.tables.loads) return;
    try {
      this.#forgetStaleUdp(plan, own);
      if (this.#mayHaveEnded && plan.networks.length > 0) this.#releaseAllowed(plan, own);
      this.#loads = this.tables.loads;
      this.failure = undefined;
    } catch (error) {
      this.failure = `open connections need the kernel module nf_conntrack_netlink: ${errorMessage(error)}`;
    }
  }

  /**
   * Finds the connections that could not begin now. To end one, its entry is marked: a deleted one would come
   * back with the guest's next packet, as an outbound connection.
   */
  blocked(plan: Plan, own: readonly string[], ends: boolean): HostConnections {
    using table = new Conntrack();
    const verdicts = new FlowVerdicts(plan, own, this.tables.tracking);
    const items: BlockedConnection[] = [];
    let total = 0;
    let unattributed = 0;
    this.#mayHaveEnded ||= ends;
    for (const flow of table.flows()) {
      if (!flow.isEstablished || flow.mark === ENDED_MARK) continue;
      const refusal = verdicts.refusal(flow);
      const client = clientOf(flow);
      if (refusal) {
        if (ends) table.mark(flow, ENDED_MARK);
        if (++total > CONNECTIONS_SHOWN) continue;
        items.push({ ...refusal, ...described(client === "destination" ? reversed(flow) : flow) });
      } else if (client && flow.mark === 0 && verdicts.isUnattributable(flow)) {
        if (ends) table.mark(flow, RECHECK_MARKS[client]);
        unattributed++;
      }
    }
    return { items, total, unattributed };
  }

  /** A steady sender renews its entry forever, and the entry keeps the translation of its first packet. */
  #forgetStaleUdp(plan: Plan, own: readonly string[]): void {
    const [forwards = [], retired = []] = [plan.forwards, plan.retired].map((all) =>
      all?.filter(({ protocol }) => protocol === "udp")
    );
    const added = forwards.filter((forward) => !this.#udpForwards?.has(translationKey(forward)));
    const isChanged = added.length > 0 || forwards.length !== this.#udpForwards?.size ||
      this.#repairs !== this.tables.repairs;
    const sourceNat = sourceNatOf(plan, own);
    const before = new Map(this.#sourceNat.map(({ subnet, address }) => [subnet.first, address]));
    const readdressed = sourceNat.filter(({ subnet, address }) => address !== before.get(subnet.first));
    const isReaddressed = ({ source, natSource }: Flow): boolean =>
      source.address !== natSource.address &&
      readdressed.some(({ subnet, address }) =>
        natSource.address !== address && subnet.indexOf(source.address)
      );
    if (isChanged && forwards.length + retired.length > 0 || readdressed.length > 0) {
      using table = new Conntrack();
      const translations = new Translations(plan, own, added);
      for (const flow of table.flows({ protocol: UDP })) {
        if (translations.isStale(flow) || isReaddressed(flow)) table.delete(flow);
      }
    }
    this.#udpForwards = new Set(forwards.map(translationKey));
    this.#repairs = this.tables.repairs;
    this.#sourceNat = sourceNat;
  }

  /** Otherwise a sender with a fixed port would stay blocked after the rules allow it again. */
  #releaseAllowed(plan: Plan, own: readonly string[]): void {
    using table = new Conntrack();
    let verdicts: FlowVerdicts | undefined;
    let areAnyLeft = false;
    for (const flow of table.flows({ mark: ENDED_MARK })) {
      verdicts ??= new FlowVerdicts(plan, own, this.tables.tracking);
      if (verdicts.refusal(flow)) areAnyLeft = true;
      else if (flow.mark === ENDED_MARK) table.mark(flow, 0);
    }
    this.#mayHaveEnded = areAnyLeft;
  }
}

function described({ protocol, source, natDestination }: Flow): Omit<BlockedConnection, "vm" | "reason"> {
  return {
    protocol: protocolName(protocol),
    source: source.address,
    source_port: source.port,
    destination: natDestination.address,
    port: natDestination.port,
  };
}
