// SPDX-License-Identifier: GPL-2.0-or-later
/** With this rule, a stolen token or session can neither let anybody in, nor shut its owner out. */
import type { AccessControl } from "../../access/access_control.ts";
import { type Login, SESSION_MS } from "../../model/access/principal.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import { grantsAccess, type Route } from "./granting.ts";

const RECENT_MS = 5 * 60_000;

export class Reauthentication {
  readonly #access: Pick<AccessControl, "list">;
  readonly #clock: Clock;

  constructor(access: Pick<AccessControl, "list">, clock: Clock) {
    this.#access = access;
    this.#clock = clock;
  }

  /** @throws VirtxError denied if the request needs a recent login to an account, and this is none */
  require(route: Route, input: { readonly name: string; readonly body: unknown }, login: Login): void {
    if (!this.#access.list.current.loginRules?.reauthentication) return;
    const endsOthers = route.id === "AccountSessionEnd" && input.name !== login.session;
    if (!endsOthers && !grantsAccess(route, input.body)) return;
    const { session, expires = 0 } = login;
    if (session !== undefined && this.#clock() < expires - SESSION_MS + RECENT_MS) return;
    const remedy = session === undefined
      ? msg`use an account, or be root on a host`
      : msg`sign out, and log in again`;
    throw new VirtxError(
      "denied",
      msg`This needs a login with a password and a code within the last ${
        RECENT_MS / 60_000
      } minutes; ${remedy}`,
    );
  }
}
