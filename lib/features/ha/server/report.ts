// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault } from "../../../diagnostics/health.ts";
import {
  DEFAULT_OWNER_POLICY,
  type HaEvent,
  type HaState,
  type HaStatus,
  type HaVmState,
  type OwnerPolicy,
} from "../../../model/cluster/ha.ts";
import { HA_HOST_STATES, HA_VM_STATES, type Verdict } from "../model/status.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { deadAfterS } from "../../../model/lease.ts";
import type { State } from "../model/decide/types.ts";
import type { ObservedState } from "./observe/observer.ts";
import { type HaParts, hostName, vmName, whyNoHa } from "./observe/parts.ts";
import { byName } from "../../../std/by_name.ts";
import {
  joined,
  mention,
  Message,
  messageAt,
  type MessageLike,
  msg,
  safe,
  type WithFields,
  withFields,
} from "../../../model/message.ts";

/** The states of VMs that need an administrator. */
const ALARMING: readonly string[] = ["blocked", "unprotected"];
/** The states that are no news in the log. */
const CALM: readonly string[] = ["active", "running", "stopped", "maintenance"];

/** A guest that is off for less than this is probably being restarted. */
const RESTART_MS = 30_000;

/** Tells people what high availability sees: in its status, in events, the log, /readyz and /metrics. */
export class Report {
  readonly #o: HaParts;
  readonly #emit: (event: HaEvent) => void;
  #status: HaStatus = { hosts: [], vms: [] };
  /** The causes that this has reported to Health. */
  #causes: ReadonlySet<string> = new Set();

  constructor(parts: HaParts, emit: (event: HaEvent) => void) {
    this.#o = parts;
    this.#emit = emit;
    const { metrics } = parts;
    const counted = (states: readonly string[], items: readonly HaState[]) =>
      states.map((state) => ({
        labels: { state },
        value: items.filter((item) => item.state === state).length,
      }));
    metrics.gauge(
      "virtxd_ha_hosts",
      "Hosts by their state, as high availability on this host judges them.",
      () => counted(HA_HOST_STATES, this.#status.hosts),
    );
    metrics.gauge(
      "virtxd_ha_vms",
      "VMs with high availability by their state, as this host sees them.",
      () => counted(HA_VM_STATES, this.#status.vms),
    );
    metrics.gauge("virtxd_ha_frozen", "1 while no VM is restarted.", () => Number(!!this.#status.freeze));
  }

  get status(): HaStatus {
    return this.#status;
  }

  /**
   * Takes the result of a step.
   * @param failure why this host could not start a VM
   */
  take(sight: ObservedState, state: State, failure: (vm: string) => MessageLike | undefined): void {
    const { freeze, objection, observation: { timing, member } } = sight;
    const before = this.#status;
    const vms = [...this.#vms(sight, state, failure)].sort(byName);
    const hosts = Array.from(state.hosts, ([uuid, told]) => this.#shown(uuid, hostName(this.#o, uuid), told));
    this.#status = {
      freeze,
      objection: vms.length > 0 ? objection : undefined,
      deadafter: member && deadAfterS(timing),
      hosts: vms.length > 0 ? hosts.sort(byName) : [],
      vms,
    };
    this.#announce("host", before.hosts, this.#status.hosts);
    this.#announce("vm", before.vms, vms);
    this.#reportFaults();
  }

  /** The record says "running" while a job has the guest off, or OwedGuests cannot start it. */
  #unlessOff<Shown extends Verdict<string>>(uuid: string, verdict: Shown | undefined): Shown | undefined {
    const vm = this.#o.inventory.vm(uuid);
    const isOff = vm && OFF.includes(vm.runstate) && this.#o.clock() - vm.ts > RESTART_MS;
    if (verdict?.state !== "running" || !isOff) return verdict;
    return { ...verdict, state: "waiting", why: `its guest is off on host ${hostName(this.#o, vm.host)}` };
  }

  *#vms(
    { found, unreadable }: ObservedState,
    state: State,
    failure: (vm: string) => MessageLike | undefined,
  ): Generator<HaVmState> {
    const old = new Map(this.#status.vms.map((vm) => [vm.uuid, vm]));
    for (const [uuid, { value: record, flaw }] of found) {
      const name = vmName(this.#o, uuid), shownOn = this.#o.inventory.vm(uuid)?.host;
      const unprotected = (why: MessageLike, next: MessageLike) => {
        const since = old.get(uuid)?.state === "unprotected" ? old.get(uuid)?.since : undefined;
        return {
          uuid,
          name,
          state: "unprotected",
          since: since ?? this.#o.clock(),
          ...explained(why),
          ...withFields("next", next),
        };
      };
      const verdict = this.#unlessOff(uuid, state.vms.get(uuid));
      if (flaw !== undefined) {
        const shown = unprotected(
          flaw,
          msg`it is not restarted until [virtx ha enable ${mention.vm(name, uuid)}]`,
        );
        yield { ...shown, host: shownOn ?? this.#o.self, desired: "stopped", policy: DEFAULT_OWNER_POLICY };
      }
      if (record === undefined || verdict === undefined) continue;
      const { desired, policy, restarted, unfit } = record;
      const failed = verdict.state === "waiting" || verdict.state === "blocked" ? failure(uuid) : undefined;
      const isStopping = verdict.state === "unprotected" && desired === "stopped";
      const next = isStopping
        ? {
          what: msg`it stays off once it stops; undo that with
          [virtx ha enable ${mention.vm(name, uuid)}]`,
        }
        : verdict.next;
      const damage = desired === "running" ? unreadable.get(uuid) : undefined;
      const unwatched = verdict.state === "running" ? whyNoHa(this.#o, record.host) : undefined;
      const shown = damage !== undefined
        ? this.#shown(uuid, name, {
          ...verdict,
          state: "blocked",
          why: damage,
          next: { what: msg`it is not restarted until that can be read` },
        })
        : verdict.state === "running" && unfit !== undefined
        ? unprotected(messageAt(record, "unfit"), msg`no other host restarts it`)
        : this.#shown(uuid, name, {
          ...verdict,
          ...next && { next },
          why: joined(
            [
              verdict.why,
              failed ?? [],
              unwatched ? `${unwatched}, and does not report if this one has ended` : [],
              reduced(verdict, policy),
            ].flat(),
            "; ",
          ),
        });
      yield {
        ...shown,
        host: desired === "stopped" ? shownOn ?? record.host : record.host,
        desired,
        policy,
        restarted,
      };
    }
  }

  /** Converts the times of the monotonic clock. */
  #shown(
    uuid: string,
    name: string,
    { state, why, next, since }: Omit<Verdict<string>, "why"> & {
      readonly why: MessageLike;
      readonly since: number;
    },
  ): HaState {
    const now = performance.now();
    const nextin = next?.at === undefined ? undefined : Math.max(0, Math.ceil((next.at - now) / 1_000));
    return {
      uuid,
      name,
      state,
      since: Math.round(this.#o.clock() - now + since),
      ...explained(why),
      ...withFields("next", next?.what ?? ""),
      nextin,
    };
  }

  #announce(of: HaEvent["of"], before: readonly HaState[], after: readonly (HaState | HaVmState)[]): void {
    const old = new Map(before.map(({ uuid, state }) => [uuid, state]));
    for (const item of after) {
      const { uuid, name, state, since, why, next, nextin } = item;
      if (old.get(uuid) === state || (!old.has(uuid) && CALM.includes(state))) continue;
      this.#emit({
        of,
        host: "host" in item ? item.host : uuid,
        uuid,
        name,
        state,
        since,
        why,
        next,
        nextin,
      });
      const level = CALM.includes(state) || (of === "vm" && !ALARMING.includes(state)) ? "info" : "warn";
      this.#o.log[level](`high availability: a ${of === "vm" ? "VM" : of} is ${state}`, {
        [of]: uuid,
        name,
        why,
      });
    }
  }

  #reportFaults(): void {
    const { self, health } = this.#o;
    const { freeze, vms } = this.#status;
    const causes = new Set<string>();
    const report = (cause: string, fault: Fault) => {
      causes.add(cause);
      health.report(cause, fault);
    };
    if (freeze && vms.length > 0) {
      report("HA freeze", {
        code: "ha_frozen",
        subject: "cluster",
        reason: msg`high availability is frozen; run [virtx ha thaw]`,
      });
    }
    for (const vm of vms) {
      const { uuid, name, state, host } = vm;
      // The host of a VM that is blocked may be dead, so all hosts report that.
      const isWanted = state === "blocked" || host === self;
      if (ALARMING.includes(state) && isWanted) {
        const code = state === "blocked" ? "ha_blocked" : "ha_unprotected";
        report(`HA of VM ${uuid}`, {
          code,
          subject: `vm:${uuid}`,
          reason: msg`VM "${name}" is ${safe(state)}: ${messageAt(vm, "why")}`,
        });
      }
    }
    for (const cause of this.#causes) if (!causes.has(cause)) health.clear(cause);
    this.#causes = causes;
  }
}

/** A reason only gets fields for its commands. With them, private scopes no longer read its plain parts. */
function explained(why: MessageLike): WithFields<"why"> {
  return Message.from(why).commands.length > 0 ? withFields("why", why) : { why: String(why) };
}

/** A reminder that the owner has accepted less safety. */
function reduced({ state }: Verdict<string>, { acceptsNoWatchdog }: OwnerPolicy): readonly string[] {
  return state === "running" && acceptsNoWatchdog ? ["reduced safety: no watchdog is required"] : [];
}
