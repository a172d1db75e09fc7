// SPDX-License-Identifier: GPL-2.0-or-later
import { movedTo, NO_TROUBLE } from "../../../../model/cluster/ha_record.ts";
import { CONFIRM_MS } from "./hosts.ts";
import { backOffMs } from "./timers.ts";
import { type Decision, type Due, type Orphan, rewrite, since, type Turn, waitUntil } from "./turn.ts";
import type { VmView } from "./types.ts";
import { mention, msg } from "../../../../model/message.ts";

/** How often a host tries to start a VM before it leaves it to the others. */
const ATTEMPTS = 3;
/**
 * For so long after a shutdown the host must stay in the lockspace. sanlock ends guests by a signal that
 * libvirt reports as a shutdown, and leaves the lockspace right after that.
 */
const SHUTDOWN_MS = 3_000;
/** The time in which a host that shuts down copies what a guest has last written to its TPM. */
const HAND_OVER_MS = 2_000;

const STOPPED: Decision = { state: "stopped", why: "it should be off" };
const MIGRATING: Decision = { state: "running", why: "it is migrating" };

/**
 * Decides what follows for a VM from its record, its lease and its guest. The first rule that applies wins.
 */
export function judgeVm(turn: Turn, vm: VmView): Decision | Orphan | Due {
  const { me, hosts } = turn;
  const { record, guest, holder } = vm;
  const isMine = record.host === me.host;
  if (vm.isBusy || (isMine && guest === "unknown")) return describe(turn, vm);
  if (guest === "running" || guest === "unleased" || guest === "paused") return withGuest(turn, vm);
  if (guest !== "unknown" && record.formerHosts.includes(me.host)) {
    const formerHosts = record.formerHosts.filter((host) => host !== me.host);
    return rewrite(vm, "tidied", { ...record, formerHosts }, describe(turn, vm));
  }
  if (record.desired === "stopped") {
    if (!isMine || record.phase === "released") return STOPPED;
    return rewrite(vm, "tidied", { ...record, phase: "released" }, STOPPED);
  }
  const proof = isMine && record.hostGeneration !== me.hostGeneration
    ? "rejoined"
    : hosts.proofAgainst(record);
  // The record of a migration outlasts a source that dies. It no longer counts once the VM has another host.
  const target = vm.migratingTo === record.host || record.phase !== "running" ? undefined : vm.migratingTo;
  if (target !== undefined && proof === undefined && hosts.proofOf(target) === undefined) return MIGRATING;
  // The lease is the truth: virsh, or a host of the prototype, has moved or started the guest.
  if (holder !== undefined && holder.host !== me.host && hosts.proofAgainst(holder) === undefined) {
    const isRecorded = holder.host === record.host && holder.hostGeneration === record.hostGeneration;
    // Hosts see a lease end at different times. One that is late must not undo the claim of another one.
    if (isRecorded || !hosts.isLive(holder.host)) {
      return describe(turn, { ...vm, record: { ...record, ...holder } });
    }
    const why = `host ${hosts.name(holder.host)} holds its lease`;
    return rewrite(vm, "adopted", movedTo(record, holder, "running"), { state: "running", why });
  }
  if (record.phase === "failed") return describe(turn, vm);
  if (record.phase === "released") return { state: "orphan" };
  if (proof !== undefined) {
    const isOff = proof === "fence" || proof === "administrator";
    if (record.phase !== "unguarded" || isOff) return { state: "orphan", proof };
    if (isMine) {
      const why = "its guest that ran without a lease has ended";
      return rewrite(vm, "tidied", { ...record, phase: "running" }, { state: "waiting", why });
    }
    const why = `it ran without its lease on host ${hosts.name(record.host)}, and may still run there`;
    return {
      state: "blocked",
      why,
      next: { what: msg`power off that host, then run [virtx host confirm-dead]` },
    };
  }
  if (isMine) return withoutGuest(turn, vm);
  // Its host has never seen a guest, and does not get on. If that starts one after all, the lease decides.
  if ((record.phase === "claimed" || record.phase === "starting") && !hosts.takers.includes(record.host)) {
    const { orderMs, homeMs } = turn.observation.settings;
    if (!turn.timers.isBefore(since(turn, vm, "idle") + orderMs + homeMs)) return { state: "orphan" };
  }
  return describe(turn, vm);
}

/** This host has a guest of the VM. */
function withGuest(turn: Turn, vm: VmView): Decision {
  const { me, hosts, timers, observation } = turn;
  const { record, guest, holder } = vm;
  const isHeldElsewhere = holder !== undefined && holder.host !== me.host;
  if (guest !== "running") {
    if (vm.migratingTo === me.host && hosts.proofAgainst(record) === undefined) return MIGRATING;
    if (record.formerHosts.includes(me.host) || (isHeldElsewhere && vm.migratingTo === undefined)) {
      const owner = hosts.name(holder?.host ?? record.host);
      const why = `host ${owner} has taken it over, so its guest here is outdated`;
      return { ...describe(turn, vm), action: { kind: "stop", vm: vm.uuid, generation: vm.generation, why } };
    }
    if (isHeldElsewhere) return MIGRATING;
  }
  // A host that has just thawed believes for a moment that its guests still hold their leases.
  if (record.formerHosts.includes(me.host) && timers.isBefore(since(turn, vm, "back") + CONFIRM_MS)) {
    return describe(turn, vm);
  }
  const isStopping = record.desired === "stopped" && record.phase !== "released" && record.host === me.host;
  if (isStopping) return { state: "unprotected", why: "waiting for it to stop" };
  const isUnguarded = guest === "unleased" || (guest === "paused" && record.phase === "unguarded");
  const phase = isUnguarded ? "unguarded" : "running";
  const isHere = record.host === me.host && record.hostGeneration === me.hostGeneration;
  if (!isHere || record.phase !== phase) {
    const adopted = { ...movedTo(record, me, phase), desired: "running", avoid: [], rounds: 0 } as const;
    const change = isHere && record.phase === "starting" ? "started" : "adopted";
    return rewrite(vm, change, adopted, describe(turn, { ...vm, record: adopted }));
  }
  const hadTrouble = record.crashes + record.lostHosts.length + record.avoid.length + record.rounds > 0;
  if (hadTrouble && !timers.isBefore(since(turn, vm, "stable") + observation.settings.stableMs)) {
    return rewrite(vm, "tidied", { ...record, ...NO_TROUBLE }, describe(turn, vm));
  }
  return describe(turn, vm);
}

/** This incarnation is responsible for a VM that should run, and has no guest. */
function withoutGuest(turn: Turn, vm: VmView): Decision | Due {
  const { me, hosts, observation } = turn;
  const { record, guest } = vm;
  if (hosts.isShuttingDown(me.host) && guest !== "migrated") {
    const why = `host ${hosts.name(me.host)} is shutting down`;
    return waitUntil(turn, since(turn, vm, guest) + HAND_OVER_MS, why, "another host starts it") ??
      rewrite(vm, "released", { ...record, phase: "released" }, { state: "waiting", why });
  }
  if (record.phase === "claimed" || record.phase === "starting") {
    if (hosts.isInMaintenance(me.host)) {
      const why = `host ${hosts.name(me.host)} is in maintenance`;
      return rewrite(vm, "released", { ...record, phase: "released" }, { state: "waiting", why });
    }
    if (record.phase === "claimed" || record.attempts === 0) return { state: "due" };
    const why = `host ${hosts.name(me.host)} could not start it (attempt ${record.attempts} of ${ATTEMPTS})`;
    if (record.attempts >= ATTEMPTS) {
      const avoid = [...new Set([...record.avoid, me.host])];
      return rewrite(vm, "released", { ...record, phase: "released", avoid }, { state: "waiting", why });
    }
    const at = since(turn, vm, `failed ${record.attempts}`) + backOffMs(record.attempts - 1);
    return waitUntil(turn, at, why, "it will be retried") ?? { state: "due" };
  }
  const endedAt = since(turn, vm, guest);
  if (guest === "shutdown") {
    const why = "it was shut down";
    return waitUntil(turn, endedAt + SHUTDOWN_MS, why, "it stays off") ??
      rewrite(
        vm,
        "shut-down",
        { ...record, desired: "stopped", phase: "released" },
        { state: "stopped", why },
      );
  }
  const why = guest === "migrated" ? "it has migrated, and no host has it" : "its guest has crashed";
  const waitMs = guest === "migrated" ? observation.settings.homeMs : backOffMs(record.crashes);
  if (record.crashes >= record.policy.maxRestarts) {
    const failed = { ...record, phase: "failed" } as const;
    return waitUntil(turn, endedAt + (guest === "migrated" ? waitMs : SHUTDOWN_MS), why, "it stays off") ??
      rewrite(vm, "gave-up", failed, describe(turn, { ...vm, record: failed }));
  }
  const again = { ...record, phase: "claimed", attempts: 0, crashes: record.crashes + 1 } as const;
  return waitUntil(turn, endedAt + waitMs, why, "it is restarted") ??
    rewrite(vm, "crashed", again, { state: "starting", why });
}

/** What the record says of a VM about which this host does nothing. */
function describe({ hosts }: Turn, { record, name, uuid }: VmView): Decision {
  const host = `host ${hosts.name(record.host)}`;
  if (record.desired === "stopped") return STOPPED;
  if (record.phase === "failed") {
    const why = `its guest has crashed again after ${record.crashes} restarts`;
    return {
      state: "blocked",
      why,
      next: { what: msg`it stays off until [virtx vm start ${mention.vm(name, uuid)}]` },
    };
  }
  if (record.phase === "released") return { state: "waiting", why: `${host} has released it` };
  if (!hosts.isLive(record.host)) {
    return {
      state: "uncertain",
      why: `${host} may be dead`,
      next: { what: "it restarts once its host is confirmed dead" },
    };
  }
  if (record.phase === "running" && record.eviction !== undefined) {
    const why = `${host} ${record.eviction.isBegun ? "is shutting" : "is asked to shut"} its guest down`;
    return { state: "running", why, next: { what: "another host starts it afterwards" } };
  }
  if (record.phase === "running") return { state: "running", why: `running on ${hosts.name(record.host)}` };
  if (record.phase !== "unguarded") return { state: "starting", why: `${host} has claimed it` };
  return { state: "unprotected", why: "its guest runs without its lease; stop it and start it again" };
}
