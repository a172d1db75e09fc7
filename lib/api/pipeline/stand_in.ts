// SPDX-License-Identifier: GPL-2.0-or-later
/** Which requests a host answers while its start waits for libvirt. It then knows no VM and no other host. */
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";

const RETRY_AFTER_S = 5;

/** What it takes to log in, and to learn what is missing. */
const SERVED: ReadonlySet<string> = new Set([
  "Docs",
  "Health",
  "HostLogGet",
  "LogLevelGet",
  "LogLevelSet",
  "Login",
  "LoginPolicyGet",
  "OidcClient",
  "OidcDevice",
  "OpenApi",
  "ProblemList",
  "Ready",
  "Root",
  "SessionAuthorize",
  "SessionBegin",
  "SessionCallback",
  "SessionEnd",
  "SessionLink",
  "SessionRedeem",
  "Whoami",
]);

/** The web UI needs these, and says that they are incomplete. A program might take them for the truth. */
const SERVED_TO_PAGE: ReadonlySet<string> = new Set(["Events", "HostList", "OperationList", "VmList"]);

/**
 * @param operation its ID
 * @param reason names this host and what it waits for
 * @throws VirtxError starting, unless the operation is served
 */
export function requireServedByStandIn(operation: string, request: Request, reason: string): void {
  const isPage = request.headers.get("sec-fetch-site") === "same-origin";
  if (SERVED.has(operation) || isPage && SERVED_TO_PAGE.has(operation)) return;
  throw new VirtxError("starting", msg`${safe(reason)}; [any virtx problem list] shows why`, {
    retryAfterS: RETRY_AFTER_S,
  });
}
