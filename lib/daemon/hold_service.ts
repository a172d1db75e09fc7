// SPDX-License-Identifier: GPL-2.0-or-later
import { randomBytes } from "node:crypto";
import type { Health } from "../diagnostics/health.ts";
import type { HoldPlan } from "../lease/hold/hold_files.ts";
import type { Holds } from "../lease/hold/holds.ts";
import { HOLD_SERVICE, launchHoldService } from "../lease/hold/launch.ts";
import { isAlive } from "../lease/hold/processes.ts";
import { sanlockStatus } from "../lease/hold/sanlock_client.ts";
import { HostState } from "../model/enums.ts";
import { HOLD_PORT, LOCK_DIRECTORY, LOCKSPACE, mayHold } from "../model/lease.ts";
import { msg, safe } from "../model/message.ts";
import { isSameData } from "../std/json.ts";
import { listed } from "../std/listed.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { VmManagement } from "./vm_management.ts";

const KEY_FILE = `${LOCK_DIRECTORY}/.hold-key`;
/** How often the hosts in the lockspace are read, unless there is a new one. */
const ROSTER_MS = 60_000;
/** How long a service may take from its launch until it has written its state. */
const LAUNCH_MS = 20_000;

type Parts = LocalHost & OtherHosts & SharedStorage & VmManagement;

/** What only the storage can say. */
interface Roster extends Pick<HoldPlan, "key" | "ids"> {
  /** The hosts whose leases have not ended, even if they were removed from the cluster. */
  readonly hosts: readonly string[];
  readonly readAt: number;
}

/** Keeps the hold service running, and its plan up to date, on a host that uses leases. */
export class HoldService {
  #roster: Roster | undefined;
  #launchedAt = -Infinity;
  /** The hosts whose services did not answer at the last check. */
  #silent: readonly string[] = [];

  /** @param isAlone whether this host has no Serf */
  constructor(
    private readonly parts: Parts,
    private readonly holds: Holds,
    private readonly health: Health,
    private readonly isAlone: boolean,
  ) {}

  /** Needs no storage, so that it also restarts the service during an outage. */
  async keep(): Promise<void> {
    const { files } = this.holds;
    const before = files.plan.read();
    const plan = this.#plan(before);
    if (plan === undefined) return;
    if (!isSameData(JSON.parse(JSON.stringify(plan)), before)) files.plan.write(plan);
    const service = files.state.read()?.service;
    if (service !== undefined && isAlive(this.parts.libc, service)) {
      return void (this.#launchedAt = -Infinity);
    }
    if (performance.now() - this.#launchedAt < LAUNCH_MS) return;
    this.#launchedAt = performance.now();
    await launchHoldService(files.directory);
  }

  async readRoster(): Promise<void> {
    const { tree, storage } = this.parts;
    if (storage.leases.member === undefined || await storage.refusal({ atGlance: true })) return;
    const ids = (await tree.files.names(tree.at(`${LOCK_DIRECTORY}/.ids`))).filter(Number).length;
    if (ids === this.#roster?.ids && performance.now() - this.#roster.readAt < ROSTER_MS) return;
    const known = await storage.leases.knownHosts();
    // sanlock knows no host right after a join. One without a UUID has no address, and so prevents holds.
    if (known.length === 0) return;
    const hosts = known.filter(mayHold).map(({ uuid, id }) => uuid ?? String(id));
    this.#roster = { key: await this.#key(), ids, hosts, readAt: performance.now() };
  }

  /** Reports what would end guests in an outage, unless another problem says so. */
  async check(): Promise<void> {
    const { cluster, inventory } = this.parts;
    const plan = this.holds.files.plan.read();
    if (plan === undefined) return;
    const expected = [plan.host, ...plan.peers.map(({ host }) => host)].filter((host) => {
      const member = cluster.member(host);
      return member?.cstate === HostState.active && member.peer.capabilities.has("holds") &&
        inventory.host(host)?.lockid;
    });
    const answers = await this.holds.ask(expected);
    const silent = expected.filter((host) => !answers.has(host));
    const names = silent.filter((host) => this.#silent.includes(host))
      .map((host) => inventory.host(host)?.def.name ?? host);
    this.#silent = silent;
    if (names.length === 0) this.health.clear("hold services");
    else {
      this.health.report("hold services", {
        code: "holds_unavailable",
        reason: msg`${safe(HOLD_SERVICE)} does not answer on UDP port ${HOLD_PORT} of ${listed(names)}`,
      });
    }
    await this.#checkWorkers();
  }

  async #checkWorkers(): Promise<void> {
    const status = await sanlockStatus();
    const guests = [...status?.processes.values() ?? []].filter((leases) => leases.length > 0).length;
    if (status === undefined || guests <= status.workers) return void this.health.clear("hold workers");
    this.health.report("hold workers", {
      code: "holds_unavailable",
      reason: msg`sanlock has workers for only ${status.workers} of the host's ${guests} leased guests`,
      remedy: msg`Run virtxd doctor on the host`,
    });
  }

  /** Hosts are only dropped from a plan while this one is sure to know them all. */
  #plan(before: HoldPlan | undefined): HoldPlan | undefined {
    const { hostUuid, cluster, inventory, hosts, haRecords, storage, tree } = this.parts;
    const { member } = storage.leases;
    const roster = this.#roster;
    const isSure = member !== undefined && roster !== undefined && (this.isAlone || hosts.isComplete);
    const fresh = isSure && {
      host: hostUuid,
      timing: member.timing,
      place: `${LOCKSPACE}:${member.id}:${tree.at(`${LOCK_DIRECTORY}/${LOCKSPACE}`)}:0`,
      key: roster.key,
      ids: roster.ids,
      preferred: [...haRecords.known].flatMap(([vm, { value }]) =>
        value?.host === hostUuid && !value.isDisabled ? [{ vm, priority: value.policy.priority }] : []
      ).sort((a, b) => b.priority - a.priority).map(({ vm }) => vm),
    };
    const base = fresh || before;
    if (base === undefined) return undefined;
    const known = new Map(before?.peers.map(({ host, address }) => [host, address]));
    const all = new Set([...inventory.hosts()].map(({ uuid }) => uuid))
      .union(new Set(isSure ? roster.hosts : known.keys()));
    all.delete(hostUuid);
    const peers = [...all].sort()
      .map((host) => ({ host, address: cluster.member(host)?.peer.address ?? known.get(host) }));
    const address = this.isAlone ? undefined : cluster.member(hostUuid)?.peer.address ?? before?.address;
    return { ...base, address, peers };
  }

  async #key(): Promise<string> {
    const { tree } = this.parts;
    const read = () => tree.files.read(tree.at(KEY_FILE), 1_024);
    const make = async () => {
      const key = new TextEncoder().encode(randomBytes(32).toString("hex"));
      await tree.files.writeOnce(tree.at(KEY_FILE), key, 0o600);
      return await read();
    };
    return new TextDecoder().decode(await read() ?? await make());
  }
}
