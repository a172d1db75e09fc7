// SPDX-License-Identifier: GPL-2.0-or-later
import { headerText } from "./respond.ts";

/** Adds a Warning header (RFC 7234 §5.5: code, agent, quoted text), if there is anything to warn of. */
export function addWarning(response: Response, text: string | undefined): Response {
  if (text === undefined) return response;
  const earlier = warningIn(response.headers), added = headerText(text);
  const all = added.includes(earlier) ? added : `${earlier}; ${added}`;
  response.headers.set("warning", `199 virtxd "${all.replaceAll(/["\\]/g, "\\$&")}"`);
  return response;
}

/** The text of the Warning header, or empty. */
export function warningIn(headers: Headers): string {
  const [, text = ""] = /^199 \S+ "(.*)"$/.exec(headers.get("warning") ?? "") ?? [];
  return text.replaceAll(/\\(.)/g, "$1");
}
