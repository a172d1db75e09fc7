// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Mode } from "../model/dry_run.ts";
import { msg } from "../model/message.ts";
import type { Authority } from "./authority.ts";
import type { NewAuthority } from "./authority_rotation.ts";

export const StoredInvitation = z.looseObject({
  expiresAt: z.int(),
  /** Stored invitations may lack `host` and `at`. */
  used: z.object({
    name: z.string(),
    request: z.string(),
    host: z.string().optional(),
    at: z.int().optional(),
  })
    .optional(),
});

/**
 * What the holders of the CA agree on. It is part of the access list, and contains no private key. Hosts are
 * UUIDs, certificates PEM, and times UTC milliseconds.
 */
export const CaState = z.looseObject({
  /** Who picks the holders. A stored list without holders is `unset` until an administrator decides. */
  mode: z.enum(["auto", "manual", "unset"]),
  /** By seniority. A host is listed before it gets the key. */
  holders: z.array(z.string()),
  /** Hosts that must delete the key. The value is the deadline of a `virtxd leave` in progress, or 0. */
  former: z.record(z.string(), z.int()),
  /** The certificate of the CA that signs. */
  signing: z.string(),
  rotation: z.looseObject({
    next: z.object({ certificate: z.string(), qemu: z.string() }),
    before: z.object({ hosts: z.string(), qemu: z.string() }).optional(),
    signsFrom: z.int(),
  }).optional(),
  /** Whether a former holder may know the newest key, so that a rotation is due. */
  exposed: z.boolean().optional(),
  /** Whether rotations skip the clients' week, until no exposed key is left. */
  urgent: z.boolean().optional(),
  /** Hosts that have joined again, with the time of the removal before that. */
  rejoined: z.record(z.string(), z.int()).optional(),
  /** When the gossip key was made. */
  rekeyed: z.int().optional(),
  /** The last cluster backup, and the newest CA in it. */
  backup: z.object({ made: z.int(), certificate: z.string() }).optional(),
  /** By the SHA-256 of the secret. */
  invitations: z.record(z.string(), StoredInvitation).optional(),
});
export type CaState = z.output<typeof CaState>;

/** The CA as one host sees it. Methods that use the storage throw its errors. */
export interface SharedCa {
  /** Undefined until a holder of this version has started. */
  readonly state: CaState | undefined;
  /** The CA that signs, or undefined if this host cannot sign with it. */
  read(): Promise<Authority | undefined>;
  /** Whether this host has the key of a certificate. */
  has(certificate: string): Promise<boolean>;
  /** Rereads the state at a limited rate, so that strangers may cause it. Never fails. */
  learn(): Promise<void>;
  /** A compare-and-set. `edit` is repeated after a lost race, and returns its argument to change nothing. */
  change(what: string, edit: (state: CaState) => CaState, mode?: Mode): Promise<void>;
  /** Like `change`, for an edit that starts a rotation to `next`. Stores that key on this host first. */
  propose(what: string, next: NewAuthority, edit: (state: CaState) => CaState): Promise<void>;
}

export const NO_HOLDER =
  msg`no reachable host holds the cluster CA. Start a holder ([virtx ca status] lists them), or if all
    are lost, run virtxd init --restore FILE`;

/** The certificate of the CA that remains after any rotation in progress. */
export function newestCa({ rotation, signing }: CaState): string {
  return rotation?.next.certificate ?? signing;
}

export function withHolders(state: CaState, hosts: readonly string[]): CaState {
  const holders = [...new Set([...state.holders, ...hosts])];
  if (holders.length === state.holders.length) return state;
  const former = Object.fromEntries(Object.entries(state.former).filter(([host]) => !hosts.includes(host)));
  return { ...state, holders, former };
}

/** The only way to drop a holder, so that each drop leads to a rotation. */
export function withoutHolder(state: CaState, host: string, leavingUntil = 0): CaState {
  const former = { ...state.former, [host]: leavingUntil };
  if (!state.holders.includes(host)) return host in state.former ? { ...state, former } : state;
  return { ...state, holders: state.holders.filter((other) => other !== host), former, exposed: true };
}
