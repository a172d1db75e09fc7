// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { unreadableAnswer } from "../../../../posix/unreadable_answer.ts";
import { blockingTables } from "../host_firewall.ts";
import { attribute, Netlink } from "../kernel/netlink.ts";
import type { AgentNotes, Plan } from "../plan.ts";
import { output, TOOLS } from "../tools.ts";
import { strayRule } from "./rules/guests.ts";
import type { Tracking } from "./rules/syntax.ts";
import { ruleset, TABLES } from "./ruleset.ts";
import { addressesOf, type Facts } from "../facts.ts";

const NFT_MSG_GETGEN = 10 << 8 | 16;
const NFTA_GEN_ID = 1;
const NFGENMSG_BYTES = 4;
const NFT = { ...TOOLS.nft, versionArgs: ["--version"] };
const LOAD_ATTEMPTS = 3;
/** Fails the transaction if our tables are gone. The rest of it deletes this chain again. */
const REQUIRE_TABLES = `add chain ${TABLES[0]} presence\n`;
const BRIDGE_CALLS = "net.bridge.bridge-nf-call-iptables";

/** Our nftables tables. Calls must not overlap. */
export class Tables implements Disposable {
  tracking: Tracking | undefined;
  /** How often the rules were loaded, and how often because of drift. */
  loads = 0;
  repairs = 0;
  /** How often it has found that some table of the host had been changed. */
  changesSeen = 0;
  hostFirewall: Omit<AgentNotes, "repaired" | "staleConnections"> = { blockers: [], blocksBridges: false };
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
  async enforce(plan: Plan, facts: Facts): Promise<void> {
    const needsTracking = plan.ports.some(({ groups }) => groups.length > 0) ||
      plan.networks.some(({ published }) => published?.length);
    if (needsTracking) this.tracking ??= await findTracking();
    // A "no" is not cached: nft may have failed for another reason, or the module may be loaded later.
    this.#closesStrays ||= await supports(strayRule("i"));
    // Bridges keep calling br_netfilter once they do, and then still need their zones.
    const tracking = needsTracking || this.tracking === "br_netfilter" ? this.tracking : undefined;
    const wanted = ruleset(plan, facts.routes, tracking, this.#closesStrays, addressesOf(facts));
    const before = this.#generation();
    const isTouched = before !== this.#verified;
    if (isTouched) this.changesSeen++;
    const isFirst = !this.#listed.includes(TABLES[0]);
    const hasDrifted = isTouched && this.#written !== "" && await list() !== this.#listed;
    const mustLoad = hasDrifted || wanted !== this.#written;
    if (!mustLoad && !isTouched) return;
    const hasTables = plan.networks.length > 0;
    const { generation, wasFlushed } = mustLoad
      ? await this.#load(wanted, hasTables, !isFirst && !hasDrifted)
      : { generation: before, wasFlushed: false };
    if (mustLoad) this.loads++;
    if (hasDrifted || wasFlushed) {
      this.repairs++;
      this.onRepair("the nftables rules");
    }
    if (isTouched || isFirst || generation !== before + 1) await this.#findHostFirewall(hasTables);
    this.#verified = generation;
  }

  /** Packets by counter name, across changes of the rules. @throws VirtxError conflict */
  async counters(): Promise<ReadonlyMap<string, number>> {
    const counts = new Map(this.#earlierCounts);
    if (counts.size === 0) return counts;
    const text = await output(TOOLS.nft, `list counters table ${TABLES[0]}`);
    const unread = new Set(counts.keys());
    for (const [, name = "", packets] of text.matchAll(/counter (\S+) \{\s*packets (\d+)/g)) {
      counts.set(name, (counts.get(name) ?? 0) + Number(packets));
      unread.delete(name);
    }
    if (unread.size > 0) throw new VirtxError("conflict", await unreadableAnswer(NFT, "the counters", text));
    return counts;
  }

  [Symbol.dispose](): void {
    this.#netlink[Symbol.dispose]();
  }

  /**
   * Returns the generation that it has made, and whether another program has removed the tables meanwhile.
   * @param expectsTables whether they were there a moment ago
   */
  async #load(
    text: string,
    hasTables: boolean,
    expectsTables: boolean,
  ): Promise<{ readonly generation: number; readonly wasFlushed: boolean }> {
    // They are gone after a flush.
    const counts = await this.counters().catch(() => this.#earlierCounts);
    let wasFlushed = false;
    for (let attempt = 1;; attempt++) {
      const generation = this.#generation() + 1;
      const isGuarded = attempt === 1 ? expectsTables : hasTables;
      const isLoaded = isGuarded && await works(this.#submit(REQUIRE_TABLES + text));
      // If the rules themselves are at fault, this throws.
      if (!isLoaded) await this.#submit(text);
      wasFlushed ||= isGuarded && !isLoaded;
      this.#earlierCounts = new Map(
        text.matchAll(/^counter (\S+) \{/gm).map(([, name = ""]) => [name, counts.get(name) ?? 0]),
      );
      this.#listed = await list();
      // A change by another program before the listing would pass for our own rules from then on.
      const isUndisturbed = this.#generation() === generation;
      const isListed = !hasTables || TABLES.every((table) => this.#listed.includes(table));
      this.#written = isUndisturbed && isListed ? text : "";
      if (isUndisturbed || attempt === LOAD_ATTEMPTS) return { generation, wasFlushed };
    }
  }

  async #submit(text: string): Promise<void> {
    await Deno.writeTextFile(this.file, text, { mode: 0o600 });
    await output(TOOLS.nft, "-f", this.file);
  }

  async #findHostFirewall(hasTables: boolean): Promise<void> {
    let blockers: readonly string[];
    try {
      blockers = hasTables ? blockingTables(await listAll()) : [];
    } catch (error) {
      this.hostFirewall = { blockers: [], blocksBridges: false, unreadable: errorMessage(error) };
      return;
    }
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

/** The tables of all programs, among them ours. */
async function listAll(): Promise<string> {
  const text = await output(TOOLS.nft, "--terse", "list", "ruleset");
  if (text.includes(`table ${TABLES[1]} `)) return text;
  throw new VirtxError("conflict", await unreadableAnswer(NFT, "the ruleset", text));
}

function works(run: Promise<unknown>): Promise<boolean> {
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
  throw new VirtxError("conflict", msg`firewall groups need the kernel module nf_conntrack_bridge`);
}
