// SPDX-License-Identifier: GPL-2.0-or-later
/** A plan as the agent receives and stores it. */
import { type Plan, PlanSchema } from "./plan.ts";

/**
 * An agent runs until it is restarted, whatever is installed. One that would ignore deny rules does not look
 * into `exact`, so it refuses the plan and keeps its last rules.
 */
export function encodePlan({ groups, ports, ...rest }: Plan): string {
  return JSON.stringify({ ...rest, exact: { groups, ports } });
}

/** Validates successive plans. A network that has not changed is neither checked again nor a new object. */
export class PlanDecoder {
  #networks = new Map<string, Plan["networks"][number]>();

  /**
   * Plans stored up to 0.7 have `groups` and `ports` at the top, which count if there is no `exact`.
   * @throws ZodError, SyntaxError
   */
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
