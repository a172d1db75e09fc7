// SPDX-License-Identifier: GPL-2.0-or-later
import { type Exchange, hostHeader } from "../../../api/pipeline/exchange.ts";
import { HEADERS } from "../../../http/headers.ts";
import type { LoginPolicy } from "../../../model/api.gen.ts";
import type { Accounts } from "../server/accounts.ts";
import type { Caller } from "../server/factors.ts";

const USER_AGENT_MAX = 160;

/** What the routes of accounts call. */
export interface AccountService {
  /** @throws VirtxError unimplemented if the cluster is not secured */
  readonly accounts: () => Promise<Accounts>;
  readonly policy: () => LoginPolicy;
}

/** The failures of every change of the access list. */
export const CHANGE_FAILURES = ["conflict", "unimplemented", "storage", "unavailable", "timeout"] as const;
export const EXAMPLE_FACTORS = { password: "correct horse battery", passcode: "123456" } as const;
export const EXAMPLE_SEED = "JBSWY3DPEHPK3PXPJBSWY3DPEHPK3PXP";

export function callerOf(exchange: Exchange): Caller {
  const { connection, request } = exchange;
  return {
    address: hostHeader(exchange, HEADERS.forwardedFor) ?? connection.client() ?? "the local socket",
    client: request.headers.get("user-agent")?.slice(0, USER_AGENT_MAX) ?? "",
    signal: request.signal,
    audit: (note) => void (exchange.note = note),
  };
}
