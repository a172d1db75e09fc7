// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The kinds of failure, as a closed set that every layer shares. The API maps each kind to one HTTP status
 * (protocol.md §1); nothing else decides statuses.
 */
export type ErrorKind =
  | "invalid" // the request breaks a rule: 400
  | "unauthenticated" // the caller has no valid credentials: 401
  | "denied" // the caller is not allowed to do this: 403
  | "not_found" // no such VM, host or operation: 404
  | "cancelled" // somebody cancelled it: 409
  | "duplicate" // the name is already taken: 409
  | "stale" // the data changed after the caller had read it: 412
  | "too_many_requests" // the caller has made too many changes, or has too many open: 429
  | "conflict" // wrong state for this, or in use by another operation: 422
  | "refused" // libvirt refused: 424
  | "internal" // a defect of virtxd: 500
  | "unimplemented" // this cluster does not support the request: 501
  | "unreachable" // another host could not be reached: 502
  | "unavailable" // libvirt, Serf or the host is away; worth retrying: 503
  | "timeout" // it took too long: 504
  | "storage" // storage could not be provisioned: 507
  | "loop"; // a proxied request came back: 508

interface CodeMeaning {
  readonly kind: ErrorKind;
  readonly meaning: string;
}

/**
 * The failures that callers may handle differently from others of their kind. Scripts rely on these codes, so
 * none is ever renamed or moved to another kind. New ones may be added: clients treat an unknown code as its
 * kind.
 */
export const SPECIFIC_CODES = {
  role_required: { kind: "denied", meaning: "The operation needs a higher role" },
  login_too_old: { kind: "denied", meaning: "In a browser, granting access needs a recent login" },
  limit_exceeded: { kind: "denied", meaning: "The VMs of the token would have more than it allows" },
  no_such_vm: { kind: "not_found", meaning: "No VM has this UUID or name" },
  no_such_host: { kind: "not_found", meaning: "No host has this UUID or name" },
  no_such_operation: { kind: "not_found", meaning: "No host knows this operation; they are kept for a day" },
  no_such_trash_entry: { kind: "not_found", meaning: "The trash has no such entry" },
  no_such_pool: { kind: "not_found", meaning: "No host that answers has this file pool" },
  no_such_image: { kind: "not_found", meaning: "No image has this name" },
  no_such_snapshot: { kind: "not_found", meaning: "The VM has no snapshot of this name" },
  no_such_backup: { kind: "not_found", meaning: "No pool of this host has this backup" },
  no_such_lease: { kind: "not_found", meaning: "No lease has this key" },
  no_such_token: { kind: "not_found", meaning: "No valid token has this id or name" },
  no_such_team: { kind: "not_found", meaning: "No team has this name" },
  no_such_user: { kind: "not_found", meaning: "No account has this name" },
  wrong_state: { kind: "conflict", meaning: "The VM's run state does not allow this" },
  vm_not_defined: { kind: "conflict", meaning: "The VM is registered, but libvirt does not have it" },
  vm_at_remote: {
    kind: "conflict",
    meaning: "A VM that has moved to a remote keeps this UUID, name or address",
  },
  vm_on_other_host: { kind: "conflict", meaning: "Another host has the VM" },
  unreadable_definition: { kind: "conflict", meaning: "The VM's definition cannot be read" },
  deletion_protected: { kind: "conflict", meaning: "The VM's deletion protection forbids this" },
  unaccepted_loss: {
    kind: "conflict",
    meaning: "A VM would lose data or a protection, which needs consent",
  },
  disk_in_use: { kind: "conflict", meaning: "A disk belongs to another VM" },
  pool_backups_only: { kind: "conflict", meaning: "The pool is only for backups, and takes no disks" },
  pool_locks_failed: {
    kind: "conflict",
    meaning: "A check has shown that the pool's file locks miss a host, so it takes no new disks",
  },
  lease_held: { kind: "conflict", meaning: "A host holds the lease of the VM or of a disk" },
  ha_unfit: { kind: "conflict", meaning: "The VM could not be restarted safely" },
  no_suitable_host: { kind: "conflict", meaning: "No host can take the VM" },
  host_refused: {
    kind: "conflict",
    meaning:
      "The host is in maintenance or cordoned, or the VM's placement rules forbid it; another host may do",
  },
  needs_restart: { kind: "conflict", meaning: "The running guest cannot get the change" },
  no_guest_agent: { kind: "conflict", meaning: "No agent answers in the guest" },
  not_migrating: { kind: "conflict", meaning: "The VM is not being migrated" },
  host_active: { kind: "conflict", meaning: "The host is active, so it cannot be removed" },
  host_alive: { kind: "conflict", meaning: "The host is still alive, so it cannot be confirmed dead" },
  host_has_vms: { kind: "conflict", meaning: "VMs are registered on the host, so it cannot be removed" },
  operation_ended: { kind: "conflict", meaning: "The operation has ended, so it cannot be cancelled" },
  operation_not_cancellable: { kind: "conflict", meaning: "Operations of this type cannot be cancelled" },
  stack_locked: { kind: "conflict", meaning: "Another virtx apply holds the lock of the stack" },
  token_exists: { kind: "conflict", meaning: "Another token or a user has that name" },
  idempotency_key_reused: { kind: "conflict", meaning: "The Idempotency-Key belongs to a different request" },
  already_exists: { kind: "stale", meaning: "The request has If-None-Match: *, and the object exists" },
  prototype_host: { kind: "unimplemented", meaning: "The host runs openSUSE/virtx, which cannot do this" },
  vm_busy: { kind: "unavailable", meaning: "Another operation on the VM is in progress" },
  host_unavailable: {
    kind: "unavailable",
    meaning: "The host is not active, or virtxd does not answer there",
  },
  libvirt_unavailable: { kind: "unavailable", meaning: "libvirt does not answer on the host" },
  storage_unavailable: { kind: "unavailable", meaning: "The shared storage does not answer" },
  leases_unavailable: { kind: "unavailable", meaning: "The host needs leases, and cannot take them now" },
  inventory_incomplete: {
    kind: "unavailable",
    meaning: "The host does not know all VMs yet, so this one may exist; try again",
  },
  audit_unavailable: {
    kind: "unavailable",
    meaning: "The host cannot write its audit log, without which it changes nothing",
  },
  overloaded: { kind: "unavailable", meaning: "The host has too much to do; try again" },
  starting: { kind: "unavailable", meaning: "virtxd is still starting; try again" },
  shutting_down: { kind: "unavailable", meaning: "virtxd is shutting down" },
  interrupted: { kind: "unavailable", meaning: "virtxd ended before the operation did" },
  no_space: { kind: "storage", meaning: "The storage has too little free space" },
} as const satisfies Readonly<Record<string, CodeMeaning>>;

/** Failures of the command line itself. No server answers with them. */
export const CLIENT_CODES = {
  no_server: { kind: "unavailable", meaning: "No server can be reached" },
  login_needed: { kind: "unavailable", meaning: "No server can be reached, but one may need virtx login" },
  server_denied: { kind: "denied", meaning: "The user may not open the server's socket" },
  ambiguous_name: { kind: "conflict", meaning: "The name matches several objects" },
  bad_configuration: { kind: "invalid", meaning: "The client's configuration cannot be used" },
  output_failed: { kind: "refused", meaning: "The client cannot write its output" },
} as const satisfies Readonly<Record<string, CodeMeaning>>;

/** Why something failed, for programs. A failure without a code of its own has its kind as the code. */
export type ErrorCode = ErrorKind | keyof typeof SPECIFIC_CODES | keyof typeof CLIENT_CODES;

export function kindOfCode(code: ErrorCode): ErrorKind {
  if (isSpecificCode(code)) return SPECIFIC_CODES[code].kind;
  return isClientCode(code) ? CLIENT_CODES[code].kind : code;
}

/** Whether a server may answer with this code. Kinds do not count. */
export function isSpecificCode(code: string): code is keyof typeof SPECIFIC_CODES {
  return Object.hasOwn(SPECIFIC_CODES, code);
}

function isClientCode(code: string): code is keyof typeof CLIENT_CODES {
  return Object.hasOwn(CLIENT_CODES, code);
}
