// SPDX-License-Identifier: GPL-2.0-or-later
/** The service virtxd-network, the only part with CAP_NET_ADMIN. It needs neither virtxd nor /vms. */
import { dirname } from "node:path/posix";
import * as z from "zod";
import { errorMessage, VirtxError } from "../../../../model/error.ts";
import { bridgeOf } from "../../../../model/network.ts";
import { NotifySocket } from "../../../../posix/notify_socket.ts";
import { replacePrivateFile } from "../../../../posix/private_file.ts";
import { readIfAny } from "../../../../posix/read_if_any.ts";
import { unlessMissing } from "../../../../posix/unless_missing.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import { regularly } from "../../../../std/regularly.ts";
import { type NetworkStep, NetworkStepSchema } from "../../schema/networks.ts";
import { agentPaths } from "../../../../model/network_agent.ts";
import { linkNamed, readFacts } from "../facts.ts";
import { type NetworkProblems, type Plan, PlanSchema } from "../plan.ts";
import { DataPlane } from "./data_plane.ts";
import { Probe } from "./probe.ts";

const REPAIR_MS = 10_000, PROBE_MS = 300_000;

class Agent {
  readonly #turns = new KeyedMutex();
  readonly #probes = new Map<string, Probe>();
  #wanted: Plan | undefined;
  #saved = "";
  /** The last request, and its outcome as of the last repair. Undefined after a failure. */
  #last: { readonly text: string; readonly problems: NetworkProblems } | undefined;

  constructor(private readonly plane: DataPlane, private readonly file: string, stored: Plan | undefined) {
    this.#wanted = stored;
  }

  async answer(request: Request): Promise<Response> {
    try {
      const text = await request.text();
      if (request.method === "POST") {
        return Response.json(await this.#probe(NetworkStepSchema.parse(JSON.parse(text))));
      }
      // An unchanged plan is the usual case at a VM's start, and does not wait for a repair.
      if (this.#last?.text === text) return Response.json(this.#last.problems);
      const plan = PlanSchema.parse(JSON.parse(text));
      return Response.json(await this.#turns.run("", () => this.#apply(plan, text)));
    } catch (error) {
      const message = error instanceof z.ZodError ? z.prettifyError(error) : errorMessage(error);
      return new Response(message, { status: 409 });
    }
  }

  async repair(): Promise<void> {
    for (const [id, { began }] of this.#probes) if (performance.now() - began > PROBE_MS) this.#endProbe(id);
    await this.#turns.run("", async () => {
      if (this.#wanted) await this.#apply(this.#wanted, this.#last?.text ?? "");
    }).catch((error) => Deno.stderr.write(new TextEncoder().encode(`${errorMessage(error)}\n`)));
  }

  async #apply(plan: Plan, text: string): Promise<NetworkProblems> {
    if (this.#last?.text !== text) this.#last = undefined;
    try {
      const problems = await this.plane.apply(plan), applied = JSON.stringify(this.plane.plan);
      this.#wanted = plan;
      if (applied !== this.#saved) await replacePrivateFile(this.file, applied);
      this.#saved = applied;
      this.#last = { text, problems };
      return problems;
    } catch (error) {
      this.#last = undefined;
      throw error;
    }
  }

  async #probe({ step, network = "", probe: id = "" }: NetworkStep): Promise<unknown> {
    if (step === "listen") {
      await this.repair();
      const problem = new Map(Object.entries(this.#last?.problems ?? {})).get(network);
      const bridge = linkNamed(await readFacts(), bridgeOf(network));
      if (problem || !bridge) throw new VirtxError("conflict", problem ?? "the network is not set up");
      this.#probes.getOrInsertComputed(id, () => new Probe(id, bridge.ifindex, bridge.mtu));
    }
    const probe = this.#probes.get(id);
    if (!probe) throw new VirtxError("conflict", "the check was interrupted");
    if (step === "send") await probe.send(this.plane.plan.self);
    if (step !== "collect") return {};
    const heard = Object.fromEntries(probe.heard());
    this.#endProbe(id);
    return heard;
  }

  #endProbe(id: string): void {
    this.#probes.get(id)?.[Symbol.dispose]();
    this.#probes.delete(id);
  }
}

/** Applies the stored plan, then serves virtxd and repairs drift until SIGTERM. */
export async function serveAgent(): Promise<void> {
  const paths = agentPaths(Deno.env.get("VIRTX_TEST_ROOT"));
  await Deno.mkdir(dirname(paths.socket), { recursive: true, mode: 0o700 });
  await Deno.chmod(paths.run, 0o755); // dnsmasq reads its files as nobody
  using lock = await Deno.open(`${paths.socket}.lock`, { create: true, write: true });
  await lock.lock(true);
  const stopped = Promise.withResolvers<void>();
  Deno.addSignalListener("SIGTERM", stopped.resolve);
  // Without a readable plan, everything stays as it is until virtxd sends one.
  const stored = PlanSchema.safeParse(parseIfJson(await readIfAny(paths.plan) ?? "")).data;
  await using plane = new DataPlane(paths.run, stored);
  const agent = new Agent(plane, paths.plan, stored);
  await agent.repair();
  await unlessMissing(Deno.remove(paths.socket));
  await using _server = Deno.serve({ path: paths.socket, onListen() {} }, (request) => agent.answer(request));
  const address = Deno.env.get("NOTIFY_SOCKET");
  using manager = address ? new NotifySocket(address) : undefined;
  manager?.send("READY=1");
  const repairs = regularly(REPAIR_MS, () => agent.repair());
  await stopped.promise;
  repairs[Symbol.dispose]();
  await repairs.idle;
}
