// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { AccountSession } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { ask } from "../../../page/live/api.ts";
import { call } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { confirmed, twoLines } from "../../../page/objects/common.tsx";
import { parsed } from "../../../page/objects/values.ts";
import { Ago, Note } from "../../../page/parts/basics.tsx";
import { showForm, showReport } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { PASSWORD_MIN_LENGTH } from "../model/password_rules.ts";
import { FREE_FAILURES, wrongCodesAdvice } from "../model/wrong_codes.ts";
import { NewSeed, RecoveryCodes } from "./second_factor.tsx";

const FEW_RECOVERY_CODES = 3;
const PASSWORD = { key: "password", label: "Password", type: "password", isRequired: true } as const;
const CODE = {
  key: "passcode",
  label: "Code",
  isRequired: true,
  hint: "From your app, or a recovery code",
} as const;

const CHANGE_PASSWORD: Offer = {
  label: "Change password",
  may: "viewer",
  run: () =>
    showForm({
      title: "Change your password",
      action: "Change password",
      skipsDryRun: true,
      initial: { password: "", new_password: "", repeated: "", passcode: "" },
      fields: () => [
        { ...PASSWORD, label: "Current password" },
        {
          key: "new_password",
          label: "New password",
          type: "password",
          isRequired: true,
          hint: `At least ${PASSWORD_MIN_LENGTH} characters`,
        },
        { key: "repeated", label: "New password again", type: "password", isRequired: true },
        CODE,
      ],
      plan(values) {
        const { repeated: _repeated, ...body } = values;
        parsed(values, "repeated", (text) => {
          if (text !== body.new_password) throw new VirtxError("invalid", "The two new passwords differ");
        });
        return {
          call: call("PUT /account/password", { body }),
          words: ["user", "password"],
          effects: ["All your sessions end, so you have to sign in again."],
          done: "Your password was changed.",
        };
      },
    }),
};

const NEW_PHONE: Offer = {
  label: "Enrol new phone",
  may: "viewer",
  async run() {
    const offer = await ask("POST /account/seed");
    showForm({
      title: "Enrol a new phone",
      action: "Enrol",
      skipsDryRun: true,
      children: <NewSeed offer={offer} />,
      initial: { new_passcode: "", password: "", passcode: "" },
      fields: () => [
        { key: "new_passcode", label: "Code of the new phone", isRequired: true },
        PASSWORD,
        { ...CODE, label: "Code of the old phone", hint: "If it is lost, a recovery code" },
      ],
      plan: (values) => ({
        call: call("PUT /account/authenticator", { body: { ...values, seed: offer.seed } }),
        words: ["user", "authenticator"],
        effects: [
          "The old phone's codes stop working.",
          "All your sessions end, so you have to sign in again.",
        ],
        done: "The new phone is enrolled.",
      }),
    });
  },
};

const RENEW_CODES: Offer = {
  label: "Renew recovery codes",
  may: "viewer",
  run: () =>
    showForm({
      title: "Renew your recovery codes",
      action: "Renew",
      skipsDryRun: true,
      initial: { password: "", passcode: "" },
      fields: () => [PASSWORD, CODE],
      plan: (body) => ({
        call: call("POST /account/recovery-codes", { body }),
        words: ["user", "recovery-codes"],
        effects: ["You get ten new codes, and the old ones stop working."],
        done: "",
      }),
      after: ({ result }) =>
        showReport("Your recovery codes", <RecoveryCodes codes={result.recovery_codes} />),
    }),
};

const END_ALL = confirmed("End all sessions", "of your account", {
  may: "viewer",
  call: call("DELETE /account/sessions/{name}", { name: "all" }),
  words: ["session", "end", "all"],
  effects: ["This signs you out here too."],
  done: "",
});

export function OwnAccount(): JSX.Element {
  const { value, error } = useListed("GET /account", {});
  const wrongCodes = Math.max(...[value, ...value?.sessions ?? []].map((one) => one?.wrong_codes ?? 0));
  const left = value?.recovery_codes ?? 0;
  const factors = [
    { name: "Password", state: "Set", offer: CHANGE_PASSWORD },
    { name: "Authenticator app", state: "Enrolled", offer: NEW_PHONE },
    { name: "Recovery codes", state: `${left} left`, offer: RENEW_CODES },
  ];
  return (
    <>
      {wrongCodes > FREE_FAILURES && <Note tone="bad">{wrongCodesAdvice(wrongCodes)}</Note>}
      {value && left <= FEW_RECOVERY_CODES && (
        <Note tone="warn">Renew your recovery codes: it takes two of them to replace a lost phone.</Note>
      )}
      <List
        title="Login"
        rows={value && factors}
        error={error}
        name={({ name }) => name}
        empty=""
        columns={[["Factor", ({ name }) => name], ["State", ({ state }) => state]]}
        rowActions={({ offer }) => [offer]}
      />
      <List
        title="Sessions"
        rows={value?.sessions}
        error={error}
        name={({ id }) => id}
        empty="No sessions."
        columns={[
          ["From", ({ address, current }) => twoLines(address, current && "This session")],
          ["Began", ({ began }) => <Ago time={began} />],
          ["Client", ({ client }) => client],
        ]}
        actions={[END_ALL]}
        rowActions={(session) => [end(session)]}
      />
    </>
  );
}

function end({ id, address, current }: AccountSession): Offer {
  return confirmed("End", `the session from ${address}`, {
    may: "viewer",
    call: call("DELETE /account/sessions/{name}", { name: id }),
    words: ["session", "end", id],
    effects: [
      "Within 5 seconds, all hosts reject it and close its consoles.",
      current && "This signs you out.",
    ],
    done: "The session has ended.",
  });
}
