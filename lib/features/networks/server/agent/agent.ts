// SPDX-License-Identifier: GPL-2.0-or-later
/** The service virtxd-network, the only part with CAP_NET_ADMIN. It needs neither virtxd nor /vms. */
import { dirname } from "node:path/posix";
import * as z from "zod";
import { errorMessage, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { bridgeOf } from "../../../../model/network.ts";
import { NotifySocket } from "../../../../posix/notify_socket.ts";
import { replacePrivateFile } from "../../../../posix/private_file.ts";
import { readIfAny } from "../../../../posix/read_if_any.ts";
import { unlessMissing } from "../../../../posix/unless_missing.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import { regularly } from "../../../../std/regularly.ts";
import { type NetworkStep, NetworkStepSchema } from "../../schema/networks.ts";
import { agentPaths } from "../../../../model/network_agent.ts";
import { addressesOf, linkNamed } from "../facts.ts";
import { type Enforced, type NetworkProblems, NOTES_HEADER, type Plan } from "../plan.ts";
import { DataPlane } from "./data_plane.ts";
import { Probe } from "./probe.ts";
import { PacketLog } from "./packet_log.ts";
import { encodePlan, PlanDecoder } from "../plan_format.ts";
import { peersOf } from "../../model/rules.ts";
import type { HostConnections } from "../../schema/reports.ts";
import { tablesDroppingDhcp } from "../host_firewall.ts";
import { output, TOOLS } from "../tools.ts";

const REPAIR_MS = 10_000, PROBE_MS = 300_000;

/** Flushed rules leave guests unfiltered, so that is looked for more often. */
const WATCH_MS = 1_000;

class Agent {
  readonly #decoder = new PlanDecoder();
  readonly #turns = new KeyedMutex();
  readonly #probes = new Map<string, Probe>();
  #wanted: Plan | undefined;
  #saved: { readonly plan?: Plan; readonly text?: string } = {};
  /** The last request, and its outcome as of the last repair. Undefined after a failure. */
  #last: { readonly text: string; readonly problems: NetworkProblems } | undefined;

  constructor(
    private readonly plane: DataPlane,
    private readonly packets: PacketLog,
    private readonly file: string,
    stored: Plan | undefined,
  ) {
    this.#wanted = stored;
  }

  async answer(request: Request): Promise<Response> {
    try {
      if (request.method === "GET") {
        return Response.json(tablesDroppingDhcp(await output(TOOLS.nft, "--terse", "list", "ruleset")));
      }
      const text = await request.text();
      if (request.method === "POST") {
        const step = NetworkStepSchema.parse(JSON.parse(text));
        if (step.step === "blocked" || step.step === "disconnect") {
          return Response.json(await this.#blocked(step));
        }
        return Response.json(await (step.step === "enforced" ? this.#enforced(step) : this.#probe(step)));
      }
      // An unchanged plan is the usual case at a VM's start, and does not wait for a repair.
      const problems = this.#last?.text === text && !this.plane.tables.mayHaveDrifted
        ? this.#last.problems
        : await this.#turns.run("", () => this.#apply(this.#decoder.decode(text), text, false));
      const notes = encodeURIComponent(JSON.stringify(this.plane.notes));
      return Response.json(problems, { headers: { [NOTES_HEADER]: notes } });
    } catch (error) {
      const message = error instanceof z.ZodError ? z.prettifyError(error) : errorMessage(error);
      return new Response(message, { status: 409 });
    }
  }

  async repair(): Promise<void> {
    for (const [id, { began }] of this.#probes) if (performance.now() - began > PROBE_MS) this.#endProbe(id);
    await this.#turns.run("", async () => {
      if (this.#wanted) await this.#apply(this.#wanted, this.#last?.text ?? "", true);
    }).catch((error) => log(errorMessage(error)));
  }

  /** Restores rules that another program has changed, and frees leases. A failure is left to the repair. */
  async watch(): Promise<void> {
    if (!this.#last) return;
    await this.#turns.run("", async () => {
      await this.#verifyRules();
      await this.plane.dropStaleLeases();
    }).catch((error) => {
      this.#last = undefined;
      log(errorMessage(error));
    });
  }

  async #verifyRules(): Promise<void> {
    const { tables, plan, devices } = this.plane;
    if (!this.#wanted) throw new VirtxError("conflict", msg`the network agent has no plan yet`);
    if (tables.mayHaveDrifted) await this.plane.enforce(plan, devices.read());
  }

  #blocked({ step }: NetworkStep): Promise<HostConnections> {
    return this.#turns.run("", async () => {
      await this.#verifyRules();
      const { plan, connections, devices } = this.plane;
      return connections.blocked(plan, addressesOf(devices.read()), step === "disconnect");
    });
  }

  /** What the kernel has for a VM, or else for all. */
  #enforced({ vm }: NetworkStep): Promise<Enforced> {
    return this.#turns.run("", async () => {
      await this.#verifyRules();
      const { plan, tables, devices } = this.plane;
      const facts = devices.read();
      const ports = plan.ports.filter((port) => !vm || (port.vm ?? vm) === vm);
      const groups = plan.groups.filter(({ name }) => ports.some((port) => port.groups.includes(name)));
      const named = peersOf(groups);
      const peers = Object.fromEntries(
        Object.entries(plan.peers ?? {}).filter(([peer]) => named.includes(peer)),
      );
      const networks = plan.networks.map((network) => ({ ...network, names: [], published: [] }));
      return {
        plan: { ...plan, networks, ports, groups, peers, undecided: [], retired: [] },
        counters: Object.fromEntries(groups.length > 0 ? await tables.counters() : []),
        log: vm ? ports.flatMap((port) => this.packets.of(port)).sort((a, b) => a.ts - b.ts) : [],
        routes: facts.routes,
        addresses: addressesOf(facts),
        translatesFirst: tables.tracking === "br_netfilter",
      };
    });
  }

  async #apply(plan: Plan, text: string, isRepair: boolean): Promise<NetworkProblems> {
    if (this.#last?.text !== text) this.#last = undefined;
    try {
      const problems = await this.plane.apply(plan, isRepair);
      this.#wanted = plan;
      await this.#save(this.plane.plan);
      this.#last = { text, problems };
      return problems;
    } catch (error) {
      this.#last = undefined;
      throw error;
    }
  }

  async #save(plan: Plan): Promise<void> {
    if (plan === this.#saved.plan) return;
    const text = encodePlan(plan);
    if (text !== this.#saved.text) await replacePrivateFile(this.file, text);
    this.#saved = { plan, text };
  }

  async #probe({ step, network = "", probe: id = "" }: NetworkStep): Promise<unknown> {
    if (step === "listen") {
      this.plane.devices.read(true); // so that the repair skips nothing
      await this.repair();
      const problem = new Map(Object.entries(this.#last?.problems ?? {})).get(network);
      const bridge = linkNamed(this.plane.devices.read(), bridgeOf(network));
      if (problem || !bridge) throw new VirtxError("conflict", problem ?? msg`the network is not set up`);
      this.#probes.getOrInsertComputed(id, () => new Probe(id, bridge.ifindex, bridge.mtu));
    }
    const probe = this.#probes.get(id);
    if (!probe) throw new VirtxError("conflict", msg`the check was interrupted`);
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

function log(line: string): void {
  Deno.stderr.writeSync(new TextEncoder().encode(`${line}\n`));
}

function storedPlan(text: string = ""): Plan | undefined {
  try {
    return new PlanDecoder().decode(text);
  } catch {
    return undefined;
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
  const stored = storedPlan(await readIfAny(paths.plan));
  await using plane = new DataPlane(paths, log, stored);
  await using packets = new PacketLog(plane, log);
  const agent = new Agent(plane, packets, paths.plan, stored);
  await agent.repair();
  await unlessMissing(Deno.remove(paths.socket));
  await using _server = Deno.serve({ path: paths.socket, onListen() {} }, (request) => agent.answer(request));
  const address = Deno.env.get("NOTIFY_SOCKET");
  using manager = address ? new NotifySocket(address) : undefined;
  manager?.send("READY=1");
  const jobs = [regularly(REPAIR_MS, () => agent.repair()), regularly(WATCH_MS, () => agent.watch())];
  await stopped.promise;
  for (const job of jobs) job[Symbol.dispose]();
  await Promise.all(jobs.map(({ idle }) => idle));
}
