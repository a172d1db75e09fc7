// SPDX-License-Identifier: GPL-2.0-or-later
import { errorDetail, VirtxError } from "../../../model/error.ts";
import { installCommand } from "../../../posix/distribution.ts";
import { delay } from "../../../std/delay.ts";
import type { NetworkStep } from "../schema/networks.ts";
import { AGENT_SERVICE, agentPaths } from "../../../model/network_agent.ts";
import { msg, safe } from "../../../model/message.ts";
import { type AgentNotes, type Enforced, type NetworkProblems, NOTES_HEADER, type Plan } from "./plan.ts";
import { encodePlan } from "./plan_format.ts";
import { missingPackages, output } from "./tools.ts";

const SYSTEMCTL = { path: "/usr/bin/systemctl", from: "systemd" };
const ANSWER_MS = 60_000, START_LOOKS = 300, LOOK_MS = 100;

/** Talks to this host's network agent, and enables its service when it is first needed. */
export class AgentClient implements Disposable {
  /** From its answer to the last plan. */
  notes: AgentNotes | undefined;
  readonly #client: Deno.HttpClient;

  /** @param testRoot with it, tests run the agent themselves */
  constructor(private readonly testRoot?: string) {
    const proxy = { transport: "unix", path: agentPaths(testRoot).socket } as const;
    this.#client = Deno.createHttpClient({ proxy, poolMaxIdlePerHost: 0 });
  }

  /** Resolves when the plan is in force. @throws VirtxError conflict */
  async apply(plan: Plan): Promise<NetworkProblems> {
    for (let looks = 0;; looks++) {
      const problems = await this.#ask("PUT", encodePlan(plan)) as NetworkProblems | undefined;
      if (problems || plan.networks.length === 0) return problems ?? {};
      if (this.testRoot !== undefined || looks === START_LOOKS) silent();
      await (looks === 0 ? start() : delay(LOOK_MS));
    }
  }

  /**
   * The nftables tables that drop guests' DHCP requests, as far as the agent can tell.
   * @param mayStart whether to start an agent that no network has needed yet
   * @throws VirtxError conflict if it cannot start
   */
  async dhcpBlockers(mayStart: boolean): Promise<readonly string[]> {
    for (let looks = 0;; looks++) {
      const tables = await this.#ask("GET", null).catch(() => []); // nft may be missing
      if (tables || !mayStart || this.testRoot !== undefined) return (tables ?? []) as readonly string[];
      if (looks === START_LOOKS) silent();
      await (looks === 0 ? start() : delay(LOOK_MS));
    }
  }

  async probe(step: NetworkStep): Promise<unknown> {
    return await this.#ask("POST", JSON.stringify(step)) ?? silent();
  }

  /** What is in force for a VM, or else for all. @throws VirtxError conflict */
  async enforced(vm?: string): Promise<Enforced> {
    return await this.probe({ step: "enforced", vm }) as Enforced;
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }

  /** Undefined if the agent does not run. */
  async #ask(method: string, body: string | null): Promise<unknown> {
    const signal = AbortSignal.timeout(ANSWER_MS);
    const request = { method, body, client: this.#client, signal };
    const answer = await fetch("http://localhost/", request)
      .then(async (response) => ({
        isOk: response.ok,
        notes: response.headers.get(NOTES_HEADER),
        text: await response.text(),
      }))
      .catch(() => signal.aborted ? silent() : undefined);
    if (answer && !answer.isOk) throw new VirtxError("conflict", answer.text);
    if (method === "PUT") {
      this.notes = answer?.notes ? JSON.parse(decodeURIComponent(answer.notes)) : undefined;
    }
    return answer && JSON.parse(answer.text);
  }
}

function silent(): never {
  throw new VirtxError("conflict", msg`the service ${safe(AGENT_SERVICE)} does not answer`);
}

async function start(): Promise<void> {
  const missing = await missingPackages();
  if (missing.length > 0) {
    throw new VirtxError("conflict", msg`packages are missing: ${installCommand(missing)}`);
  }
  await output(SYSTEMCTL, "enable", "--now", AGENT_SERVICE).catch((error) => {
    const advice = msg`if its unit is missing, run virtxd init, join or install again`;
    throw new VirtxError(
      "conflict",
      msg`${safe(AGENT_SERVICE)} does not start (${advice}): ${errorDetail(error)}`,
    );
  });
}
