// SPDX-License-Identifier: GPL-2.0-or-later
/** What logins change about an account: the codes that are used up, wrong codes, and sessions. */
import * as z from "zod";
import { BY_NAME, type ObjectKind } from "../../../registry/cluster_objects.ts";
import type { Passcode } from "./passcodes.ts";
import { backoffLeftMs } from "./throttle.ts";

const SESSIONS_LISTED = 200;
/** After so many wrong codes in a row, the app's codes no longer work (NIST SP 800-63B, 5.2.2). */
const WRONG_CODES_MAX = 100;

const Session = z.object({
  id: z.string(),
  epoch: z.string(),
  began: z.number(),
  expires: z.number(),
  /** The UUID of the host, and the client's address and User-Agent. */
  host: z.string(),
  address: z.string(),
  client: z.string(),
  /** The wrong codes in a row that came before it. */
  wrongCodes: z.number().optional(),
});
export type Session = z.output<typeof Session>;

export const LoginRecord = z.object({
  /** The ID of the account. */
  name: z.string(),
  /** The latest TOTP step that was used. */
  step: z.number(),
  /** See recoveryId. */
  recovery: z.array(z.string()),
  /** Wrong codes in a row that came with the right password, and when and from where the last one came. */
  failures: z.object({
    count: z.number(),
    at: z.number(),
    address: z.string().optional(),
    /** Set if they came with an invitation instead: when that expires. */
    invitation: z.number().optional(),
  }),
  /** The oldest first. The last one stays after it has expired, as the latest login. */
  sessions: z.array(Session),
});
export type LoginRecord = z.output<typeof LoginRecord>;

export const LOGINS: ObjectKind<LoginRecord | undefined> = {
  name: "logins",
  called: "the record of logins",
  schema: LoginRecord,
  absent: undefined,
  naming: BY_NAME,
};

/** Combines what was recorded at different places. Whatever one of them has used up stays so. */
export function mergedRecord(id: string, ...records: readonly (LoginRecord | undefined)[]): LoginRecord {
  const known = records.filter((record) => record !== undefined);
  const sessions = new Map(known.flatMap(({ sessions }) => sessions.map((one) => [one.id, one] as const)));
  const sorted = [...sessions.values()].sort((a, b) => a.began - b.began);
  const latest = sorted.at(-1)?.began ?? 0;
  // A login resets the count. Between two logins, the highest count is the newest, whatever the clocks say.
  const counts = known.filter(({ sessions }) => (sessions.at(-1)?.began ?? 0) === latest)
    .map(({ failures }) => failures).sort((a, b) => a.count - b.count);
  return {
    name: id,
    step: Math.max(0, ...known.map(({ step }) => step)),
    recovery: [...new Set(known.flatMap(({ recovery }) => recovery))],
    failures: counts.at(-1) ?? { count: 0, at: 0 },
    sessions: sorted.filter(({ expires }) => expires > latest).slice(-SESSIONS_LISTED),
  };
}

export function isLocked({ failures }: LoginRecord): boolean {
  return failures.count >= WRONG_CODES_MAX;
}

function hasSession({ sessions }: LoginRecord, { id }: Session): boolean {
  return sessions.some((session) => session.id === id);
}

/**
 * The record after an attempt with the right password. It has the session if the attempt succeeds.
 * @param passcode undefined if it was wrong
 */
export function afterAttempt(
  record: LoginRecord,
  passcode: Passcode | undefined,
  session: Session,
): LoginRecord {
  // The same attempt is applied again if its write took too long.
  if (hasSession(record, session)) return record;
  const now = session.began;
  // A recovery code gets in even while somebody who has the password keeps guessing.
  if (passcode && "recovery" in passcode && !record.recovery.includes(passcode.recovery)) {
    return withSession({ ...record, recovery: [...record.recovery, passcode.recovery] }, session);
  }
  if (backoffLeftMs(record.failures, now) > 0) return record;
  if (passcode && "step" in passcode && passcode.step > record.step && !isLocked(record)) {
    return withSession({ ...record, step: passcode.step }, session);
  }
  const count = record.failures.count + 1;
  return { ...record, failures: { ...record.failures, count, at: now, address: session.address } };
}

export function withSession(record: LoginRecord, session: Session): LoginRecord {
  const wrongCodes = record.failures.count;
  const sessions = [...record.sessions, { ...session, ...wrongCodes > 0 && { wrongCodes } }];
  return mergedRecord(record.name, { ...record, failures: { count: 0, at: session.began }, sessions });
}
