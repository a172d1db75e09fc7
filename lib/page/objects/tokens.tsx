// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { DEFAULT_LIFE_DAYS } from "../../model/access/token_expiry.ts";
import { parseDuration } from "../../cli/output/units.ts";
import { call } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import { cluster } from "../live/store.ts";
import { Ago } from "../parts/basics.tsx";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { List, type Offer } from "../parts/list.tsx";
import { capitalised } from "../parts/states.tsx";
import { UserName } from "../parts/user_name.tsx";
import { dateText, showSecret, twoLines } from "./common.tsx";
import { reachFields, reachOf, reachValues, reachWords } from "./memberships.tsx";
import { ROLE_OPTIONS } from "./scopes.ts";
import { quotaOffers } from "./quotas.tsx";
import { editToken } from "./token_edit.ts";
import { NAME, parsed } from "./values.ts";
import { DurationField } from "../widgets/units.tsx";

export const ADD_TOKEN: Offer = {
  label: "Create token",
  may: "admin",
  needsSecured: true,
  run: () =>
    showForm({
      title: "Create a token",
      action: "Create token",
      initial: { name: "", role: "viewer", expires: `${DEFAULT_LIFE_DAYS}d`, ...reachValues() },
      fields: (values) => [
        NAME,
        { key: "role", label: "Role", isHalf: true, options: ROLE_OPTIONS },
        {
          key: "expires",
          label: "Expires in",
          isRequired: true,
          isHalf: true,
          widget: DurationField,
          hint: "At most 366 days",
        },
        ...reachFields(values),
      ],
      plan(v) {
        const { name, role } = v, { reach, words, effect } = reachOf(v);
        const expires = Math.floor(cluster.now) +
          (parsed(v, "expires", (text) => parseDuration(text, "")) ?? 0);
        return {
          call: call("POST /tokens", { body: { name, role, expires, ...reach } }),
          words: ["token", "create", name, ...words, ...flags({ expires: v.expires })],
          effects: [
            `Its holder has the role ${role} until ${dateText(expires)}.`,
            effect,
          ],
          done: "",
        };
      },
      after: ({ result: { name, token = "" } }) =>
        showSecret(`Token ${name}`, token, "Use it to sign in here, with virtx login, or as a bearer token."),
    }),
};

export function Tokens(): JSX.Element {
  const { value, error } = useListed("GET /tokens", {});
  return (
    <List
      title="API tokens"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      id={({ id }) => id}
      empty="No tokens yet."
      columns={[
        ["Name", ({ name, certificate }) => twoLines(name, certificate && "Client certificate")],
        ["Role", ({ role }) => capitalised(role)],
        ["Scope", reachWords],
        ["Created", ({ created, by }) =>
          twoLines(
            <Ago time={created} />,
            <>
              by <UserName id={by} />
            </>,
          )],
        ["Expires", ({ expires }) => dateText(expires)],
      ]}
      actions={[ADD_TOKEN]}
      rowActions={(
        token,
      ) => [...quotaOffers({ token: token.name }, token.scope), editToken(token), revoke(token)]}
    />
  );
}

function revoke({ name }: { readonly name: string }): Offer {
  const run = (): void =>
    showForm({
      title: `Revoke token ${name}?`,
      action: "Revoke",
      isDangerous: true,
      initial: { keep: false as boolean },
      fields: () => [{ key: "keep", label: "Keep the tokens and invitations that it has made" }],
      plan: ({ keep }) => ({
        call: call("DELETE /tokens/{name}", { name, query: keep ? { keep } : {} }),
        words: ["token", "revoke", name, ...flags({ keep })],
        effects: [
          "Within 5 seconds, all hosts reject it and close its sessions and consoles.",
          name === cluster.link.user?.name && "This signs you out.",
        ],
        done: `Token ${name} was revoked.`,
      }),
    });
  return { label: "Revoke", may: "admin", isDangerous: true, run };
}
