// SPDX-License-Identifier: GPL-2.0-or-later
import { type HaRecord, movedTo } from "../../../../model/cluster/ha_record.ts";
import { listed } from "../../../../std/listed.ts";
import { PROOF_TEXTS } from "./hosts.ts";
import { backOffMs } from "./timers.ts";
import { type Decision, type Orphan, rewrite, since, type Turn, waitForThaw, waitUntil } from "./turn.ts";
import type { Placer, VmView } from "./types.ts";
import { mention, msg } from "../../../../model/message.ts";

/** No host waits for more turns than these, so that a large cluster is as quick as a small one. */
const TURNS_MAX = 4;
/** After so many lost hosts in a row, also the same ones, the VM stays off. */
const LOSSES_MAX = 10;

/**
 * Decides whether this host claims a VM now, and reserves room on the host that is expected to get it. Hosts
 * need not agree: the record decides between two claims.
 */
export function claim(turn: Turn, placer: Placer, vm: VmView, { proof }: Orphan): Decision {
  const { me, hosts, observation: { settings } } = turn;
  const home = vm.record.host;
  const lost = proof !== undefined && vm.record.phase !== "claimed";
  let record = lost ? { ...vm.record, lostHosts: [...vm.record.lostHosts, home] } : vm.record;
  const why = proof === undefined
    ? `host ${hosts.name(home)} ${vm.record.phase === "released" ? "has released" : "does not start"} it`
    : `host ${hosts.name(home)} lost the VM: ${PROOF_TEXTS[proof]}`;

  // The VM may be what kills its hosts. Then it must not get further ones.
  if (record.lostHosts.length >= LOSSES_MAX) {
    const why = `its host failed ${LOSSES_MAX} times in a row shortly after the VM started`;
    return {
      state: "blocked",
      why,
      next: { what: msg`it stays off until [virtx vm start ${mention.vm(vm.name, vm.uuid)}]` },
    };
  }
  const isConfined = new Set(record.lostHosts).size >= record.policy.maxHostLosses;
  const among = hosts.takers.filter((host) => !isConfined || record.lostHosts.includes(host));
  const { hosts: fitting, reasons } = placer.rank(vm.uuid, among);
  if (fitting.length === 0) return blocked(turn, vm, record, reasons, isConfined);
  let ranked = fitting.filter((host) => !record.avoid.includes(host));
  let waitMs = lost && record.lostHosts.length > 1 ? backOffMs(record.lostHosts.length - 2) : 0;
  if (ranked.length === 0) {
    waitMs = Math.max(waitMs, backOffMs(record.rounds));
    record = { ...record, avoid: [], rounds: record.rounds + 1 };
    ranked = [...fitting];
  }
  // A host that has released the VM to shut down also gets it back, if it is in time.
  const isBack = proof === undefined && hosts.proofAgainst(vm.record) === "rejoined";
  if ((proof !== undefined || isBack) && ranked.includes(home)) {
    ranked = [
      home,
      ...ranked.filter((host) => host !== home),
    ];
  }
  const [best = home] = ranked;
  placer.reserve(vm.uuid, best);

  const orphanedAt = since(turn, vm, "orphan");
  const expected = `host ${hosts.name(best)} claims it`;
  const homeWait = isBack
    ? { proof: "rejoined", why, from: since(turn, vm, "home") } as const
    : { proof, why, from: orphanedAt + waitMs };
  const wait = waitForThaw(turn) ?? waitWhileQuiet(turn, vm) ??
    waitUntil(turn, orphanedAt + waitMs, `${why}; it backs off`, expected) ??
    (home !== me.host ? waitForHome(turn, vm, homeWait) : undefined);
  if (wait !== undefined) return wait;

  const position = ranked.indexOf(me.host);
  if (position < 0 || vm.guest === "unknown") return { state: "waiting", why, next: { what: expected } };
  // Users would not reach a VM on a host that is cut off, so that host comes last.
  const turns = Math.min(position, TURNS_MAX) + (hosts.isInMinority ? TURNS_MAX + 1 : 0);
  if (turn.timers.isBefore(since(turn, vm, "turn") + turns * settings.turnMs)) {
    return { state: "waiting", why, next: { what: expected } };
  }
  placer.reserve(vm.uuid, me.host);
  return rewrite(vm, "claimed", movedTo(record, me, "claimed"), { state: "starting", why, proof });
}

/** A lease that is dead or free proves nothing while its guest may be held. */
function waitWhileQuiet(turn: Turn, { record }: VmView): Decision | undefined {
  const { hosts, observation: { quietUntil = -Infinity } } = turn;
  if (!hosts.mayHoldGuests(record)) return undefined;
  const why = `host ${hosts.name(record.host)} may have kept it running through an outage of the storage`;
  return waitUntil(turn, quietUntil, why, "other hosts may claim it");
}

/** The wait for the host that had the VM, if that may still take it itself. */
function waitForHome(
  turn: Turn,
  vm: VmView,
  { proof, why, from }: { readonly proof: Orphan["proof"]; readonly why: string; readonly from: number },
): Decision | undefined {
  const { hosts, observation: { settings, member } } = turn;
  const home = vm.record.host;
  const what = "other hosts may claim it";
  if (hosts.isInMaintenance(home)) return undefined;
  if (proof && (hosts.proofOf(home) === undefined || vm.migratingTo !== undefined)) {
    const first = vm.migratingTo ?? home;
    return waitUntil(turn, from + settings.homeMs, `${why}; host ${hosts.name(first)} comes first`, what);
  }
  // After a power cut or a shutdown of the site, the first host that is back must not take everything.
  const isOnItsWay = proof !== "fence" && proof !== "administrator" && !hosts.wasSeen(home);
  if (!isOnItsWay || member?.joinedAt === undefined) return undefined;
  return waitUntil(turn, member.joinedAt + settings.coldStartMs, `${why}; it may still be booting`, what);
}

function blocked(
  { hosts }: Turn,
  { name, uuid }: VmView,
  { lostHosts }: HaRecord,
  reasons: ReadonlyMap<string, string>,
  isConfined: boolean,
): Decision {
  if (isConfined) {
    const names = listed([...new Set(lostHosts)].map((host) => hosts.name(host)));
    const why = `hosts ${names} failed in turn while running it, so failover has stopped`;
    return {
      state: "blocked",
      why,
      next: { what: msg`it waits for one of them, or for [virtx vm start ${mention.vm(name, uuid)}]` },
    };
  }
  const all = [...new Map([...reasons, ...hosts.refusals()])].map(([host, why]) =>
    `${hosts.name(host)}: ${why}`
  );
  const why = `no host can take it (${all.sort().join("; ")})`;
  return { state: "blocked", why, next: { what: "it starts as soon as a host can take it" } };
}
