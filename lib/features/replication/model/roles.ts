// SPDX-License-Identifier: GPL-2.0-or-later
/** Which of two clusters may run a replicated VM; see internals/replication.md. */

/**
 * - `source`: this cluster has the VM, and may start it after asking.
 * - `yielded`: it has promised not to start the VM, and waits to learn whether the remote has taken it.
 * - `superseded`: the remote has taken the VM. The one here is outdated.
 * - `replica`: this cluster receives the VM.
 * - `promoting`: it is turning its replica into a VM.
 */
export const ROLES = ["source", "yielded", "superseded", "replica", "promoting"] as const;
export type Role = typeof ROLES[number];

/** What a cluster tells its remote about a VM. */
export interface Standing {
  readonly role: Role | "none";
  readonly generation: number;
  /** Whether it has a VM with that UUID, and whether that runs. */
  readonly hasVm: boolean;
  readonly isRunning: boolean;
  /** The point in time from which a switchover has made its VM. */
  readonly origin?: string | undefined;
}

/** Whether the cluster with this role keeps a replica rather than a VM. */
export function receives(role: Role): boolean {
  return role === "replica" || role === "promoting";
}

/** Why a source of this generation must not start its VM, given what the remote says. Undefined if it may. */
export function objectionToStart(
  generation: number,
  remote: Standing,
): "superseded" | "promoting" | "rival" | undefined {
  if (remote.generation > generation) return "superseded";
  if (remote.role === "promoting") return "promoting";
  const mayStartToo = remote.role === "none" || remote.role === "source" && remote.generation === generation;
  return remote.isRunning || remote.hasVm && mayStartToo ? "rival" : undefined;
}

/**
 * What a cluster that has yielded does, once the remote has ended all that it had begun.
 * @param point the last one that it has sent, if it has yielded for a switchover
 */
export function afterYielding(
  generation: number,
  point: string | undefined,
  remote: Standing,
): "wait" | "resume" | "retire" | "superseded" {
  if (remote.generation > generation) {
    return point !== undefined && remote.origin === point ? "retire" : "superseded";
  }
  if (remote.role === "promoting") return "wait";
  return remote.hasVm ? "superseded" : "resume";
}
