// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { displayName, isAccount } from "../../../model/access/principal.ts";
import type { Enrolled, EnrolmentOffer } from "../../../model/api.gen.ts";
import { ask, messageOf, request } from "../../../page/live/api.ts";
import { place } from "../../../page/live/location.ts";
import { enterWithToken } from "../../../page/live/sign_in.ts";
import { cluster } from "../../../page/live/store.ts";
import { Note } from "../../../page/parts/basics.tsx";
import { Field, Form } from "../../../page/parts/forms.tsx";
import { PASSWORD_MIN_LENGTH, passwordProblem } from "../model/password_rules.ts";
import { NewSeed, RecoveryCodes } from "./second_factor.tsx";

/** Leads the holder of an invitation to a password, a second factor, and the first session. */
export function Enrolment({ invitation }: { readonly invitation: string }): JSX.Element | null {
  const [offer, setOffer] = useState<EnrolmentOffer>();
  const [enrolled, setEnrolled] = useState<Enrolled>();
  const [failure, setFailure] = useState<string>();
  const fail = (error: unknown): void => setFailure(messageOf(error));
  useLayoutEffect(() => void ask("POST /enrolment/seed", { body: { invitation } }).then(setOffer, fail), []);
  const signedIn = cluster.link.state === "signed-out" ? undefined : cluster.link.user?.name;
  const enter = async ({ token }: Enrolled): Promise<void> => {
    if (signedIn) await request("DELETE /session");
    await enterWithToken(token);
    forgetInvitation();
  };
  if (failure) {
    return (
      <>
        <Note tone="bad">{failure}</Note>
        <button type="button" onClick={forgetInvitation}>{signedIn ? "Go back" : "Go to the login"}</button>
      </>
    );
  }
  if (enrolled) {
    return (
      <>
        <RecoveryCodes codes={enrolled.recovery_codes} />
        <button type="button" class="primary" onClick={() => enter(enrolled).catch(fail)}>
          I have saved them
        </button>
      </>
    );
  }
  if (!offer) return null;
  const onEnrolled = offer.keeps_second_factor ? (done: Enrolled) => enter(done).catch(fail) : setEnrolled;
  // After a reset of one's own account, the old session is about to end. The form must not jump then.
  const isSwitching = signedIn !== undefined &&
    !(isAccount(signedIn) && displayName(signedIn) === offer.name);
  return (
    <>
      {isSwitching && (
        <Note tone="warn">
          This browser is signed in as {displayName(signedIn)}. If you go on, it signs in as {offer.name}{" "}
          instead.
        </Note>
      )}
      <SetupForm invitation={invitation} offer={offer} onEnrolled={onEnrolled} />
      {isSwitching && <button type="button" class="quiet" onClick={forgetInvitation}>Go back</button>}
    </>
  );
}

function forgetInvitation(): void {
  history.replaceState(null, "", location.pathname);
  place.set(new URL(location.href));
}

interface SetupProps {
  readonly invitation: string;
  readonly offer: EnrolmentOffer;
  readonly onEnrolled: (enrolled: Enrolled) => void;
}

function SetupForm({ invitation, offer, onEnrolled }: SetupProps): JSX.Element {
  const { name, seed, keeps_second_factor: keepsApp } = offer;
  const [password, setPassword] = useState("");
  const [repeated, setRepeated] = useState("");
  const [passcode, setPasscode] = useState("");
  const [failure, setFailure] = useState<string>();
  const [isBusy, setBusy] = useState(false);
  const submit = (): void => {
    const problem = passwordProblem(password, name);
    if (problem) return setFailure(`The password ${problem}.`);
    if (password !== repeated) return setFailure("The two passwords differ.");
    setBusy(true);
    const body = { invitation, password, passcode, ...!keepsApp && { seed } };
    ask("POST /enrolment", { body }).then(onEnrolled, (error) => {
      setFailure(messageOf(error));
      setBusy(false);
    });
  };
  const secret = { type: "password", autocomplete: "new-password" } as const;
  return (
    <Form submit={submit}>
      <p>
        {keepsApp
          ? "Choose a new password, and confirm it with a code."
          : "You are invited. Choose a password, and add this account to an authenticator app."}
      </p>
      <Field label="User name" autocomplete="username" value={name} set={() => {}} readOnly />
      <Field
        label="Password"
        {...secret}
        hint={`At least ${PASSWORD_MIN_LENGTH} characters`}
        value={password}
        set={setPassword}
      />
      <Field label="Password again" {...secret} value={repeated} set={setRepeated} />
      {!keepsApp && <NewSeed offer={offer} />}
      <Field
        label="Code"
        autocomplete="one-time-code"
        hint={keepsApp
          ? "From your authenticator app, or a recovery code"
          : "The six digits that the app shows"}
        value={passcode}
        set={setPasscode}
      />
      {failure && <Note tone="bad">{failure}</Note>}
      <button type="submit" class="primary" disabled={isBusy}>
        {keepsApp ? "Set password" : "Set up account"}
      </button>
    </Form>
  );
}
