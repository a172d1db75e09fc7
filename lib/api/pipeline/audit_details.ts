// SPDX-License-Identifier: GPL-2.0-or-later
/** What an entry of the audit log records of its object, so that no reader has to look it up later. */
import * as z from "zod";
import type { AuditEvent } from "../../access/audit_trail.ts";
import { auditedObject, auditedParameters } from "../../access/audit_values.ts";
import { isSameData } from "../../std/json.ts";
import { watchingEdits } from "../../vm/changes/definition_edits.ts";
import { actionOf } from "./action.ts";
import type { Exchange } from "./exchange.ts";

/** The operations that make, change or remove a definition. Others are spared the reads of the disks. */
const DEFINING: ReadonlySet<string> = new Set(
  `VmCreate VmLaunch VmImport VmImportOva VmRegister VmUpdate VmModernize VmAdoptNics VmDelete VmRestore
  VmSecureBootEnroll VmTag
  BackupRestore TrashRestore TrashUndo SnapshotRevert VmSwitchover ReplicaTakeover ReplicaPromote
  ReplicaFailback`.split(/\s+/),
);

export type AuditDetails = Pick<AuditEvent, "name" | "vm" | "action" | "parameters" | "before" | "after">;

/** The valid input of a user's request. */
export interface AuditedRequest {
  readonly query: object;
  readonly body: unknown;
}

/** Runs a handler, and keeps in {@link Exchange.edit} what its steps together do to a VM's definition. */
export function recordingEdits<T>(exchange: Exchange, handle: () => T): T {
  if (!DEFINING.has(exchange.operation ?? "")) return handle();
  return watchingEdits((vm, before, after) => {
    const { edit } = exchange;
    if (edit?.vm === vm) exchange.edit = { ...edit, after };
    // A live clone also takes and drops a snapshot of its source, but it is about the new VM.
    else if (edit === undefined || before === undefined) exchange.edit = { vm, before, after };
  }, handle);
}

const Named = z.object({ name: z.string() });
const WithVmdef = z.object({ vmdef: Named });

export function requestDetails(operation: string | undefined, { query, body }: AuditedRequest): AuditDetails {
  return {
    name: WithVmdef.safeParse(body).data?.vmdef.name,
    action: actionOf(operation, body),
    parameters: auditedParameters(query, body),
  };
}

/** Adds the old and new values. A definition was read back, but an object is only written on success. */
export function withEdit(event: AuditEvent, { edit }: Exchange, hasSucceeded: boolean): AuditEvent {
  if (edit === undefined || edit.vm === undefined && !hasSucceeded) return event;
  if (isSameData(edit.before, edit.after)) return event;
  const name = Named.safeParse(edit.before ?? edit.after).data?.name;
  return {
    ...event,
    name: edit.vm === undefined ? event.name ?? name : name,
    vm: edit.vm ?? event.vm,
    before: auditedObject(edit.before),
    after: auditedObject(edit.after),
  };
}
