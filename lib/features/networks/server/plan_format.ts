// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A plan as the agent receives and stores it. An agent of 0.3 may read either, and ignores fields that it
 * does not know. So the fields that it knows never allow more than the whole plan does.
 */
import { isLegacyRule, legacyRules } from "../model/legacy_rules.ts";
import { allRules } from "../model/rules.ts";
import { type Plan, PlanSchema } from "./plan.ts";

/** Whether an agent of 0.3 would enforce all of it. */
export function isLegacyPlan({ groups, networks }: Plan): boolean {
  return groups.flatMap(allRules).every(isLegacyRule) &&
    networks.every(({ published }) => !published?.length);
}

/** Whether it has addresses that an agent of 0.4 ignores. */
export function hasExtraAddresses({ ports, networks }: Plan): boolean {
  return ports.some((port) => port.extraIndexes) || networks.some((one) => one.nat_addresses?.length);
}

export function encodePlan(plan: Plan): string {
  if (isLegacyPlan(plan)) return JSON.stringify(plan);
  // One group can deny what another allows, so each combination becomes a group.
  const merged = new Map<string, Plan["groups"][number]>();
  const ports = plan.ports.map((port) => {
    const own = plan.groups.filter(({ name }) => port.groups.includes(name));
    if (own.length < port.groups.length) return { ...port, groups: ["unknown"] };
    if (own.length === 0) return port;
    const create = (): Plan["groups"][number] => ({ name: `merged-${merged.size}`, rules: legacyRules(own) });
    return { ...port, groups: [merged.getOrInsertComputed(port.groups.join(), create).name] };
  });
  const exact = { groups: plan.groups, ports: plan.ports };
  return JSON.stringify({ ...plan, groups: [...merged.values()], ports, exact });
}

/** Validates successive plans. A network that has not changed is neither checked again nor a new object. */
export class PlanDecoder {
  #networks = new Map<string, Plan["networks"][number]>();

  /** @throws ZodError, SyntaxError */
  decode(text: string): Plan {
    const { exact, networks, ...rest } = JSON.parse(text);
    const plan = PlanSchema.parse({ ...rest, ...exact, networks: Array.isArray(networks) ? [] : networks });
    this.#networks = new Map((networks as unknown[]).map((network) => {
      const key = JSON.stringify(network);
      return [key, this.#networks.get(key) ?? PlanSchema.shape.networks.element.parse(network)];
    }));
    return { ...plan, networks: [...this.#networks.values()] };
  }
}
