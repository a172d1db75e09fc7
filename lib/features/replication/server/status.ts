// SPDX-License-Identifier: GPL-2.0-or-later
/** What this host reports about its replicas and replicated VMs: lists, problems and metrics. */
import type { Fault } from "../../../diagnostics/health.ts";
import { Runstate } from "../../../model/enums.ts";
import { listed } from "../../../std/listed.ts";
import { differenceText } from "../client/replicas.ts";
import { receives } from "../model/roles.ts";
import { lateAfterMs } from "../model/settings.ts";
import { isOverdue } from "../model/verification.ts";
import { DISCARD_REPORT_MS, keptUntil } from "../model/trash.ts";
import type { Progress } from "../schema/api.ts";
import type { Remote, Replication } from "../schema/objects.ts";
import type { Site } from "./common/site.ts";
import type { Sending } from "./source/senders.ts";
import type { Summary } from "./target/replicas.ts";
import { messageAt, type MessageLike, msg, safe, withFields } from "../../../model/message.ts";
import { sourceFacts } from "../model/source_state.ts";
import { showDomain } from "../../../domain_xml/show.ts";

/** A replication that this host looks after. */
export interface Status extends Progress {
  readonly record: Replication;
  readonly sentTotal: number;
  /** Whether its scheduled verification has not happened. */
  readonly isOverdue?: boolean;
  /** Whether `activity` says what its cycle waits for. */
  readonly isWaiting?: boolean;
}

const NOTHING = { activity: "", error: "", obstacle: "", sent: 0, sentTotal: 0, size: 0, points: [] };

export function sourceStatus(record: Replication, state: Sending, now: number): Status {
  const { last, since, activity, error, sentTotal } = state;
  const stored = record.synced?.generation === record.generation ? record.synced.taken : 0;
  const { taken = stored, sent = 0, obstacle = "" } = last ?? {};
  const { verified, difference } = state.verification;
  // A first copy may take days. It is only late while it fails.
  const isFirstCopy = !record.isArmed && (state.isComparing || state.isQueued) && String(error) === "";
  const late = !isFirstCopy && now - (taken || since) > lateAfterMs(record.settings);
  return {
    ...NOTHING,
    record,
    uuid: record.vm,
    synced: taken,
    late,
    activity,
    ...state.isWaiting && { isWaiting: true },
    ...withFields("error", error),
    ...withFields("obstacle", obstacle),
    sent,
    sentTotal,
    verified,
    difference: difference ? differenceText(difference, difference.isRepaired) : "",
    isOverdue: record.isArmed && isOverdue(now - (verified || since), record.settings),
  };
}

export function replicaStatus(
  record: Replication,
  summary: Summary | undefined,
  obstacle: MessageLike,
  now: number,
): Status {
  const { remote: _remote, ...facts } = summary ?? { remote: "" };
  const synced = summary?.points.at(-1)?.taken ?? 0;
  const late = synced > 0 && sourceFacts(record)?.state !== "deleted" && record.discardedAt === undefined &&
    now - synced > lateAfterMs(record.settings);
  return { ...NOTHING, ...facts, record, uuid: record.vm, synced, late, ...withFields("obstacle", obstacle) };
}

/** The replicas that their sources have deleted, by cause. @param own the records of this host */
export function discardFaults(
  { hostUuid, clock }: Pick<Site, "hostUuid" | "clock">,
  own: readonly Replication[],
  remotes: readonly Remote[],
): ReadonlyMap<string, Fault> {
  const code = "replica_discarded";
  const faults = new Map<string, Fault>();
  for (const { vm, name, role, remote: id, discardedAt } of own) {
    if (discardedAt === undefined || role !== "replica") continue;
    const until = keptUntil(discardedAt, remotes.find((remote) => remote.id === id));
    const end = until === Infinity ? msg`you delete it` : new Date(until).toISOString();
    faults.set(`${vm} ${code}`, {
      code,
      subject: `object:replicas/${name}`,
      reason: msg`the source of VM "${name}" has deleted its replica, which is kept until ${end}`,
      remedy:
        msg`If the source has lost the VM, recover it with [virtx replica promote]. Otherwise drop it with
        [virtx replica delete]`,
    });
  }
  for (const { id, name, host, discards } of remotes) {
    if (host !== hostUuid || !discards || Math.abs(clock() - discards.at) >= DISCARD_REPORT_MS) continue;
    const { count, names } = discards;
    const more = count > names.length ? msg`, and ${count - names.length} more` : "";
    const reason = msg`remote "${name}" has deleted the replicas of ${names.join(", ")}${more}`;
    const causes = names.map((vm) => ({
      key: vm,
      reason: msg`remote "${name}" has deleted the replica of VM "${vm}"`,
    }));
    faults.set(`${id} ${code}`, { code, subject: `object:remotes/${name}`, reason, causes });
  }
  return faults;
}

/** The faults by their causes. @param prototypes the hosts of openSUSE/virtx */
export function faultsOf(
  { monitor, clock }: Pick<Site, "monitor" | "clock">,
  statuses: readonly Status[],
  prototypes: readonly string[],
): ReadonlyMap<string, Fault> {
  const faults = new Map<string, Fault>();
  for (const status of statuses) {
    const { record: { vm, name, role }, synced, late, error, difference, isOverdue, obstacle } = status;
    const subject = receives(role) ? `object:replicas/${name}` as const : `vm:${vm}` as const;
    const report = (code: Fault["code"], reason: MessageLike): unknown =>
      faults.set(`${vm} ${code}`, { code, subject, reason });
    if (role === "superseded") {
      const hasGuest = [Runstate.running, Runstate.paused].some((state) =>
        state === monitor.domain(vm)?.runstate
      );
      report(
        "replica_promoted",
        `the remote has promoted the replica of "${name}"${
          hasGuest ? ", but the VM still has a guest here" : ""
        }`,
      );
    } else if (late) {
      const minutes = Math.floor((clock() - synced) / 60_000);
      const age = synced > 0 ? `is ${minutes} minutes old` : "is not being updated";
      const wait = status.isWaiting ? msg`; it is ${safe(status.activity)}` : "";
      const why = error ? msg`: ${messageAt(status, "error")}` : wait;
      report("replica_late", msg`the replica of "${name}" ${safe(age)}${why}`);
    }
    const disconnected = role === "source" ? stillDown(status.record, monitor.domain(vm)?.xml) : [];
    if (disconnected.length > 0) {
      const why = "its firewall is weaker here than at the source of its replica";
      report(
        "nic_disconnected",
        `the promotion of "${name}" has disconnected NIC ${listed(disconnected)}: ${why}`,
      );
    }
    if (role === "source" && difference) report("replica_differs", `the replica of "${name}" ${difference}`);
    if (role === "source" && isOverdue && monitor.domain(vm) !== undefined) {
      report("replica_unverified", `the verification of the replica of "${name}" is overdue`);
    }
    if (obstacle !== "") {
      const reason = msg`the replica of "${name}" could not take over: ${messageAt(status, "obstacle")}`;
      // Only the source has the settings of a replication.
      const atRemote = receives(role) && {
        remedy: msg`Fix the cause here, or map networks at its source with [remote virtx vm replicate --net]`,
      };
      faults.set(`${vm} replica_unfit`, { code: "replica_unfit", subject, reason, ...atRemote });
    }
  }
  if (prototypes.length > 0 && statuses.some(({ record }) => !receives(record.role))) {
    const reason = `${listed(prototypes)} could start replicated VMs without asking their remotes`;
    faults.set("hosts", { code: "replication_unguarded", subject: "cluster", reason });
  }
  return faults;
}

/** Those of the NICs that a promotion has disconnected which nobody has connected since. */
function stillDown({ vm, linksDown = [] }: Replication, xml: string | undefined): readonly string[] {
  if (linksDown.length === 0 || xml === undefined) return [];
  const { nets } = showDomain(vm, xml).def;
  return linksDown.filter((mac) => nets.some((net) => net.mac === mac && net.link === "down"));
}
