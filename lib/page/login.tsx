// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useState } from "preact/hooks";
import { type ApiError, request } from "./live/api.ts";
import { reconnect } from "./live/store.ts";
import { useTitle } from "./parts/basics.tsx";
import { CommandLine } from "./parts/command_line.tsx";
import { Field, Form } from "./parts/forms.tsx";

/** Asks for a token, and exchanges it for a session. The page does not keep it. */
export function Login() {
  const [token, setToken] = useState("");
  const [problem, setProblem] = useState<string>();
  useTitle("Sign in");
  useLayoutEffect(() => document.querySelector("input")?.focus(), []);
  const invalid = "This token is not valid. It may have expired, or was revoked.";
  const submit = () => {
    if (!/^[!-~]+$/.test(token.trim())) return setProblem(token === "" ? "Paste a token here." : invalid);
    const begin = async () => {
      await request("POST /session", { headers: { authorization: `Bearer ${token.trim()}` } });
      await request("GET /whoami").catch(() => {
        throw new Error("The browser has not kept the session. It needs https, and cookies.");
      });
    };
    begin().then(
      reconnect,
      ({ status, message }: ApiError) => setProblem(status === 401 ? invalid : message),
    );
  };
  return (
    <main class="login">
      <Form submit={submit} kind="card">
        <img src="/ui/files/icon.svg" alt="" width="44" height="44" />
        <div>
          <h1>Sign in to virtxd</h1>
          <p class="muted">at {location.hostname}</p>
        </div>
        <div aria-live="polite">
          <Field
            label="Token"
            type="password"
            placeholder="vxt_…"
            value={token}
            set={setToken}
            problem={problem}
          />
        </div>
        <button type="submit" class="primary">Sign in</button>
        <hr />
        <p class="muted">No token yet? This command on any host of the cluster prints one:</p>
        <CommandLine words={["token", "create", "me", "--role", "operator"]} />
      </Form>
    </main>
  );
}
