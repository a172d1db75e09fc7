// SPDX-License-Identifier: GPL-2.0-or-later
import { MigrationType } from "../../model/enums.ts";
import type { MigrationRecord } from "../../registry/migration_record.ts";
import type { DomainStatus } from "../../wire/migrations.ts";

/** The next step for a migration that has ended or was interrupted. */
export type Settlement =
  /** The VM is on the target only. */
  | { readonly kind: "moved" }
  /** The VM is on the target. Remove what is left of it here, and look again. */
  | { readonly kind: "release" }
  /** The VM is on the target only, and paused. Resume it there, and look again. */
  | { readonly kind: "start" }
  /**
   * The VM stayed here.
   * - `resume`: libvirt left it paused.
   * - `leftover`: what the target has of it, to be removed there. "unknown": the target does not answer, or
   *   libvirt there has to clean up first.
   */
  | { readonly kind: "stayed"; readonly resume: boolean; readonly leftover: "none" | "some" | "unknown" }
  /** Post-copy was interrupted: resume it. */
  | { readonly kind: "rejoin" }
  /** Neither host has the VM. */
  | { readonly kind: "gone" }
  /** The VM runs on both hosts. This must never happen, and no automatic action could repair it. */
  | { readonly kind: "split-brain" }
  /** It cannot be decided yet. `silent`: because the target does not answer. */
  | { readonly kind: "wait"; readonly reason: string; readonly silent?: true };

/** What this host knows about the migration apart from its record. */
export interface SettlementFacts {
  /** libvirt has reported success. */
  readonly completed?: boolean;
  /**
   * The VM has been running on here since, or an administrator has decided that it should: the target's copy
   * is outdated.
   */
  readonly stays?: boolean;
}

/**
 * Decides by the status of the VM in both libvirts, whatever happened before: lost answers, or crashes of a
 * host, a libvirtd or a virtxd. {@link Migrations} explains why no guest can run twice.
 *
 * @param there undefined if the target does not answer
 */
export function settlementOf(
  record: MigrationRecord,
  here: DomainStatus,
  there: DomainStatus | undefined,
  { completed = false, stays = false }: SettlementFacts = {},
): Settlement {
  if (here.migrating) return wait("libvirt is still migrating it");
  if (stays && here.presence !== "absent") {
    const resume = here.presence === "outgoing" && record.running;
    if (there === undefined) return { kind: "stayed", resume, leftover: "unknown" };
    if (here.presence !== "outgoing" && here.presence !== "halved") {
      const settlement = runs(there);
      const runsThere = settlement.kind === "split-brain" && here.presence !== "running";
      return runsThere ? wait(`it runs at the target, and is ${here.presence} here`) : settlement;
    }
  }
  // The guest may have gone on here, and only the files here have what it has written then.
  const isIdleCopy = there?.provisional && (there.presence === "paused" || there.presence === "off");
  if (isIdleCopy && (here.presence === "off" || here.presence === "paused")) {
    return { kind: "stayed", resume: false, leftover: "some" };
  }
  switch (here.presence) {
    case "absent":
      return departed(record, there, completed);
    case "off":
      return ended(there);
    case "running":
      return runs(there);
    case "paused":
    case "incoming":
    case "outgoing":
      return stands(record, here, there);
    case "halved":
      return halved(there);
  }
}

/** The VM is gone from here. */
function departed(
  { held, running }: MigrationRecord,
  there: DomainStatus | undefined,
  completed: boolean,
): Settlement {
  if (completed && !(held && running)) return { kind: "moved" };
  switch (there?.presence) {
    case undefined:
      return silent("the target does not answer");
    case "absent":
      return { kind: "gone" };
    case "incoming":
      return wait("the guest is still arriving");
    case "paused":
      return held && running ? { kind: "start" } : { kind: "moved" };
    default:
      return { kind: "moved" };
  }
}

/**
 * The VM is defined here, without a guest. If the target has a definition too, libvirt there has taken the VM
 * over, since it keeps the definition only then. The one here should have been removed.
 */
function ended(there: DomainStatus | undefined): Settlement {
  switch (there?.presence) {
    case undefined:
      return silent("the target does not answer");
    case "absent":
      return { kind: "stayed", resume: false, leftover: "none" };
    case "incoming": // in vain, see runs()
      return { kind: "stayed", resume: false, leftover: "some" };
    default:
      return { kind: "release" };
  }
}

/**
 * The guest runs here, so a copy on the target is outdated. A guest there that is waiting for its memory
 * waits in vain. libvirt usually ends it, but not if it was killed before it had recorded the migration.
 */
function runs(there: DomainStatus | undefined): Settlement {
  switch (there?.presence) {
    case undefined:
      return { kind: "stayed", resume: false, leftover: "unknown" };
    case "absent":
      return { kind: "stayed", resume: false, leftover: "none" };
    case "running":
    case "halved":
      return { kind: "split-brain" };
    default:
      return { kind: "stayed", resume: false, leftover: "some" };
  }
}

/**
 * The guest is here, but paused. If the target has a definition, it has had the guest as well, which may have
 * run and written to its disks. Then the copy here is outdated and must not be resumed, even if the guest
 * there has been stopped since.
 */
function stands(record: MigrationRecord, here: DomainStatus, there: DomainStatus | undefined): Settlement {
  switch (there?.presence) {
    case undefined:
      return silent("the guest stays paused until the target reports whether it has it");
    case "incoming":
      if (here.presence === "paused") return { kind: "stayed", resume: false, leftover: "some" };
      return wait("libvirt there has not ended it yet");
    case "halved":
      return wait("libvirt there has not ended it yet");
    case "absent": {
      // A transient guest may have run there and ended without a trace. One that is held has not.
      const isCurrent = here.persistent || record.held;
      return {
        kind: "stayed",
        resume: here.presence === "outgoing" && record.running && isCurrent,
        leftover: "none",
      };
    }
    default:
      return { kind: "release" };
  }
}

/** Part of the guest's memory is here, the rest on the target. */
function halved(there: DomainStatus | undefined): Settlement {
  switch (there?.presence) {
    case undefined:
      return silent("the target, which has part of the guest's memory, does not answer");
    case "halved":
    case "incoming":
      return { kind: "rejoin" };
    case "running":
    case "paused":
      return { kind: "release" };
    default: // lost with the part on the target
      return { kind: "stayed", resume: false, leftover: "none" };
  }
}

/** Whether the migration moves a running guest, rather than a definition. */
export function isLive(record: MigrationRecord): boolean {
  return record.options.migration_type === MigrationType.live;
}

function wait(reason: string): Settlement {
  return { kind: "wait", reason };
}

function silent(reason: string): Settlement {
  return { kind: "wait", reason, silent: true };
}
