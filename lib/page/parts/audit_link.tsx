// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { cluster } from "../live/store.ts";

/** Leads administrators to the audit log, or to a VM's part of it. */
export function AuditLink(
  { vm, children }: { readonly vm?: string; readonly children: ComponentChildren },
): JSX.Element | null {
  if (!cluster.may("admin")) return null;
  return (
    <p>
      <a href={`/ui/access/audit${vm ? `?object=${vm}` : ""}`}>{children}</a>
    </p>
  );
}
