// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState, Runstate } from "../../model/enums.ts";
import type { VmInfo } from "../../model/vm.ts";

/**
 * A VM as it is shown: what its host sent last, and whether that is current. Frozen, and replaced rather than
 * changed. It is also the host's claim to have the VM. If several hosts claim one, one claim is shown.
 */
export interface VmEntry extends VmInfo {
  /**
   * `none` while the state is unknown: the host is not active, its virtxd or libvirt is away, or it is back
   * and has not sent its VMs yet.
   */
  readonly runstate: Runstate;
  /** The run state that the host sent last. */
  readonly lastrunstate: Runstate;
  /** The state of its host. */
  readonly cstate: HostState;
}

/** Creates the entry for a claim. @param doubted whether the claim may be outdated */
export function toVmEntry(said: VmInfo, cstate: HostState, doubted: boolean): VmEntry {
  const { uuid, name, host, runstate, vlanid, custom, vcpus, memory, ts } = said;
  return {
    uuid,
    name,
    host,
    runstate: cstate === HostState.active && !doubted ? runstate : Runstate.none,
    vlanid,
    custom,
    vcpus,
    ...memory !== undefined && { memory },
    ...said.managedsave && { managedsave: true },
    ts,
    lastrunstate: runstate,
    cstate,
  };
}

/** The VM as its host sent it. */
export function toVmInfo(entry: VmEntry): VmInfo {
  const { uuid, name, host, lastrunstate, vlanid, custom, vcpus, memory, ts } = entry;
  const info = { uuid, name, host, runstate: lastrunstate, vlanid, custom, vcpus, ts };
  return memory === undefined ? info : { ...info, memory, ...entry.managedsave && { managedsave: true } };
}

/** Where a claim comes from: this host's libvirt, another host, or a host of the Go prototype. */
export type ClaimSource = "own" | "host" | "prototype";

/**
 * How strong a claim is by its run state. A running VM is strongest, then a defined one. A VM that waits for
 * its migration to this host is weakest, because the other host still has it.
 */
const STRENGTH: Readonly<Record<Runstate, number>> = {
  [Runstate.running]: 5,
  [Runstate.paused]: 4,
  [Runstate.pmsuspended]: 4,
  [Runstate.terminating]: 4,
  [Runstate.migrating]: 3,
  [Runstate.poweroff]: 2,
  [Runstate.crashed]: 2,
  [Runstate.startup]: 1,
  [Runstate.none]: 0,
  [Runstate.deleted]: 0,
};

/**
 * The strength of a prototype's claim: below that of a definition on a virtxd host, above that of a VM that
 * waits for its migration.
 */
const PROTOTYPE_STRENGTH = 1.5;

/** From this strength on, the host has the guest. */
const GUEST_STRENGTH = 4;

/**
 * Compares two claims to a VM: negative if `a` is to be shown. The order is total. A guest in this host's
 * libvirt is always shown here. Apart from that the order depends on nothing but the claims, so all hosts
 * with the same data show the same. Times only count between equally strong claims, such as two definitions
 * of a VM that is off, and between prototype hosts, where the newest record counts (protocol.md §2).
 */
export function compareClaims(a: VmEntry, b: VmEntry, sourceOf: (host: string) => ClaimSource): number {
  const [ofA, ofB] = [sourceOf(a.host), sourceOf(b.host)];
  return Number(isOwnGuest(b, ofB)) - Number(isOwnGuest(a, ofA)) ||
    Number(isKnown(b)) - Number(isKnown(a)) ||
    Number(b.cstate === HostState.active) - Number(a.cstate === HostState.active) ||
    strengthOf(b, ofB) - strengthOf(a, ofA) ||
    b.ts - a.ts ||
    STRENGTH[b.lastrunstate] - STRENGTH[a.lastrunstate] ||
    (a.host < b.host ? -1 : 1);
}

/** Whether the host has the VM, which neither leaves nor waits to arrive. */
export function isSettled({ lastrunstate }: VmEntry): boolean {
  return lastrunstate !== Runstate.migrating && STRENGTH[lastrunstate] > STRENGTH[Runstate.startup];
}

function isOwnGuest({ lastrunstate }: VmEntry, source: ClaimSource): boolean {
  return source === "own" && STRENGTH[lastrunstate] >= GUEST_STRENGTH;
}

function strengthOf({ lastrunstate }: VmEntry, source: ClaimSource): number {
  return source === "prototype" ? PROTOTYPE_STRENGTH : STRENGTH[lastrunstate];
}

/** Whether the state is current. That of a VM that is only registered is not. */
function isKnown({ runstate, lastrunstate }: VmEntry): boolean {
  return runstate === lastrunstate && runstate !== Runstate.none;
}
