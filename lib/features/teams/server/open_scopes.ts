// SPDX-License-Identifier: GPL-2.0-or-later
import type { AccessList } from "../../../access/signed_list.ts";
import type { Health } from "../../../diagnostics/health.ts";
import type { User } from "../../../model/access/principal.ts";
import type { VmScope } from "../../../model/access/vm_scope.ts";
import { type Message, msg } from "../../../model/message.ts";
import { listed } from "../../../std/listed.ts";

interface Opening {
  readonly cause: string;
  readonly applies: (scope: VmScope) => boolean;
  readonly risk: Message;
  readonly remedy: Message;
}

const OPENINGS: readonly Opening[] = [
  {
    cause: "scopes with every bridge",
    applies: ({ networks }) => networks === undefined,
    risk: msg`can connect VMs to every bridge, including the hosts' own LAN`,
    remedy: msg`Grant each its networks, or mute this problem`,
  },
  {
    // A scope that was opened on request has a list of firewall groups, be it empty.
    cause: "scopes that were never private",
    applies: (scope) => !scope.private && scope.firewalls === undefined,
    risk: msg`can read the definitions of other teams' VMs, and join their firewall groups`,
    remedy: msg`Make each private and list its firewall groups, or mute this problem`,
  },
];

/** Keeps one warning for each way in which the scopes of operators reach beyond their VMs. */
export function reportOpenScopes(
  { teams = [], tokens, oidc }: AccessList,
  health: Health,
  now: number,
): void {
  const isOperator = ({ role, team }: Pick<User, "role" | "team">): boolean =>
    role === "operator" && team === undefined;
  const holders = [
    ...teams.map(({ name, scope }) => ({ who: `team "${name}"`, scope })),
    ...tokens.filter((token) => isOperator(token) && now < token.expires)
      .map(({ name, scope, account }) => ({ who: `${account ? "user" : "token"} "${name}"`, scope })),
    ...(oidc?.groups ?? []).filter(isOperator).map(({ name, scope }) => ({
      who: `SSO group "${name}"`,
      scope,
    })),
  ];
  for (const { cause, applies, risk, remedy } of OPENINGS) {
    const open = holders.filter(({ scope }) => scope !== undefined && applies(scope)).map(({ who }) => who);
    if (open.length === 0) health.clear(cause);
    else {
      health.report(cause, {
        code: "scope_open",
        subject: "cluster",
        reason: msg`${listed(open)} ${risk}`,
        remedy,
      });
    }
  }
}
