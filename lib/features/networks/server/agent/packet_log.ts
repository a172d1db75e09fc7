// SPDX-License-Identifier: GPL-2.0-or-later
import { tapOf } from "../../../../domain_xml/managed_nics.ts";
import { errorMessage } from "../../../../model/error.ts";
import { bridgeOf } from "../../../../model/network.ts";
import { gatewayMac, subnetsOf } from "../../model/addresses.ts";
import { actionOf, allRules, ruleText } from "../../model/rules.ts";
import { DIRECTIONS, protocolName } from "../../schema/rule_terms.ts";
import type { LogEntry } from "../../schema/reports.ts";
import { linkNamed } from "../facts.ts";
import { attribute, encodeAttribute, Netlink, stringOf } from "../kernel/netlink.ts";
import { addressText } from "../kernel/socket.ts";
import type { Plan, Port } from "../plan.ts";
import { counterOf, dropCounterOf } from "../policy.ts";
import type { DataPlane } from "./data_plane.ts";
import { parsePacket } from "./packets.ts";
import { Rejections } from "./rejections.ts";
import { LOG_GROUP } from "./rules/syntax.ts";

// From linux/netfilter/nfnetlink_log.h.
const NFULNL_MSG_CONFIG = 4 << 8 | 1;
const CONFIG = { command: 1, mode: 2 } as const;
const BIND = 1;
const COPY_PACKET = 2;
const NFULA = {
  device: { in: 5, out: 4 },
  bridgePort: { in: 7, out: 6 },
  payload: 9,
  prefix: 10,
  ethernet: 21,
} as const;
const NFGENMSG_BYTES = 4;

const CAPTURED_BYTES = 128;
const ENTRIES_PER_NIC = 100;
/** Also the longest that stopping takes. */
const WAIT_MS = 1_000;
/** Lets requests in between, however many packets come. */
const BATCH = 64;

type Cause = Pick<LogEntry, "direction" | "action" | "group" | "rule">;

/** Receives the packets that the rules log, keeps the last ones of each NIC, and answers rejected ones. */
export class PacketLog implements AsyncDisposable {
  readonly #entries = new Map<string, LogEntry[]>();
  readonly #rejections = new Rejections();
  readonly #ended: Promise<void>;
  readonly #causes = new Map<string, Cause>();
  readonly #taps = new Map<string, Port>();
  #indexed: Plan | undefined;
  #isStopped = false;

  constructor(
    private readonly plane: Pick<DataPlane, "plan" | "devices">,
    private readonly log: (line: string) => void,
  ) {
    this.#ended = this.#follow().catch((error) =>
      log(
        `cannot read NFLOG group ${LOG_GROUP}, so nothing is logged and reject rules drop: ${
          errorMessage(error)
        }`,
      )
    );
  }

  of(port: Port): readonly LogEntry[] {
    return this.#entries.get(keyOf(port)) ?? [];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#ended;
    this.#rejections[Symbol.dispose]();
  }

  async #follow(): Promise<void> {
    using netlink = new Netlink("netfilter");
    netlink.request(
      NFULNL_MSG_CONFIG,
      Buffer.concat([
        Buffer.from([0, 0, LOG_GROUP >> 8, LOG_GROUP & 255]),
        encodeAttribute(CONFIG.command, [BIND]),
        encodeAttribute(CONFIG.mode, [0, 0, 0, CAPTURED_BYTES, COPY_PACKET, 0]),
      ]),
    );
    while (!this.#isStopped) {
      await netlink.wait(WAIT_MS);
      try {
        for (let count = 0; count < BATCH && netlink.isReady; count++) {
          for (const { body } of netlink.messages() ?? []) this.#take(body);
        }
      } catch (error) {
        this.log(`cannot handle a logged packet: ${errorMessage(error)}`);
      }
    }
  }

  #take(message: Buffer): void {
    const { plan, devices } = this.plane;
    if (plan !== this.#indexed) this.#index(plan);
    const field = (type: number): Buffer | undefined => attribute(message, type, NFGENMSG_BYTES);
    const cause = this.#causes.get(stringOf(field(NFULA.prefix)) ?? "");
    const packet = parsePacket(field(NFULA.payload) ?? Buffer.alloc(0));
    const ethernet = field(NFULA.ethernet);
    if (!cause || !packet || !ethernet) return;
    const facts = devices.read();
    const tap = field(NFULA.bridgePort[cause.direction]) ?? field(NFULA.device[cause.direction]);
    const port = this.#taps.get(devices.nameOf(tap?.readUInt32BE(0) ?? 0) ?? "");
    const isMulticast = (ethernet.readUInt8(0) & 1) === 1;
    const isInbound = cause.direction === "in";
    // A bridge floods frames for addresses that it has not learnt. They are another guest's business.
    if (!port || isInbound && !isMulticast && addressText(ethernet.subarray(0, 6)) !== port.mac) return;

    const entries = this.#entries.getOrInsert(keyOf(port), []);
    entries.push({
      ts: Date.now(),
      mac: port.mac,
      ...cause,
      protocol: protocolName(packet.protocol),
      source: addressText(packet.source),
      destination: addressText(packet.destination),
      port: packet.port,
    });
    if (entries.length > ENTRIES_PER_NIC) entries.shift();

    if (cause.action !== "reject" || isMulticast) return;
    const network = plan.networks.find(({ name }) => name === port.network);
    const bridge = linkNamed(facts, bridgeOf(port.network));
    // Without a guard the sender may be forged, and must not make the host send in another's name.
    const isRouted = isInbound && network?.driver === "overlay" &&
      addressText(ethernet.subarray(6, 12)) === gatewayMac(network) &&
      subnetsOf(network).some((subnet) => subnet.indexOf(addressText(packet.destination)));
    if (isRouted) this.#rejections.byRoute(packet);
    else if (bridge) this.#rejections.onBridge(packet, ethernet, bridge.ifindex);
  }

  #index(plan: Plan): void {
    this.#indexed = plan;
    this.#causes.clear();
    this.#taps.clear();
    for (const { name: group, ...lists } of plan.groups) {
      for (const rule of allRules(lists)) {
        this.#causes.set(counterOf(group, rule), {
          direction: rule.direction,
          action: actionOf(rule),
          group,
          rule: ruleText(rule),
        });
      }
    }
    for (const port of plan.ports) {
      this.#taps.set(tapOf(port.network, port.mac), port);
      for (const direction of DIRECTIONS) {
        this.#causes.set(dropCounterOf(port, direction), { direction, action: "drop", group: "", rule: "" });
      }
    }
    const current = new Set(plan.ports.map(keyOf));
    for (const key of this.#entries.keys()) if (!current.has(key)) this.#entries.delete(key);
  }
}

/** With the VM, because another one may get the same MAC address. */
function keyOf({ vm, network, mac }: Port): string {
  return `${vm} ${network} ${mac}`;
}
