// SPDX-License-Identifier: GPL-2.0-or-later
/** A visit ends with its login at home. So a visitor must not leave a way in that would outlast it. */
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Access, Tag } from "./operation.ts";

/** The changes with the tag Tokens that let nobody in, beside deletions. All others are refused. */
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

interface Route {
  readonly id: string;
  readonly access: Access;
  readonly method: string;
  readonly tag: Tag;
}

/** @throws VirtxError denied if a request creates or widens a credential or trust */
export function requireAllowedToVisitors(route: Route, body: unknown): void {
  if (!grantsAccess(route, body)) return;
  throw new VirtxError(
    "denied",
    msg`This is not allowed: a visitor cannot grant access that would outlast the visit; sign in with an
      account of this server, or run the command as root on it`,
  );
}

function grantsAccess({ id, access, method, tag }: Route, body: unknown): boolean {
  if (id === "RemoteUpdate") {
    const { share = "none", acceptsmemory } = Object(body);
    return share !== "none" || acceptsmemory === true;
  }
  const changesLogins = tag === "Tokens" && access === "admin" && (method === "post" || method === "put");
  return changesLogins ? !HARMLESS.has(id) : TRUSTING.has(id);
}
