// SPDX-License-Identifier: GPL-2.0-or-later
import type { Host } from "../../model/cluster/host.ts";
import type { VmInfo } from "../../model/vm.ts";
import type { OriginState, Want } from "../../wire/origins.ts";
import type { HostReport } from "../../wire/host_report.ts";
import type { HostEntry } from "../inventory/inventory.ts";
import type { ChangeLog } from "./change_log.ts";

/** A copy of a host's state, or the state itself on that host. */
export interface Known {
  readonly uuid: string;
  readonly changeLog: ChangeLog;
  readonly host: HostEntry | undefined;
  readonly report: HostReport | undefined;
  readonly vm: (uuid: string) => VmInfo | undefined;
  readonly vms: () => Iterable<VmInfo>;
}

/**
 * Answers a request: with the changes since the given version if they are remembered, otherwise with
 * everything. A requester whose version is too high also gets everything.
 */
export function stateFor(
  { since }: Want,
  { uuid, changeLog, host: entry, report, vm, vms }: Known,
): OriginState {
  const { stamp } = changeLog;
  const host = entry && withoutConditions(entry);
  const isKnown = since?.epoch === stamp.epoch && since.seq <= stamp.seq;
  const changed = isKnown ? changeLog.changedSince(since.seq) : undefined;
  if (!since || !changed) return { uuid, ...stamp, host, report, base: undefined, vms: [...vms()], gone: [] };
  const present: VmInfo[] = [];
  const gone: string[] = [];
  for (const changedVm of changed) {
    const info = vm(changedVm);
    if (info) present.push(info);
    else gone.push(changedVm);
  }
  return { uuid, ...stamp, host, report, base: since.seq, vms: present, gone };
}

/** Removes the conditions, which each host determines itself. */
function withoutConditions({ conditions: _conditions, ...host }: HostEntry): Host {
  return host;
}
