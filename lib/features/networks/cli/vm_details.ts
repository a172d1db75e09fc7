// SPDX-License-Identifier: GPL-2.0-or-later
import type { ExtraDetails } from "../../../cli/core/extra_details.ts";
import type { DetailLine } from "../../../cli/output/details.ts";
import { counted } from "../../../cli/output/human.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { ASIDE_MS, ifKnown } from "../../../client/optional.ts";
import type { VmFirewall } from "../../../model/api.gen.ts";

/** Per direction. `firewall get` and the JSON have them all. */
const RULES_SHOWN = 20;

/** The rules that a VM's host enforces, for `vm get`. */
export async function firewallDetails(cluster: Cluster, uuid: string): Promise<ExtraDetails> {
  const firewall = await ifKnown(cluster.call("GET /vms/{uuid}/firewall", { uuid, timeoutMs: ASIDE_MS }));
  const nics = firewall?.nics ?? [];
  const isRelevant = nics.some(({ network, problem }) => network || problem);
  return {
    record: { firewall: firewall?.nics ?? null },
    lines: (isRelevant ? nics : []).flatMap(nicLines).map((
      [, ...rest],
      at,
    ) => [at === 0 ? "Firewall" : "", ...rest]),
  };
}

/** A rule with its description, and its count if it has matched. */
export function countedText(
  { rule, description, packets }: {
    readonly rule: string;
    readonly description?: string | undefined;
    readonly packets?: number;
  },
): string {
  return rule + (description ? ` (${description})` : "") + (packets ? `, ${counted(packets, "packet")}` : "");
}

function nicLines(
  { mac, network, bridge, state, groups, problem, rules, defaults }: VmFirewall["nics"][number],
): readonly DetailLine[] {
  if (problem) return [["", problem, "yellow"]];
  const origins = groups.map(({ name, origin }) => `${name} (${origin})`).join(", ");
  const details = defaults.flatMap(({ direction, action, packets }) => {
    const own = rules.filter((rule) => rule.direction === direction);
    return [
      ...own.slice(0, RULES_SHOWN).map((rule) => `${rule.group}: ${countedText(rule)}`),
      ...own.length > RULES_SHOWN ? [`and ${own.length - RULES_SHOWN} more`] : [],
      countedText({ rule: `${action} ${own.length > 0 ? "the rest" : "all"}`, packets }),
    ].map((text) => `  ${direction.padEnd(3)} ${text}`);
  });
  return [`${mac} on ${network || bridge}: ${state}${origins && ` by ${origins}`}`, ...details].map((
    text,
  ) => ["", text]);
}
