// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import { type FieldIssue, fieldIssue } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { check } from "../../wire/check.ts";

/** The result for a URL without a query. */
const NO_QUERY: Readonly<Record<string, never>> = Object.freeze({});

const NO_DRY_RUN = "is not possible with this operation, so nothing was done";

/**
 * Reads the query of a URL. Without a schema no parameter is allowed. Unknown and repeated parameters are
 * issues, since a misspelt filter must not silently select everything.
 * @returns the parameters; not to be used if issues were added
 */
export function readQuery<Query extends z.ZodObject>(
  url: string,
  schema: Query | undefined,
  issues: FieldIssue[],
): z.output<Query> {
  const mark = url.indexOf("?");
  if (mark < 0) return schema === undefined ? NO_QUERY as z.output<Query> : check(schema, NO_QUERY, issues);
  // A request that is forwarded would lose what follows, such as dry_run (RFC 9112 §3.2).
  if (url.includes("#")) issues.push(fieldIssue("", msg`must not have a "#" in its URL`));
  const given = new Map<string, string>();
  for (const [name, value] of new URLSearchParams(url.slice(mark + 1))) {
    const field = name.slice(0, 64);
    if (schema === undefined || !Object.hasOwn(schema.shape, name)) {
      issues.push(fieldIssue(field, name === "dry_run" ? safe(NO_DRY_RUN) : msg`is not known`));
    } else if (given.has(name)) issues.push(fieldIssue(field, msg`is given more than once`));
    else given.set(name, value);
  }
  return schema === undefined
    ? NO_QUERY as z.output<Query>
    : check(schema, Object.fromEntries(given), issues);
}
