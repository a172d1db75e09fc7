// SPDX-License-Identifier: GPL-2.0-or-later
import type { Token } from "../../model/api.gen.ts";
import { reachText, readableScopeText } from "../../model/access/scope_text.ts";
import { instant } from "../output/human.ts";
import type { View } from "../output/printer.ts";

/** Tokens as `token list` prints them. @param hostName the name of the host with a UUID */
export const tokenView = (hostName: (uuid: string) => string): View<Token> => ({
  name: ({ name }) => name,
  columns: [
    { heading: "NAME", text: ({ name }) => name, minWidth: 6 },
    { heading: "ROLE", text: ({ role }) => role, minWidth: 8 },
    {
      heading: "FOR",
      text: (token) => reachText(token, (scope) => readableScopeText(scope, hostName)),
      minWidth: 3,
      spare: 4,
    },
    { heading: "EXPIRES", text: ({ expires }) => instant(expires), minWidth: 20 },
    { heading: "CREATED", text: ({ created }) => instant(created), spare: 2 },
    { heading: "BY", text: ({ by }) => by, minWidth: 5, spare: 3 },
    { heading: "KIND", text: ({ certificate }) => certificate ? "certificate" : "token", spare: 3 },
    { heading: "ID", text: ({ id }) => id, spare: 1 },
  ],
  record: tokenRecord,
});

/** A token, for programs. */
export function tokenRecord(token: Token): Readonly<Record<string, unknown>> {
  const { id, name, role, created, expires, by, scope, team, certificate } = token;
  return {
    id,
    name,
    role,
    created: instant(created),
    expires: instant(expires),
    by,
    scope: scope ?? null,
    team: team ?? null,
    certificate: certificate ?? null,
  };
}
