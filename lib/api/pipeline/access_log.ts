// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import type { LogFields, Logger } from "../../diagnostics/log.ts";
import { HttpError } from "../../http/problem.ts";
import { nameOf } from "../../model/access/principal.ts";
import type { Exchange } from "./exchange.ts";

/**
 * Logs a request that was answered: a read that succeeded at level debug, everything else at info or above.
 */
export function logRequest(log: Logger, exchange: Exchange, status: number, ms: number): void {
  const { request, connection, principal, failure, id, operation, tracked, forwardedTo, readsOnly } =
    exchange;
  const fields: LogFields = {
    request: id,
    client: connection.client(),
    by: principal && nameOf(principal),
    op: operation,
    operation: tracked,
    forwardedTo,
    method: request.method.slice(0, 16),
    path: new URL(request.url).pathname.slice(0, 200),
    status,
    ms,
  };
  if (failure === undefined) {
    if (readsOnly) log.debug("request", fields);
    else log.info("request", fields);
  } else if (!(failure instanceof HttpError) && isDefect(failure)) {
    log.defect("request failed with an internal error", failure, fields);
  } else if (status >= 500) {
    log.warn("request failed", { ...fields, error: failure.message });
  } else {
    log.info("request refused", { ...fields, error: failure.message });
  }
}
