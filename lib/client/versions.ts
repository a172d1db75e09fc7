// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState, Runstate } from "../model/enums.ts";
import { ADDRESS_SOURCES } from "../model/guest.ts";
import { CONSISTENCIES } from "../model/storage/snapshot.ts";
import type { Shapes } from "./shapes.gen.ts";

/** How answers of openSUSE/virtx and of newer hosts differ from today's schemas. */

type Defaults<T> = { readonly [Field in keyof T]?: T[Field] | ((sent: T) => T[Field]) };

const VM_STATE = {
  lastrunstate: ({ runstate }: { readonly runstate: Runstate }) => runstate,
  cstate: HostState.active,
  seen: 0,
};
const HOST_STATE = { conditions: [], seen: 0, api: "" };

/** Values for required fields that openSUSE/virtx does not send. */
export const IF_MISSING: { readonly [Name in keyof Shapes]?: Defaults<Shapes[Name]> } = {
  Host: HOST_STATE,
  HostListFields: { ...HOST_STATE, memorytotal: 0, hptotal: 0, cputotal: 0, vms: 0 },
  MigrationInfo: { source: "", target: "", ts: 0, te: 0, reason: "" },
  MigrationInfoProgress: {
    dirtyrate: 0,
    iteration: 0,
    downtime: 0,
    downtimelimit: 0,
    timeleft: 0,
    throttle: 0,
  },
  VmListFields: { ...VM_STATE, vcpus: 0 },
  VmRunstate: VM_STATE,
  VmstatsOplog: { items: [] },
};

/** Replaces enum values of newer hosts where the client needs a known one. Others are shown as they are. */
export const IF_UNKNOWN: { readonly [Name in keyof Shapes]?: (sent: Shapes[Name]) => Shapes[Name] } = {
  Consistency: (sent) => known(CONSISTENCIES, sent) ?? "crash", // the weakest
  GuestInfo: (sent) => ({ ...sent, source: known(ADDRESS_SOURCES, sent.source) ?? "none" }),
  HostState: (sent) => known(HostState, sent) ?? HostState.invalid,
  Runstate: (sent) => known(Runstate, sent) ?? Runstate.none,
  // A command keeps waiting in any state that is not final.
  TrackedOperation: (sent) =>
    sent.ended > 0 || known(["completed", "failed", "cancelled"], sent.state)
      ? sent
      : { ...sent, state: "running" },
};

function known<T>(values: object, sent: T): T | undefined {
  return Object.values(values).includes(sent) ? sent : undefined;
}
