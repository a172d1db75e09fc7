// SPDX-License-Identifier: GPL-2.0-or-later
import { askHosts } from "../../../api/pipeline/ask_hosts.ts";
import type { NfsMounts } from "../../../api/pipeline/feature_ports.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { fieldIssue, VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { listed } from "../../../std/listed.ts";
import { parse } from "../../../wire/check.ts";
import { MOUNT_STEP_PATH, type MountOutcome, MountOutcomeSchema, type MountStep } from "../schema/steps.ts";
import type { HostMounts } from "./host_mounts.ts";

const CHECK_MS = 20_000;
/** Longer than a host waits for systemd. */
const CHANGE_MS = 150_000;
const CONCURRENCY = 128;

/** By the hosts' UUIDs. `before` is missing if a host has not answered. */
type Outcomes = ReadonlyMap<string, Partial<MountOutcome>>;

/** Mounts and unmounts a pool on several hosts. All of them check the step before any takes it. */
export class ClusterMounts implements NfsMounts {
  constructor(
    private readonly api: Pick<RouteContext, "inventory" | "hostUuid" | "forwarder">,
    private readonly own: HostMounts,
  ) {}

  async mount(
    path: string,
    source: string,
    hosts: readonly string[],
    undo: AsyncDisposableStack,
    { isDryRun }: Mode,
  ): Promise<void> {
    const cannot = `mount ${source}`;
    const checks = await this.#ask(hosts, { path, source, check_only: true });
    const answered = new Map([...checks].filter(([, { before }]) => before !== undefined));
    this.#requireSuccess(cannot, answered.size > 0 ? answered : checks, "source");
    if (isDryRun) return;
    const fresh = [...answered].filter(([, { before }]) => before === "none").map(([host]) => host);
    undo.defer(async () => void await this.#ask(fresh, { path, check_only: false }));
    const outcomes = await this.#ask([...answered.keys()], { path, source, check_only: false });
    this.#requireSuccess(cannot, outcomes, "source");
  }

  async ownersOf(path: string, hosts: readonly string[]): Promise<readonly string[]> {
    const checks = await this.#ask(hosts, { path, check_only: true });
    const owners = new Map([...checks].filter(([, { before }]) => before === "ours"));
    this.#requireSuccess(`unmount pool ${path}`, owners);
    return [...owners.keys()];
  }

  async unmount(path: string, hosts: readonly string[]): Promise<void> {
    this.#requireSuccess(`unmount pool ${path}`, await this.#ask(hosts, { path, check_only: false }));
  }

  removeMountPoint(path: string): Promise<void> {
    return this.own.removeMountPoint(path);
  }

  async #ask(hosts: readonly string[], step: MountStep): Promise<Outcomes> {
    const { inventory, hostUuid, forwarder } = this.api;
    const outcomes = new Map<string, Partial<MountOutcome>>();
    const others = hosts.filter((host) => host !== hostUuid).flatMap((host) => inventory.host(host) ?? []);
    const [missing, own] = await Promise.all([
      askHosts(others, {
        forwarder,
        path: () => MOUNT_STEP_PATH,
        body: JSON.stringify(step),
        timeoutMs: step.check_only ? CHECK_MS : CHANGE_MS,
        concurrency: CONCURRENCY,
        take: (answer, host) => outcomes.set(host, parse(MountOutcomeSchema, answer, "its answer")),
        signal: new AbortController().signal, // a failure is undone even if the client goes away
      }),
      hosts.includes(hostUuid) ? this.own.step(step) : undefined,
    ]);
    if (own) outcomes.set(hostUuid, own);
    for (const { host, reason } of missing) outcomes.set(host, { obstacle: reason });
    return outcomes;
  }

  /** Hosts with the same obstacle are named together. @throws VirtxError conflict */
  #requireSuccess(what: string, outcomes: Outcomes, field?: string): void {
    const failures = [...outcomes].flatMap(([host, { obstacle }]) =>
      obstacle === undefined ? [] : { name: this.api.inventory.host(host)?.def.name ?? host, obstacle }
    ).sort((a, b) => a.name.localeCompare(b.name));
    const reasons = Array.from(
      Map.groupBy(failures, ({ obstacle }) => obstacle),
      ([obstacle, group]) => `on ${listed(group.map(({ name }) => name))}: ${obstacle}`,
    );
    if (reasons.length === 0) return;
    const issues = field === undefined ? [] : reasons.map((reason) => fieldIssue(field, msg`${reason}`));
    throw new VirtxError("conflict", msg`Cannot ${what} ${reasons[0] ?? ""}`, { issues });
  }
}
