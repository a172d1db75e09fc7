// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A browser grants access only right after a login, so that a stolen or unattended session lets nobody in.
 * The rule `reauthentication` asks more: a login to an account, also of programs, and before a session shuts
 * its owner out.
 */
import type { AccessControl } from "../../access/access_control.ts";
import { type Login, SESSION_MS } from "../../model/access/principal.ts";
import { VirtxError } from "../../model/error.ts";
import { type Message, msg } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import { grantsAccess, type Route } from "./granting.ts";
import type { Sessions } from "./sessions.ts";

const RECENT_MINUTES = 5;

interface Input {
  readonly request: Request;
  readonly name: string;
  readonly body: unknown;
}

export class Reauthentication {
  readonly #access: Pick<AccessControl, "list">;
  readonly #sessions: Pick<Sessions, "beganAt">;
  readonly #clock: Clock;

  constructor(access: Pick<AccessControl, "list">, sessions: Pick<Sessions, "beganAt">, clock: Clock) {
    this.#access = access;
    this.#sessions = sessions;
    this.#clock = clock;
  }

  /** @throws VirtxError login_too_old if it helps to sign the browser in again, or else denied */
  require(route: Route, { request, name, body }: Input, login: Login): void {
    const needsAccount = this.#access.list.current.loginRules?.reauthentication;
    const endsOthers = route.id === "AccountSessionEnd" && name !== login.session;
    if (!(needsAccount && endsOthers) && !grantsAccess(route, body)) return;
    const { session, expires = 0 } = login;
    if (needsAccount && session === undefined) throw refusal(msg`use an account, or be root on a host`);
    const browserBegan = this.#sessions.beganAt(request);
    const loggedIn = needsAccount ? expires - SESSION_MS : browserBegan;
    if (loggedIn === undefined || this.#clock() < loggedIn + RECENT_MINUTES * 60_000) return;
    if (browserBegan === undefined) throw refusal(msg`sign out, and log in again`);
    throw new VirtxError(
      "login_too_old",
      msg`This needs a login within the last ${RECENT_MINUTES} minutes; sign in again`,
    );
  }
}

function refusal(remedy: Message): VirtxError {
  return new VirtxError(
    "denied",
    msg`This needs a login with a password and a code within the last ${RECENT_MINUTES} minutes; ${remedy}`,
  );
}
