// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { blockingTables } from "../host_firewall.ts";
import { attribute, Netlink } from "../kernel/netlink.ts";
import type { AgentNotes, Plan } from "../plan.ts";
import { output, TOOLS } from "../tools.ts";
import { strayRule } from "./rules/guests.ts";
import type { Tracking } from "./rules/syntax.ts";
import { ruleset, TABLES } from "./ruleset.ts";

const NFT_MSG_GETGEN = 10 << 8 | 16;
const NFTA_GEN_ID = 1;
const NFGENMSG_BYTES = 4;
const BRIDGE_CALLS = "net.bridge.bridge-nf-call-iptables";

/** Our nftables tables. Calls must not overlap. */
export class Tables implements Disposable {
  tracking: Tracking | undefined;
  hostFirewall: Omit<AgentNotes, "repaired"> = { blockers: [], blocksBridges: false };
  readonly #netlink = new Netlink("netfilter");
  #closesStrays = false;
  #written = "";
  #listed = "";
  /** The generation of the host's whole ruleset in which ours was last seen intact. */
  #verified: number | undefined;
  /** What the counters had reached when their tables were replaced. */
  #earlierCounts: ReadonlyMap<string, number> = new Map();

  constructor(private readonly file: string, private readonly onRepair: (what: string) => void) {}

  /** Whether any program has changed any table since the last {@link enforce}. Costs no process. */
  get mayHaveDrifted(): boolean {
    return this.#generation() !== this.#verified;
  }

  /** Loads a plan's rules, unless they are in force. @throws VirtxError */
  async enforce(plan: Plan, routes: readonly string[]): Promise<void> {
    const needsTracking = plan.ports.some(({ groups }) => groups.length > 0) ||
      plan.networks.some(({ published }) => published?.length);
    if (needsTracking) this.tracking ??= await findTracking();
    // A "no" is not cached: nft may have failed for another reason, or the module may be loaded later.
    this.#closesStrays ||= await supports(strayRule("i"));
    // Bridges keep calling br_netfilter once they do, and then still need their zones.
    const tracking = needsTracking || this.tracking === "br_netfilter" ? this.tracking : undefined;
    const wanted = ruleset(plan, routes, tracking, this.#closesStrays);
    let generation = this.#generation();
    const isTouched = generation !== this.#verified;
    const isFirst = !this.#listed.includes(TABLES[0]);
    const hasDrifted = isTouched && this.#written !== "" && await list() !== this.#listed;
    if (hasDrifted || wanted !== this.#written) {
      await this.#load(wanted, plan.networks.length > 0);
      generation++;
    } else if (!isTouched) return;
    if (hasDrifted) this.onRepair("the nftables rules");
    if (isTouched || isFirst) await this.#findHostFirewall();
    this.#verified = generation;
  }

  /** Packets by counter name, across changes of the rules. */
  async counters(): Promise<ReadonlyMap<string, number>> {
    const counts = new Map(this.#earlierCounts);
    if (counts.size === 0) return counts;
    const text = await output(TOOLS.nft, `list counters table ${TABLES[0]}`).catch(() => "");
    for (const [, name = "", packets] of text.matchAll(/counter (\S+) \{\s*packets (\d+)/g)) {
      counts.set(name, (counts.get(name) ?? 0) + Number(packets));
    }
    return counts;
  }

  [Symbol.dispose](): void {
    this.#netlink[Symbol.dispose]();
  }

  async #load(text: string, hasTables: boolean): Promise<void> {
    await Deno.writeTextFile(this.file, text, { mode: 0o600 });
    const counts = await this.counters();
    await output(TOOLS.nft, "-f", this.file);
    this.#earlierCounts = new Map(
      text.matchAll(/^counter (\S+) \{/gm).map(([, name = ""]) => [name, counts.get(name) ?? 0]),
    );
    this.#listed = await list();
    // Somebody may have flushed the rules in between.
    this.#written = !hasTables || TABLES.every((table) => this.#listed.includes(table)) ? text : "";
  }

  async #findHostFirewall(): Promise<void> {
    const blockers = blockingTables(await output(TOOLS.nft, "--terse", "list", "ruleset").catch(() => ""));
    const setting = blockers.length > 0 ? await output(TOOLS.sysctl, "-ne", BRIDGE_CALLS) : "";
    this.hostFirewall = {
      blockers,
      blocksBridges: this.tracking === "br_netfilter" || setting.trim() === "1",
    };
  }

  #generation(): number {
    const [answer] = this.#netlink.request(NFT_MSG_GETGEN, Buffer.alloc(NFGENMSG_BYTES));
    return attribute(answer?.body, NFTA_GEN_ID, NFGENMSG_BYTES)?.readUInt32BE(0) ?? NaN;
  }
}

async function list(): Promise<string> {
  const listings = TABLES.map((table) =>
    output(TOOLS.nft, "--stateless", `list table ${table}`).catch(() => "")
  );
  // Some versions of nft print the values of named counters in spite of --stateless.
  return (await Promise.all(listings)).join().replaceAll(/packets \d+ bytes \d+/g, "");
}

function works(run: Promise<string>): Promise<boolean> {
  return run.then(() => true, () => false);
}

/** Whether the kernel has what a rule of the bridge family needs. */
function supports(rule: string): Promise<boolean> {
  const table = "bridge virtxd-test";
  return works(
    output(TOOLS.nft, "--check", `add table ${table}; add chain ${table} c; add rule ${table} c ${rule}`),
  );
}

async function findTracking(): Promise<Tracking> {
  if (await supports("ct state new")) return "bridge";
  if (await works(output(TOOLS.sysctl, BRIDGE_CALLS))) return "br_netfilter";
  throw new VirtxError("conflict", "firewall groups need the kernel module nf_conntrack_bridge");
}
