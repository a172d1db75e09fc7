// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaFreeze, HaStatus, HaVm } from "../../model/api.gen.ts";
import type { HaState } from "../../model/cluster/ha.ts";
import { listed } from "../../std/listed.ts";
import type { Style } from "../output/colours.ts";
import { type DetailLine, type DetailSection, INDENT, renderDetails } from "../output/details.ts";
import { age, instant, instantOrNull, span } from "../output/human.ts";
import type { Printer } from "../output/printer.ts";
import type { Column } from "../output/table.ts";

type JsonRecord = Readonly<Record<string, unknown>>;

const STYLES: ReadonlyMap<string, Style | undefined> = new Map([
  ["active", "green"],
  ["running", "green"],
  ["stopped", undefined],
  ["maintenance", "yellow"],
  ["waiting", "yellow"],
  ["starting", "yellow"],
]);

/** `ha status` for people. */
export async function haStatusText(
  status: HaStatus,
  { printer, now }: { readonly printer: Printer; readonly now: number },
): Promise<string> {
  const { freeze, objection, deadafter, hosts, vms } = status;
  const lines: DetailLine[] = [];
  if (freeze) {
    const { until, by, reason } = freeze;
    lines.push(["Frozen", `until ${instant(until)}${by && ` by ${by}`}${reason && `: ${reason}`}`, "red"]);
  }
  if (objection) lines.push(["Uncertain", objection, "red"]);
  if (vms.length === 0) lines.push(["VMs", "No VMs are protected. Use virtx ha enable VM"]);
  else if (deadafter) lines.push(["Dead after", `${deadafter} s without a renewal of a host's leases`]);
  for (const text of failoverTexts(status)) lines.push(["Failover", text]);
  const parts: DetailSection[] = [{ lines }];
  if (hosts.length > 0) {
    const columns = [NAME, ...stateColumns(now)];
    parts.push({ heading: "Hosts", table: await printer.table({ columns }, hosts, INDENT) });
  }
  if (vms.length > 0) {
    const columns: Column<HaVm>[] = [
      NAME,
      { heading: "HOST", text: (vm) => hostOf(vm, status) },
      { heading: "CLASS", text: ({ policy }) => policy.class, wide: true },
      { heading: "PRIORITY", text: ({ policy }) => String(policy.priority), right: true, spare: 2 },
      { heading: "ORDER", text: ({ policy }) => String(policy.order), right: true, wide: true },
      ...stateColumns(now),
    ];
    parts.push({ heading: "VMs", table: await printer.table({ columns }, vms, INDENT) });
  }
  return renderDetails(parts, printer.terminal.colours);
}

/** One line for each predicted failover time. It names the hosts if their times differ. */
export function failoverTexts(
  { failover = [], hosts }: Pick<HaStatus, "failover" | "hosts">,
): readonly string[] {
  const names = new Map(hosts.map(({ uuid, name }) => [uuid, name]));
  return failover.map(({ seconds, why, hosts }) => {
    const whose = failover.length > 1
      ? ` for ${listed(hosts.map((host) => names.get(host) ?? host), 3)}`
      : "";
    return `about ${seconds} s${whose}: ${why}`;
  });
}

/** `ha status` for programs. */
export function haStatusRecord(status: HaStatus): JsonRecord {
  return {
    freeze: status.freeze ? freezeRecord(status.freeze) : null,
    objection: status.objection ?? null,
    deadafter: status.deadafter ?? null,
    failover: status.failover ?? null,
    hosts: status.hosts.map(haStateRecord),
    vms: status.vms.map((vm) => ({ ...haVmRecord(vm), host: hostOf(vm, status), hostuuid: vm.host })),
  };
}

export function freezeRecord({ since, until, by, reason }: HaFreeze): JsonRecord {
  return { since: instantOrNull(since), until: instantOrNull(until), by: by || null, reason: reason || null };
}

export function haStateRecord({ uuid, name, state, since, why, next, nextin }: HaState): JsonRecord {
  return {
    uuid,
    name,
    state,
    since: instantOrNull(since),
    why: why || null,
    next: next || null,
    nextin: nextin ?? null,
  };
}

export function haVmRecord(vm: HaVm): JsonRecord {
  const { desired, policy, restarted } = vm;
  const last = restarted ? { at: instantOrNull(restarted.at), why: restarted.why } : null;
  return { ...haStateRecord(vm), desired, policy, restarted: last };
}

/** The lines of a host or a VM in its details. */
export function haLines(item: HaState | HaVm, now: number): readonly DetailLine[] {
  const { state, since, why, next } = item;
  const lines: DetailLine[] = [["HA", `${state} for ${age(since, now)}${why && `: ${why}`}`, styleOf(item)]];
  if (next !== "") lines.push(["HA next", nextText(item)]);
  if (!("policy" in item)) return lines;
  const { policy, restarted } = item;
  const text = `class ${policy.class}, priority ${policy.priority}, order ${policy.order}`;
  lines.push(["HA policy", `${text}, ${policy.maxrestarts} restarts after crashes`]);
  if (restarted) lines.push(["Restarted", `${age(restarted.at, now)} ago: ${restarted.why}`]);
  return lines;
}

/** What happens next, and when. Empty if nothing does. */
export function nextText({ next, nextin }: HaState): string {
  return nextin === undefined ? next : `in ${span(1_000 * nextin)}: ${next}`;
}

const NAME: Column<HaState> = { heading: "NAME", text: ({ name }) => name, minWidth: 8 };

function stateColumns(now: number): readonly Column<HaState>[] {
  return [
    { heading: "STATE", text: ({ state }) => state, style: styleOf },
    { heading: "FOR", text: ({ since }) => age(since, now), right: true, spare: 1 },
    { heading: "WHY", text: ({ why }) => why || "-", minWidth: 12, wraps: true },
    { heading: "NEXT", text: (item) => nextText(item) || "-", minWidth: 12, wraps: true },
  ];
}

function styleOf({ state }: HaState): Style | undefined {
  return STYLES.has(state) ? STYLES.get(state) : "red";
}

function hostOf({ host }: HaVm, { hosts }: HaStatus): string {
  return hosts.find(({ uuid }) => uuid === host)?.name ?? host;
}
