// SPDX-License-Identifier: GPL-2.0-or-later
import { useEffect, useState } from "preact/hooks";
import type { OpenApiDocument, Parameter, PlacedOperation } from "../../api/docs/openapi.ts";
import { HEADERS } from "../../http/headers.ts";
import { inBackground } from "../../std/background.ts";
import { messageOf } from "../live/api.ts";
import { curlOf, exampleBody, requestOf, send, type TrialAnswer } from "./trial_request.ts";

/** For whom the host takes this browser. */
interface Caller {
  /** Undefined if it has no session. */
  readonly user: { readonly name: string; readonly role: string } | undefined;
  readonly isInsecure: boolean;
}

async function askCaller(): Promise<Caller> {
  const response = await fetch("/whoami");
  return {
    user: response.ok ? await response.json() : undefined,
    isInsecure: response.headers.has(HEADERS.insecure),
  };
}

/** The second click of a double click must not answer the question that the first one raises. */
function ignoreDouble(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault();
}

/** The form that sends a request to this very cluster, and shows the answer. */
export function Trial(
  { api, operation }: { readonly api: OpenApiDocument; readonly operation: PlacedOperation },
) {
  const { method, parameters = [], requestBody, responses, "x-virtx-access": access } = operation;
  const [values, setValues] = useState<Readonly<Record<string, string>>>({});
  const [body, setBody] = useState(() => exampleBody(api, operation));
  const [caller, setCaller] = useState<Caller>();
  const [isAsking, setAsking] = useState(false);
  const [sending, setSending] = useState<AbortController>();
  const [outcome, setOutcome] = useState<{ readonly answer?: TrialAnswer; readonly error?: string }>({});
  // If the host does not answer, sending says so.
  useEffect(() => inBackground(askCaller().then(setCaller, () => {})), []);
  useEffect(() => () => sending?.abort(), [sending]);
  if (access === "peer" || "101" in responses) return null;

  const request = requestOf(operation, values, body);
  const isChange = method !== "GET" && access !== "viewer" && values.dry_run !== "true";
  const run = async () => {
    const ended = new AbortController();
    setSending(ended);
    setOutcome({});
    try {
      for await (const answer of send(request, ended.signal)) setOutcome({ answer });
    } catch (error) {
      const doubt = isChange ? ". The change may still take effect" : "";
      if (!ended.signal.aborted) setOutcome((before) => ({ ...before, error: messageOf(error) + doubt }));
    }
    setSending((now) => now === ended ? undefined : now);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    if (sending) return;
    setAsking(isChange && !isAsking);
    if (!isChange || isAsking) inBackground(run());
  };
  const control = (parameter: Parameter) => (
    <Control
      key={parameter.name}
      parameter={parameter}
      value={values[parameter.name] ?? ""}
      onChange={(value) => setValues({ ...values, [parameter.name]: value })}
    />
  );
  const isMain = ({ required, name }: Parameter) => required || name === "dry_run";
  const others = parameters.filter((parameter) => !isMain(parameter));
  const { answer, error } = outcome;
  return (
    <form class="trial card" aria-label="Try it" onSubmit={submit} onInput={() => setAsking(false)}>
      <h2>Try it</h2>
      {caller && <Session caller={caller} isNeeded={access !== "public"} />}
      {parameters.filter(isMain).map(control)}
      {others.length > 0 && (
        <details>
          <summary>Optional parameters</summary>
          <div class="pairs">{others.map(control)}</div>
        </details>
      )}
      {requestBody && (
        <label class="field">
          Body
          <textarea
            rows={Math.min(12, body.split("\n").length + 1)}
            spellcheck={false}
            value={body}
            onInput={({ currentTarget }) => setBody(currentTarget.value)}
          />
        </label>
      )}
      <pre role="group" aria-label="curl command" tabIndex={0}>
        {curlOf(request, access !== "public" && !caller?.isInsecure)}
      </pre>
      <div class="row">
        <button
          type="submit"
          class={isAsking ? "danger" : "primary"}
          aria-disabled={sending !== undefined}
          onClick={ignoreDouble}
        >
          {isAsking ? "Yes, send it" : "Send"}
        </button>
        {sending && !isChange && <button type="button" onClick={() => sending.abort()}>Stop</button>}
        <p role="status">
          {isAsking
            ? "This changes the real cluster."
            : answer
            ? `Status ${answer.status}`
            : sending && "Waiting…"}
        </p>
      </div>
      {error && <p role="alert" class="problem">{error}</p>}
      {answer?.text && <pre role="group" aria-label="Response" tabIndex={0}>{answer.text}</pre>}
      {answer && (
        <details>
          <summary>Response headers</summary>
          <pre tabIndex={0}>{answer.headers}</pre>
        </details>
      )}
    </form>
  );
}

function Session(
  { caller: { user, isInsecure }, isNeeded }: { readonly caller: Caller; readonly isNeeded: boolean },
) {
  if (isInsecure) {
    return <p class="note warn">Anyone who can reach this host controls all VMs (--insecure).</p>;
  }
  if (user) return <p class="muted">It is sent as {user.name} ({user.role}).</p>;
  return isNeeded
    ? (
      <p class="note warn">
        <span>
          <a href="/ui/">Sign in</a> first, and then come back.
        </span>
      </p>
    )
    : null;
}

function Control({ parameter: { name, schema, required = false }, value, onChange }: {
  readonly parameter: Parameter;
  readonly value: string;
  readonly onChange: (value: string) => void;
}) {
  const choices = schema.type === "boolean" ? ["true", "false"] : schema.enum?.map(String);
  const common = { name, value, required };
  return (
    <label class="field">
      <code>{name}</code>
      {choices
        ? (
          <select {...common} onInput={({ currentTarget }) => onChange(currentTarget.value)}>
            {["", ...choices].map((choice) => <option key={choice}>{choice}</option>)}
          </select>
        )
        : (
          <input
            {...common}
            spellcheck={false}
            onInput={({ currentTarget }) => onChange(currentTarget.value)}
          />
        )}
    </label>
  );
}
