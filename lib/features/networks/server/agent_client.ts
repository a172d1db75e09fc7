// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { installCommand } from "../../../posix/distribution.ts";
import { delay } from "../../../std/delay.ts";
import type { NetworkStep } from "../schema/networks.ts";
import { AGENT_SERVICE, agentPaths } from "../../../model/network_agent.ts";
import type { NetworkProblems, Plan } from "./plan.ts";
import { missingPackages, output } from "./tools.ts";

const SYSTEMCTL = { path: "/usr/bin/systemctl", from: "systemd" };
const ANSWER_MS = 60_000, START_LOOKS = 300, LOOK_MS = 100;

/** Talks to this host's network agent, and enables its service when it is first needed. */
export class AgentClient implements Disposable {
  readonly #client: Deno.HttpClient;

  /** @param testRoot with it, tests run the agent themselves */
  constructor(private readonly testRoot?: string) {
    const proxy = { transport: "unix", path: agentPaths(testRoot).socket } as const;
    this.#client = Deno.createHttpClient({ proxy, poolMaxIdlePerHost: 0 });
  }

  /** Resolves when the plan is in force. @throws VirtxError conflict */
  async apply(plan: Plan): Promise<NetworkProblems> {
    for (let looks = 0;; looks++) {
      const problems = await this.#ask("PUT", plan) as NetworkProblems | undefined;
      if (problems || plan.networks.length === 0) return problems ?? {};
      if (this.testRoot !== undefined || looks === START_LOOKS) silent();
      await (looks === 0 ? start() : delay(LOOK_MS));
    }
  }

  async probe(step: NetworkStep): Promise<unknown> {
    return await this.#ask("POST", step) ?? silent();
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }

  /** Undefined if the agent does not run. */
  async #ask(method: string, body: unknown): Promise<unknown> {
    const signal = AbortSignal.timeout(ANSWER_MS);
    const request = { method, body: JSON.stringify(body), client: this.#client, signal };
    const answer = await fetch("http://localhost/", request)
      .then(async (response) => ({ isOk: response.ok, text: await response.text() }))
      .catch(() => signal.aborted ? silent() : undefined);
    if (answer && !answer.isOk) throw new VirtxError("conflict", answer.text);
    return answer && JSON.parse(answer.text);
  }
}

function silent(): never {
  throw new VirtxError("conflict", `the service ${AGENT_SERVICE} does not answer`);
}

async function start(): Promise<void> {
  const missing = await missingPackages();
  if (missing.length > 0) {
    throw new VirtxError("conflict", `packages are missing: ${installCommand(missing)}`);
  }
  await output(SYSTEMCTL, "enable", "--now", AGENT_SERVICE).catch((error) => {
    const advice = "if its unit is missing, run virtxd init, join or install again";
    throw new VirtxError("conflict", `${AGENT_SERVICE} does not start (${advice}): ${errorMessage(error)}`);
  });
}
