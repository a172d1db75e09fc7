// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import {
  DEFAULT_DRAIN,
  type Drain,
  type DrainedVm,
  type DrainOptions,
  isSilence,
  leftOff,
  SILENT_MS,
} from "../../model/cluster/drain.ts";
import type { Login, User } from "../../model/access/principal.ts";
import type { Mode } from "../../model/dry_run.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { LAST_REBOOT, type RollingRebootRecords, type StoredReboot } from "../../registry/rolling_reboot.ts";
import { inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { listed } from "../../std/listed.ts";
import type { RollingReboot, RollingRebootOptions } from "../../wire/rolling_reboot.ts";
import type { RebootedHosts } from "./hosts.ts";
import { asOf } from "./status.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

const LOOK_MS = 1_000;
/** How long the next host of an attended reboot waits for the client. */
const CLIENT_MS = 60_000;
const PREVIEWS_AT_ONCE = 4;

interface RollingRebootsOptions {
  readonly records: Pick<RollingRebootRecords, "of" | "change">;
  readonly hosts: RebootedHosts;
  /** Returns a user with the rights that it has now, or undefined if its login has ended. */
  readonly currentUser: (user: User) => User | undefined;
  readonly clock: Clock;
  /** Waits. @throws the signal's reason */
  readonly pause: (ms: number, signal: AbortSignal) => Promise<void>;
  /** Aborts when virtxd stops. The next process goes on. */
  readonly stopped: AbortSignal;
  readonly log: Logger;
}

type Turn = RollingReboot["hosts"][number];

/** A host, and what its drain would do. */
interface PlannedTurn extends Pick<Turn, "host" | "name"> {
  readonly vms: readonly DrainedVm[];
}

/**
 * Reboots hosts one after the other. Each drains, reboots and resumes by itself (../drain/drains.ts). The
 * host that was asked starts each drain, waits for its end, and records each step in a cluster object:
 *
 *     waiting → starting → draining → rebooting → resuming → done
 *
 * Nothing else is needed to go on, so it survives its own reboot.
 */
export class RollingReboots {
  readonly #o: RollingRebootsOptions;
  #isFollowing = false;

  constructor(options: RollingRebootsOptions) {
    this.#o = options;
  }

  /** @throws VirtxError not_found */
  async last(): Promise<RollingReboot> {
    const stored = await this.#o.records.of(LAST_REBOOT);
    if (stored === undefined) throw new VirtxError("not_found", "The cluster has had no rolling reboot");
    const { login: _login, ...reboot } = stored;
    return asOf(reboot, this.#o.clock());
  }

  /** The dry run of {@link begin}. Nothing is begun that is known to stop half-way. */
  async plan(request: RollingRebootOptions, by: string): Promise<readonly PlannedTurn[]> {
    const { records, hosts } = this.#o;
    const last = await records.of(LAST_REBOOT);
    this.#requireNone(last);
    if (last) await this.#requireFinished(last);
    const turns = this.#inOrder(request.hosts).map((turn) => ({ ...turn, vms: [] as readonly DrainedVm[] }));
    await forEachConcurrently(PREVIEWS_AT_ONCE, turns, async (turn) => {
      try {
        const why = hosts.whyUnfit(turn.host);
        if (why !== undefined) throw new VirtxError("conflict", why);
        await this.#requireInService(turn.host, request);
        turn.vms = await hosts.preview(turn.host, drainOptions(request), by);
        const staying = turn.vms.filter(({ state }) => state === "stayed");
        if (staying[0] === undefined) return;
        const names = listed(staying.map(({ name }) => name).map(quoteIfNeeded));
        throw new VirtxError("conflict", `${names} would stay there (${staying[0].reason})`);
      } catch (error) {
        throw VirtxError.wrap(error, `Cannot reboot host "${turn.name}"`);
      }
    });
    return turns;
  }

  /**
   * @param login no further host begins once it has ended, or is no administrator's
   * @throws VirtxError no_such_host; conflict: one is in progress, or a host could not be emptied
   */
  async begin(request: RollingRebootOptions, by: string, login?: Login): Promise<RollingReboot> {
    const { records, hosts, clock, log } = this.#o;
    const turns = await this.plan(request, by);
    const options = drainOptions(request);
    const reboot: RollingReboot = {
      id: crypto.randomUUID(),
      state: "running",
      problem: "",
      coordinator: hosts.self,
      by,
      started: clock(),
      ended: 0,
      expires: this.#expiry(options),
      options,
      endmaintenance: request.endmaintenance,
      ...request.attended && { allowed: 1 },
      hosts: turns.map(({ host, name }) => ({ host, name, state: "waiting" })),
    };
    await records.change(LAST_REBOOT, (now) => {
      if (now?.id === reboot.id) return now;
      this.#requireNone(now);
      return { ...reboot, ...login && { login } };
    });
    log.info("a rolling reboot has begun", { hosts: turns.length, by });
    this.follow();
    return reboot;
  }

  /** Lets so many hosts of an attended reboot begin. @throws VirtxError conflict */
  async allow(id: string, count: number, mode: Mode = {}): Promise<void> {
    await this.#o.records.change(LAST_REBOOT, (now) => {
      if (now?.id !== id) throw new VirtxError("conflict", `${id} is not the latest rolling reboot`);
      return now.state === "running" && count > (now.allowed ?? Infinity) ? { ...now, allowed: count } : now;
    }, mode);
  }

  /** No further host begins. It also dismisses one that has failed. @throws VirtxError conflict */
  async cancel(mode: Mode = {}): Promise<void> {
    const { records, clock } = this.#o;
    await records.change(LAST_REBOOT, (stored) => {
      if (stored === undefined || stored.state === "completed") {
        throw new VirtxError("conflict", "No rolling reboot is in progress");
      }
      const now = asOf(stored, clock());
      return { ...now, state: "cancelled", ended: now.ended || clock() };
    }, mode);
  }

  /** Carries the rolling reboot on in the background, if this host coordinates it. */
  follow(): void {
    const { stopped, log } = this.#o;
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    inBackground(
      this.#follow().catch((error) => {
        if (!stopped.aborted) logFailure(log, "warn", "cannot continue the rolling reboot yet", error);
      }).finally(() => this.#isFollowing = false),
    );
  }

  async #follow(): Promise<void> {
    const { records, hosts, clock, pause, stopped } = this.#o;
    let silentSince: number | undefined;
    let unattendedSince: number | undefined;
    for (;; await pause(LOOK_MS, stopped)) {
      const stored = await records.of(LAST_REBOOT);
      if (stored?.state !== "running" || stored.coordinator !== hosts.self) return;
      const reboot = asOf(stored, clock());
      const turn = reboot.hosts.find(({ state }) => state !== "done");
      if (reboot.state !== "running" || turn === undefined) return await this.#save(reboot);
      if (turn.state === "waiting" && !this.#isAdministrator(stored)) {
        const problem = `"${reboot.by}", who began it, is no longer an administrator`;
        return await this.#save({ ...reboot, state: "failed", problem, ended: clock() });
      }
      if (reboot.hosts.indexOf(turn) >= (reboot.allowed ?? Infinity)) {
        unattendedSince ??= clock();
        if (clock() - unattendedSince < CLIENT_MS) continue;
        const problem = "the command that began it has ended";
        return await this.#save({ ...reboot, state: "cancelled", problem, ended: clock() });
      }
      unattendedSince = undefined;
      let next: Turn;
      try {
        next = await this.#advance(reboot, turn);
        silentSince = undefined;
      } catch (error) {
        if (isDefect(error)) throw error;
        silentSince ??= clock();
        if (isSilence(error) && clock() - silentSince < SILENT_MS) continue;
        const hasBegun = turn.state !== "waiting" && turn.state !== "starting";
        const failed = withTurn(reboot, hasBegun ? { ...turn, state: "failed" } : turn);
        const problem = `host "${turn.name}": ${errorMessage(error)}`;
        return await this.#save({ ...failed, state: "failed", problem, ended: clock() });
      }
      if (next.state === turn.state) continue;
      const advanced = { ...withTurn(reboot, next), expires: this.#expiry(reboot.options) };
      const isComplete = advanced.hosts.every(({ state }) => state === "done");
      await this.#save(isComplete ? { ...advanced, state: "completed", ended: clock() } : advanced);
    }
  }

  #isAdministrator({ by, login }: StoredReboot): boolean {
    return this.#o.currentUser({ kind: "user", name: by, role: "admin", login })?.role === "admin";
  }

  /** Takes the next step of a host, if it is due. A repetition does no harm. */
  async #advance(reboot: RollingReboot, turn: Turn): Promise<Turn> {
    const { hosts } = this.#o;
    const drain = await hosts.lastDrain(turn.host);
    const started = drain?.started ?? 0;
    if (turn.state === "waiting") {
      // A host that has failed after its reboot is a reason not to reboot the next one.
      for (const { host, name } of reboot.hosts) {
        const why = hosts.whyUnfit(host);
        if (why !== undefined) {
          throw new VirtxError("host_unavailable", `it waited for "${name}", but ${why}`);
        }
      }
      await this.#requireInService(turn.host, reboot);
      return { ...turn, state: "starting", previous: started };
    }
    if (turn.state === "starting" && started === turn.previous) {
      await hosts.drain(turn.host, reboot.options, reboot.by);
      return { ...turn, state: "draining" };
    }
    if (drain === undefined) throw new VirtxError("conflict", "it has forgotten its drain");
    const failure = failureOf(drain, turn.host);
    if (failure !== undefined) throw new VirtxError("conflict", failure);
    return { ...turn, state: drain.phase === "resumed" || drain.phase === "drained" ? "done" : drain.phase };
  }

  /** Writes nothing if somebody has cancelled or replaced it meanwhile. */
  async #save(reboot: RollingReboot): Promise<void> {
    const { id, state, problem } = reboot;
    await this.#o.records.change(
      LAST_REBOOT,
      (now) =>
        now?.id === id && now.state === "running"
          ? { ...now, ...reboot, ...now.allowed && { allowed: now.allowed } }
          : now,
    );
    if (state !== "running") {
      this.#o.log.info(`the rolling reboot has ${state}`, { problem: problem || undefined });
    }
  }

  #inOrder(wanted: readonly string[]): readonly Pick<Turn, "host" | "name">[] {
    const { hosts } = this.#o;
    const all = hosts.all();
    if (wanted.length === 0) {
      return all.toSorted((a, b) => +(a.host === hosts.self) - +(b.host === hosts.self));
    }
    return [...new Set(wanted)].map((uuid) => {
      const known = all.find(({ host }) => host === uuid);
      if (known === undefined) {
        throw new VirtxError("no_such_host", `Cannot reboot host ${uuid}: it is not known`);
      }
      return known;
    });
  }

  #requireNone(stored: RollingReboot | undefined): void {
    if (stored === undefined || asOf(stored, this.#o.clock()).state !== "running") return;
    throw new VirtxError(
      "conflict",
      msg`A rolling reboot by ${stored.by} is in progress; see [virtx cluster reboot --status]`,
    );
  }

  /** The host whose turn had begun goes on after a cancellation. No other may reboot beside it. */
  async #requireFinished({ hosts: turns, expires }: RollingReboot): Promise<void> {
    const { hosts, clock } = this.#o;
    const turn = turns.find(({ state }) => state !== "done");
    if (turn === undefined || turn.state === "waiting" || turn.state === "failed" || clock() > expires) {
      return;
    }
    const isBusy = await hosts.lastDrain(turn.host).then(
      (drain) => drain?.options.reboot && drain.phase !== "drained" && drain.phase !== "resumed",
      (error) => isSilence(error) || Promise.reject(error),
    );
    if (!isBusy) return;
    throw new VirtxError("conflict", `Host "${turn.name}" has not finished the last rolling reboot yet`);
  }

  async #requireInService(
    host: string,
    { endmaintenance }: { readonly endmaintenance: boolean },
  ): Promise<void> {
    if (endmaintenance || !await this.#o.hosts.isInMaintenance(host)) return;
    throw new VirtxError("conflict", "it is in maintenance, which a rolling reboot would end");
  }

  /** Later than any step can end. After a longer absence, nobody expects more reboots. */
  #expiry({ deadline }: DrainOptions): number {
    return this.#o.clock() + Math.max(deadline, DEFAULT_DRAIN.deadline) * 1_000 + 2 * SILENT_MS;
  }
}

function drainOptions(
  { hosts: _hosts, endmaintenance: _, attended: _attended, ...options }: RollingRebootOptions,
): DrainOptions {
  return { ...options, purpose: "upgrade", reboot: true };
}

function withTurn(reboot: RollingReboot, turn: Turn): RollingReboot {
  return { ...reboot, hosts: reboot.hosts.map((one) => one.host === turn.host ? turn : one) };
}

/** Why the next host must not follow this drain. */
function failureOf(drain: Drain, host: string): string | undefined {
  const { phase, problem, options, by } = drain;
  if (!options.reboot) return `${by} has ended or changed its drain`;
  if (phase !== "drained" && phase !== "resumed") return undefined;
  if (problem !== "" || phase === "drained") return problem || "it was not rebooted";
  const off = leftOff(drain, host).map(({ name }) => name);
  return off.length > 0 ? `${listed(off.map(quoteIfNeeded))} did not start again` : undefined;
}
