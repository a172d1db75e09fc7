// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditEntry, AuditList } from "../model/api.gen.ts";
import { type Filled, filled } from "./read.ts";

const UNRECORDED = { who: "", from: "", operation: "", target: "", tracked: "", note: "" };

/** An entry of the audit log, with the UUID of its host. */
export type AuditItem = Filled<AuditEntry, typeof UNRECORDED> & { readonly host: string };

export function auditItems({ host, items }: AuditList): readonly AuditItem[] {
  return items.map((entry) => ({ host, ...filled(entry, UNRECORDED) }));
}
