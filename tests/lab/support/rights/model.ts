// SPDX-License-Identifier: GPL-2.0-or-later
/** Who may do what, by the manual. It shares no code with the product. */

export const ROLES = ["viewer", "operator", "admin"] as const;
export type Role = typeof ROLES[number];

export const TEAMS = ["blue", "green"] as const;
export type Team = typeof TEAMS[number];

export interface Rights {
  role: Role;
  /** The team whose VMs it has. */
  team: Team | undefined;
  /** Set if it is no member, but has a scope of its own with that team's tag. */
  hasOwnScope?: boolean | undefined;
  isPrivate?: boolean | undefined;
}

/** A token or an account. A later one of the same name is another holder. */
export interface Holder extends Rights {
  readonly kind: "token" | "user";
  readonly name: string;
  /** Who has made this token, unless that was root. */
  readonly maker?: Holder | undefined;
  isDeleted?: boolean;
  isDisabled?: boolean;
  /** An account's unused logins. */
  readonly logins: object[];
}

/** What a client presents. */
export interface Credential {
  readonly label: string;
  readonly holder: Holder;
  readonly headers: Readonly<Record<string, string>>;
  /** The hosts at which it counts. */
  readonly hosts: readonly number[];
  /** Set for a visit to the paired server: the login at home, and the role there. */
  readonly visit?: { readonly origin: Credential; readonly role: Role };
  /** Once set, it stays, even if its holder gets the right back. */
  hasEnded?: boolean;
}

export interface Vm {
  readonly name: string;
  readonly uuid: string;
  readonly host: number;
  team: Team | undefined;
}

export interface Stream {
  readonly credential: Credential;
  readonly host: number;
  /** Missing for an event stream. */
  readonly vm?: Vm;
  /** The private team to which an event stream is confined. */
  view?: Team | undefined;
  hasEnded?: boolean;
}

function isAtLeast(role: Role, other: Role): boolean {
  return ROLES.indexOf(role) >= ROLES.indexOf(other);
}

/** Undefined if it opens nothing. */
export function rightsOf({ holder, visit, hasEnded }: Credential): Rights | undefined {
  if (hasEnded || holder.isDeleted || holder.isDisabled) return undefined;
  if (visit === undefined) return holder;
  const atHome = rightsOf(visit.origin);
  return atHome && !atHome.team && isAtLeast(atHome.role, visit.role)
    ? { role: visit.role, team: undefined }
    : undefined;
}

/** It also holds for the VM's backups and detached disks. */
export function mayOperate(credential: Credential, vm: Vm): boolean {
  const rights = rightsOf(credential);
  return rights !== undefined && rights.role !== "viewer" && (rights.team ?? vm.team) === vm.team;
}

export function viewOf(credential: Credential): Team | undefined {
  const rights = rightsOf(credential);
  return rights?.isPrivate ? rights.team : undefined;
}

export function maySee(credential: Credential, vm: Vm): boolean {
  return rightsOf(credential) !== undefined && (viewOf(credential) ?? vm.team) === vm.team;
}

/** Whether a token was made by a holder, or by one of its tokens, also by one that is gone. */
export function stemsFrom({ maker }: Holder, origin: Holder): boolean {
  return maker !== undefined && (maker === origin || stemsFrom(maker, origin));
}

/** Ends the credentials and streams that a step has taken the right from. */
export function settle(credentials: readonly Credential[], streams: readonly Stream[]): void {
  for (const credential of credentials) credential.hasEnded = rightsOf(credential) === undefined;
  for (const stream of streams) {
    const { credential, vm } = stream;
    const view = viewOf(credential);
    const mayGoOn = vm
      ? mayOperate(credential, vm)
      : !credential.hasEnded && (view ?? stream.view) === stream.view;
    stream.hasEnded ||= !mayGoOn;
    stream.view = view;
  }
}
