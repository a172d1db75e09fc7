// SPDX-License-Identifier: GPL-2.0-or-later
/** A visit ends with its login at home. So a visitor must not leave a way in that would outlast it. */
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { grantsAccess, type Route } from "./granting.ts";

/** @throws VirtxError denied if a request creates or widens a credential or trust */
export function requireAllowedToVisitors(route: Route, body: unknown): void {
  if (!grantsAccess(route, body)) return;
  throw new VirtxError(
    "denied",
    msg`This is not allowed: a visitor cannot grant access that would outlast the visit; sign in with an
      account of this server, or run the command as root on it`,
  );
}
