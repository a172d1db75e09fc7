// SPDX-License-Identifier: GPL-2.0-or-later
import type { Access, Tag } from "./operation.ts";

/** The changes with the tag Tokens that let nobody in, beside deletions. */
const HARMLESS: ReadonlySet<string> = new Set(["TeamSet", "TeamHandOverPlan", "UserDisable"]);

/** The operations that let another machine in. */
const TRUSTING: ReadonlySet<string> = new Set([
  "HostInvite",
  "HostSecure",
  "RemoteInvite",
  "RemoteAdd",
  "VaultInvite",
  "VaultAdd",
]);

export interface Route {
  readonly id: string;
  readonly access: Access;
  readonly method: string;
  readonly tag: Tag;
}

/** Whether a request creates or widens a credential or trust. */
export function grantsAccess({ id, access, method, tag }: Route, body: unknown): boolean {
  if (id === "RemoteUpdate") {
    const { share = "none", acceptsmemory } = Object(body);
    return share !== "none" || acceptsmemory === true;
  }
  const changesLogins = tag === "Tokens" && access === "admin" && (method === "post" || method === "put");
  return changesLogins ? !HARMLESS.has(id) : TRUSTING.has(id);
}
