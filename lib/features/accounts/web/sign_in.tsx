// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { LoginPolicy } from "../../../model/api.gen.ts";
import { ask, messageOf } from "../../../page/live/api.ts";
import { place } from "../../../page/live/location.ts";
import { useObserved } from "../../../page/live/observable.ts";
import { enterWithToken } from "../../../page/live/sign_in.ts";
import { Note } from "../../../page/parts/basics.tsx";
import { Field, Form } from "../../../page/parts/forms.tsx";
import { tell } from "../../../page/parts/overlays.tsx";
import { FREE_FAILURES, wrongCodesAdvice } from "../model/wrong_codes.ts";
import { Enrolment } from "./enrolment.tsx";
import { invitationIn } from "./invitation_link.ts";

const WITHOUT_ACCOUNTS: LoginPolicy = { accounts: false, second_factor: false };

/** See SignInMethod. */
export function SignIn(
  { children: tokenForm }: { readonly children: ComponentChildren },
): JSX.Element | null {
  const [policy, setPolicy] = useState<LoginPolicy>();
  const [wantsToken, setWantsToken] = useState(false);
  const invitation = invitationIn(useObserved(place).hash);
  useLayoutEffect(() => {
    ask("GET /login/policy").then(setPolicy, () => setPolicy(WITHOUT_ACCOUNTS));
  }, []);
  if (invitation) return <Enrolment key={invitation} invitation={invitation} />;
  if (policy === undefined) return null;
  if (!policy.accounts) return <>{tokenForm}</>;
  return (
    <>
      {wantsToken ? tokenForm : <PasswordForm />}
      {!policy.second_factor && (
        <button
          type="button"
          class="quiet"
          onClick={() => setWantsToken(!wantsToken)}
        >
          {wantsToken ? "Use an account" : "Use a token"}
        </button>
      )}
    </>
  );
}

function PasswordForm(): JSX.Element {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [passcode, setPasscode] = useState("");
  const [failure, setFailure] = useState<string>();
  const [isBusy, setBusy] = useState(false);
  useLayoutEffect(() => document.querySelector("input")?.focus(), []);
  const submit = async (): Promise<void> => {
    if (!name || !password || !passcode) return setFailure("Enter your name, your password and a code.");
    setBusy(true);
    try {
      const { token, wrong_codes = 0 } = await ask("POST /login", {
        body: { name: name.trim(), password, passcode },
      });
      await enterWithToken(token);
      if (wrong_codes > FREE_FAILURES) tell("warn", wrongCodesAdvice(wrong_codes));
    } catch (error) {
      setFailure(messageOf(error));
      setPasscode("");
      setBusy(false);
    }
  };
  return (
    <Form submit={submit}>
      <Field label="User name" autocomplete="username" value={name} set={setName} />
      <Field
        label="Password"
        type="password"
        autocomplete="current-password"
        value={password}
        set={setPassword}
      />
      <Field
        label="Code"
        autocomplete="one-time-code"
        hint="From your authenticator app, or a recovery code"
        value={passcode}
        set={setPasscode}
      />
      {failure && <Note tone="bad">{failure}</Note>}
      <button type="submit" class="primary" disabled={isBusy}>Sign in</button>
    </Form>
  );
}
