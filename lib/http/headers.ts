// SPDX-License-Identifier: GPL-2.0-or-later
/** The names of the headers that virtxd adds to HTTP (protocol.md §1, "Forwarding"). */
export const HEADERS = {
  /** On a request of another host: that host does not forward it again. */
  loop: "x-virtx-loop",
  /**
   * On an answer with status 508: the UUID of the host that the request is for, as far as the answering host
   * knows. On the answer about an operation that has ended: the UUID of the host that has its VM since then.
   */
  host: "x-virtx-host",
  /**
   * On an answer: the id of the operation that was begun. On a request that is forwarded: the id that it is
   * to have.
   */
  operation: "x-virtx-operation",
  /** On an answer: the subjects and commands of its Warning header, as JSON. */
  warningFields: "x-virtx-warning-fields",
  /** On an answer: until when deleted storage can be restored, UTC milliseconds. */
  trashUntil: "x-virtx-trash-until",
  /** The entry of the trash that undoes a restore in place. */
  trashUndo: "x-virtx-trash-undo",
  /** On the answer to a change or its dry run: what VMs gain or lose, as JSON. See effects.ts. */
  effects: "x-virtx-effects",
  /** On salvaged data of a backup: the ranges that are lost, as JSON. */
  damaged: "x-virtx-damaged",
  /** On a request of another host: see lib/peers/arrival.ts. */
  arriveBy: "x-virtx-arrive-by",
  /** On the answer to a request with the header above. */
  moment: "x-virtx-moment",
  /** On the same answers: the time in UTC milliseconds. Date is too coarse, and servers cache it. */
  time: "x-virtx-time",
  /** On an answer to a read: for how many seconds libvirt has been away. */
  stale: "x-virtx-stale",
  /** On an answer to a read: for how many seconds Serf has been away. */
  clusterStale: "x-virtx-cluster-stale",
  /** On an answer to a read: why VMs may be missing. */
  incomplete: "x-virtx-incomplete",
  /** On an answer: the host lets everybody in (--insecure). */
  insecure: "x-virtx-insecure",
  /** On a request and its answer: its name in the logs of all hosts that handle it. */
  requestId: "x-request-id",
  /** On a request of another host: it accepts the IDs and labels of devices in a definition. */
  identities: "x-virtx-identities",
  /** On a forwarded request: the role and the name of its user. See lib/wire/principal.ts. */
  principal: "x-virtx-principal",
  /** On a forwarded request: where the rights of that user come from. */
  login: "x-virtx-login",
  /** On a forwarded request: its user's token has a limit of vCPUs or memory. */
  quota: "x-virtx-quota",
  /** On a forwarded request for a backup: the MiB that are left of its user's disk quota. */
  backupQuota: "x-virtx-backup-quota",
  /** On a forwarded request for a new VM: the UUID under which its user's quota counts it. */
  newVm: "x-virtx-new-vm",
  /** On a forwarded request: its user may only use the bridges that were granted. */
  grant: "x-virtx-grant",
  /** On a forwarded request: the addresses of its client, and of the hosts and proxies in between. */
  forwardedFor: "x-forwarded-for",
} as const;

/** In the header Prefer: wait for background work on the VM, such as a backup. */
export const WAIT_IF_BUSY = "wait-if-busy";

/** In the header Prefer: make the change although the VM loses data or a protection by it. */
export const ACCEPT_LOSSES = "accept-losses";
