// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The home side of a visit. A remote gets a reference to the visitor's login, and keeps asking whether that
 * still holds. The reference has all that is needed to answer, so this cluster stores nothing.
 */
import * as z from "zod";
import { sessionKeyOf } from "../../../../api/pipeline/sessions.ts";
import type { RouteContext } from "../../../../api/route_context.ts";
import type { Role, User } from "../../../../model/access/principal.ts";
import { orFailure, VirtxError } from "../../../../model/error.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { LoginSchema } from "../../../../wire/principal.ts";
import type { HomeVerdict } from "../../model/sharing.ts";
import { LoginsAnswer } from "../../schema/sharing.ts";
import type { Site } from "../common/site.ts";

export const SESSIONS_PATH = "/replication/browser-sessions";
const HOST_TIMEOUT_MS = 5_000;

const Reference = z.object({
  /** Missing for root. */
  login: LoginSchema.optional(),
  /** The browser's session, which only its host knows. */
  browser: z.object({ host: z.string(), key: z.string() }).optional(),
});
type Reference = z.output<typeof Reference>;

type Home = Pick<Site, "access" | "credentials">;
type Api = Pick<RouteContext, "hostUuid" | "forwarder" | "sessions">;

/** Names the login of a request by its IDs. */
export function referenceTo({ login }: User, request: Request, hostUuid: string): string {
  const key = login && sessionKeyOf(request);
  const reference: Reference = { login, browser: key === undefined ? undefined : { host: hostUuid, key } };
  return JSON.stringify(reference);
}

/** Judges each login by this host's access list, and asks the hosts of their browsers' sessions. */
export async function judgeLogins(
  api: Api,
  site: Home,
  logins: readonly string[],
): Promise<readonly HomeVerdict[]> {
  const verdicts = logins.map((login) => judgeLoginHere(api, site, login));
  const open = logins.filter((_, index) => verdicts[index] === "unknown");
  const byHost = Map.groupBy(open, (login) => parseReference(login)?.browser?.host ?? "");
  const answers = new Map<string, HomeVerdict | undefined>();
  await Promise.all(Array.from(byHost, async ([host, theirs]) => {
    const signal = AbortSignal.timeout(HOST_TIMEOUT_MS);
    const body = JSON.stringify({ logins: theirs });
    const answer = await orFailure(api.forwarder.read(host, SESSIONS_PATH, HOST_TIMEOUT_MS, signal, body));
    const answered = answer instanceof VirtxError ? undefined : LoginsAnswer.safeParse(answer).data?.verdicts;
    theirs.forEach((login, index) => answers.set(login, answered?.[index]));
  }));
  return logins.map((login, index) => answers.get(login) ?? verdicts[index] ?? "unknown");
}

/** `unknown` if the login holds by the list, but its browser's session is at another host. */
export function judgeLoginHere(
  { hostUuid, sessions }: Api,
  { access, credentials }: Home,
  text: string,
): HomeVerdict {
  const reference = parseReference(text);
  if (reference === undefined || access === undefined) return "ended";
  const { login, browser } = reference;
  if (browser && credentials?.isOut(browser.host)) return "ended";
  const user = access.currentUser({ kind: "user", name: "", role: "admin", login });
  if (user === undefined || browser === undefined) return verdictOn(user);
  if (browser.host !== hostUuid) return verdictOn(user) === "ended" ? "ended" : "unknown";
  const session = sessions.peek(browser.key);
  // A renewed ID token may name other groups.
  return session ? verdictOn(access.userOf(session.token ?? "") ?? user) : "ended";
}

/** A user with a scope may not visit. */
function verdictOn(user: User | undefined): Role | "ended" {
  return user === undefined || user.scope ? "ended" : user.role;
}

function parseReference(text: string): Reference | undefined {
  return Reference.safeParse(parseIfJson(text)).data;
}
