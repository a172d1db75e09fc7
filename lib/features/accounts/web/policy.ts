// SPDX-License-Identifier: GPL-2.0-or-later
import type { LoginPolicy } from "../../../model/api.gen.ts";
import { call } from "../../../page/live/calls.ts";
import { confirmed } from "../../../page/objects/common.tsx";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { Offer } from "../../../page/parts/list.tsx";
import { policySentences } from "../model/policy.ts";

const DONE = "The login policy was changed.";

export function policyOffers(policy: LoginPolicy): readonly Offer[] {
  return [secondFactor(!policy.second_factor), {
    label: "Login rules",
    may: "admin",
    run: () => editRules(policy),
  }];
}

function secondFactor(isRequired: boolean): Offer {
  return confirmed(isRequired ? "Require a second factor" : "Allow tokens", "in the web UI", {
    call: call("PUT /login/policy", { body: { second_factor: isRequired } }),
    words: ["user", "policy", "--second-factor", isRequired ? "yes" : "no"],
    effects: isRequired
      ? [
        "Browsers that have signed in with an API token are signed out.",
        "Programs keep using their tokens.",
      ]
      : ["Browsers can sign in with an API token, which has no second factor."],
    done: DONE,
  });
}

function editRules(policy: LoginPolicy): void {
  const { second_factor, reauthentication = false, strict_codes = false, sso_second_factor = [] } = policy;
  showForm({
    title: "Rules for logins",
    action: "Save",
    initial: { reauthentication, strict_codes, sso: sso_second_factor.join(" ") },
    fields: () => [
      {
        key: "reauthentication",
        label: "Only accounts may grant access",
        hint: "API tokens can then no longer manage users and tokens",
      },
      { key: "strict_codes", label: "Accept only the current code", hint: "The clocks must be exact" },
      {
        key: "sso",
        issue: "sso_second_factor",
        label: "Second factor of SSO",
        placeholder: "Not checked",
        hint: "Values of the claim amr or acr, such as mfa, separated by spaces",
      },
    ],
    plan({ reauthentication, strict_codes, sso }) {
      const values = sso.split(/\s+/).filter(Boolean);
      const body = { reauthentication, strict_codes, sso_second_factor: values };
      return {
        call: call("PUT /login/policy", { body }),
        words: [
          ...["user", "policy", "--reauthentication", reauthentication ? "yes" : "no"],
          ...["--strict-codes", strict_codes ? "yes" : "no"],
          ...(values.length > 0 ? values : ["no"]).flatMap((value) => ["--sso-second-factor", value]),
        ],
        effects: policySentences({ second_factor, ...body }),
        done: DONE,
      };
    },
  });
}
