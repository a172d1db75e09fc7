// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { Effect } from "../../model/effect.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import { inBackground } from "../../std/background.ts";
import { useAnswer } from "../live/answers.ts";
import { ApiError, messageOf } from "../live/api.ts";
import type { Call, PlannedCall, Preview, Sent } from "../live/calls.ts";
import { changesMade } from "../live/listed.ts";
import { withEffects } from "../live/effects.ts";
import type { Operation } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Note, type Parent } from "./basics.tsx";
import { FoldedCommand } from "./command_line.tsx";
import { Dialog } from "./dialog.tsx";
import { Effects } from "./effects.tsx";
import { type FieldSpec, FormField, type Values } from "./form_field.tsx";
import { Check, Field, Form } from "./forms.tsx";
import { closeDialog, dialog, showDialog, tell } from "./overlays.tsx";
import { capitalised, progressText } from "./states.tsx";
import { advised } from "./advice.tsx";
import { LOGIN_TAB_PATH, loginsElsewhere } from "../live/login_tab.ts";
import { useObserved } from "../live/observable.ts";
import { isLasting, needsNewLogin } from "../live/refusals.ts";
import { hasCode, type SuggestedFlag } from "../../model/message_codes.ts";
import { recalled } from "../live/recalled.ts";
import { fieldWords, furtherIssues, withFieldWords } from "./issue_texts.ts";

/** The pause in typing before a dry run. An administrator's dry runs are audited. */
const PAUSE_MS = 700;

/** What a form does with its current values. */
export interface Plan<Result = unknown> {
  readonly call: Call<Result> | PlannedCall<Result>;
  /** The equivalent command, after `virtx`, or nothing if it would take several. Never a secret. */
  readonly words: readonly string[];
  /** Its standard input. */
  readonly input?: string;
  /** What will happen, in sentences. */
  readonly effects: readonly (string | false | undefined)[];
  /** The message after success. */
  readonly done: string;
  /** A checkbox that appears once a refusal names its flag, and what it changes in the plan. */
  readonly override?:
    & { readonly flag: SuggestedFlag; readonly label: string; readonly done?: string }
    & Pick<Plan<Result>, "call" | "effects">;
}

export interface FormProps<V extends Values, Result> extends Parent {
  readonly title: string;
  /** The text of the submit button. */
  readonly action: string;
  /** May change while the form is open. What the user has entered stays. */
  readonly initial?: V;
  readonly fields?: (values: V) => readonly (FieldSpec<V> | false | undefined)[];
  /** Called once the required fields are filled. What it throws is shown. */
  readonly plan: (values: V) => Plan<Result>;
  readonly isDangerous?: boolean;
  /** What the user has to type before data is destroyed. */
  readonly confirmWith?: string | undefined;
  /** Set while the plan rests on outdated data, so that it is not sent. */
  readonly isLoading?: boolean | undefined;
  /** For dry runs that are slow, or would contact a half-typed address. */
  readonly skipsDryRun?: boolean;
  /** Set if the warnings of its dry run have all that VMs lose, so that the effects need not repeat it. */
  readonly warnsOfLosses?: boolean;
  /** Called after success, also if the dialog was closed meanwhile. */
  readonly after?: (sent: Sent<Result>, values: V) => void;
}

/** Opens a {@link FormDialog} that needs no hooks of its own. */
export function showForm<V extends Values, Result>(props: FormProps<V, Result>): void {
  showDialog(() => <FormDialog {...props} />);
}

/** Opens a dialog that only shows something, such as the result of a check. */
export function showReport(title: string, content: ComponentChildren): void {
  showDialog(() => (
    <Dialog title={title} kind="report wide">
      <div class="stack">
        {content}
        <footer>
          <button type="button" onClick={closeDialog}>Close</button>
        </footer>
      </div>
    </Dialog>
  ));
}

/** One change: its fields, its dry run, its command, and its progress. Without fields, a confirmation. */
export function FormDialog<V extends Values, Result>(props: FormProps<V, Result>): JSX.Element {
  const { title, action, confirmWith, isDangerous = confirmWith !== undefined } = props;
  const [entered, setEntered] = useState<Partial<V>>({});
  const [typed, setTyped] = useState("");
  const [wasSubmitted, setSubmitted] = useState(false);
  const [isOverridden, setOverridden] = useState(false);
  const [failure, setFailure] = useState<unknown>();
  const [progress, setProgress] = useState<Operation | string>();
  const isBusy = progress !== undefined;
  const logins = useObserved(loginsElsewhere);
  useLayoutEffect(() => void (needsNewLogin(failure) && setFailure(undefined)), [logins]);

  const raw = { ...props.initial, ...entered } as V;
  const fields = (props.fields?.(raw) ?? []).filter((field) => !!field);
  // What was entered into a field that is hidden now does not count.
  const values = { ...props.initial } as V;
  for (const { key, type, rows, options } of fields) {
    const value = raw[key], isExact = type === "password" || rows || options || !(key in entered);
    Object.assign(values, { [key]: typeof value === "string" && !isExact ? value.trim() : value });
  }
  const missing = fields.filter(({ key, isRequired }) => isRequired && !values[key]);
  const { plan: usual, mistake } = missing.length === 0 ? planned(props.plan, values) : {};
  const override = usual?.override;
  const plan = override && isOverridden
    ? { ...usual, ...override, words: [...usual.words, override.flag] }
    : usual;
  const call = plan?.call;
  const check = checkOf(call, isBusy || props.skipsDryRun, failure !== undefined);
  const dryRun = useAnswer<
    Partial<Preview<Result>> & { refusal?: unknown; effects?: readonly Effect[] } | undefined
  >(
    check && [values, plan?.words, logins],
    async (signal) =>
      check &&
      await withEffects(signal, check).then(
        ({ result, effects }) => ({ ...result, effects }),
        (refusal) => ({ refusal }),
      ),
    { afterMs: fields.length > 0 ? PAUSE_MS : 0 },
  );
  const verdict = dryRun.isOutdated ? undefined : dryRun.value;
  const error = failure ?? mistake ?? verdict?.refusal;
  const issues = error instanceof ApiError || error instanceof VirtxError ? error.issues : [];
  // A field shows only its first issue.
  const faulty = fields.filter((field) => issues.some((issue) => isAbout(issue, field)));
  const isAtFields = issues.length > 0 && faulty.length >= issues.length;
  const problemOf = (field: FieldSpec<V>): string | undefined => {
    if (wasSubmitted && missing.includes(field)) return "Required";
    const issue = issues.find((one) => isAbout(one, field));
    return issue && capitalised(issue.message);
  };
  const draw = (field: FieldSpec<V>): JSX.Element => (
    <FormField
      key={field.key}
      spec={field}
      value={raw[field.key]}
      problem={problemOf(field)}
      set={(value) => {
        setEntered((old) => ({ ...old, [field.key]: value }));
        setFailure(undefined);
      }}
    />
  );

  const send = call && "send" in call ? call.send : verdict?.send;
  const isReady = !isBusy && !props.isLoading && !isLasting(verdict?.refusal) && (!call || !!send) &&
    (confirmWith === undefined || typed.trim() === confirmWith);
  const submit = async (): Promise<void> => {
    setSubmitted(true);
    if (!plan || !send || !isReady) return showProblem();
    const opened = dialog.value;
    setFailure(undefined);
    setProgress("Working…");
    try {
      const sent = await send(setProgress);
      if (dialog.value === opened) closeDialog();
      if (sent.warning) tell("warn", capitalised(sent.warning));
      if (plan.done) tell("good", plan.done);
      props.after?.(sent, values);
    } catch (error) {
      if (dialog.value === opened) showProblem();
      else tell("bad", explained(error));
      setFailure(error);
    }
    setProgress(undefined);
    changesMade.set(changesMade.value + 1);
  };

  const advanced = fields.filter(({ isAdvanced }) => isAdvanced);
  return (
    <Dialog title={title} kind={fields.length > 3 ? "change wide" : "change"}>
      <Form submit={() => inBackground(submit())}>
        {props.children}
        {fields.length > 0 && (
          <fieldset class="entries" disabled={isBusy}>
            {fields.filter(({ isAdvanced }) => !isAdvanced).map(draw)}
            {advanced.length > 0 && (
              <details ref={(element) => void (element && advanced.some(problemOf) && (element.open = true))}>
                <summary>More options</summary>
                <div class="entries">{advanced.map(draw)}</div>
              </details>
            )}
          </fieldset>
        )}
        {plan && (
          <div class="effects" aria-busy={!!check && !verdict}>
            {fields.length > 0 && <h3>What will happen</h3>}
            <p>{advised(plan.effects.filter(Boolean).join(" "))}</p>
            {!!verdict?.steps?.length && (
              <ul>{verdict.steps.map((step) => <li key={step}>{advised(capitalised(step))}</li>)}</ul>
            )}
          </div>
        )}
        <Effects
          effects={verdict?.effects?.filter(({ change }) => !props.warnsOfLosses || change === "gains")}
        />
        {verdict?.warnings?.map((text) => <Note key={text} tone="warn">{capitalised(text)}</Note>)}
        {needsNewLogin(error)
          ? <NewLoginNote />
          : error !== undefined && !isAtFields && <Note tone="bad">{explained(error)}</Note>}
        {override && (isOverridden || hasCode(recalled(messageOf(error)), override.flag)) && (
          <Check
            value={isOverridden}
            isDisabled={isBusy}
            set={(isOn) => {
              setOverridden(isOn);
              setFailure(undefined);
            }}
          >
            {override.label}
          </Check>
        )}
        {confirmWith !== undefined && (
          <Field label={`Type “${confirmWith}” to confirm`} value={typed} set={setTyped} />
        )}
        {plan && plan.words.length > 0 && <FoldedCommand words={plan.words} input={plan.input ?? ""} />}
        <footer>
          <p role="status">{isBusy && <span class="activity">{progressWords(progress)}</span>}</p>
          <button type="button" onClick={closeDialog}>{isBusy ? "Continue in background" : "Cancel"}</button>
          <button
            type="submit"
            class={isDangerous ? "danger" : "primary"}
            disabled={!isReady}
            autofocus={fields.length === 0 && !isDangerous}
          >
            {action}
          </button>
        </footer>
      </Form>
    </Dialog>
  );
}

function NewLoginNote(): JSX.Element {
  return (
    <Note tone="warn">
      This needs a login within the last five minutes.{" "}
      <button type="button" class="link" onClick={() => open(LOGIN_TAB_PATH)}>Sign in again</button>{" "}
      in a new tab, and then go on here.
    </Note>
  );
}

/** After a failure only a planned call is checked again: it cannot be sent otherwise. */
function checkOf<Result>(
  call: Plan<Result>["call"] | undefined,
  isSkipped: boolean | undefined,
  hasFailed: boolean,
): ((signal: AbortSignal) => Promise<Partial<Preview<Result>>>) | undefined {
  if (call === undefined || isSkipped) return undefined;
  if ("preview" in call) return call.preview;
  const { check } = call;
  return check && !hasFailed ? async (signal) => ({ warnings: await check(signal) }) : undefined;
}

function planned<V, P>(plan: (values: V) => P, values: V): { plan?: P; mistake?: unknown } {
  try {
    return { plan: plan(values) };
  } catch (mistake) {
    return { mistake };
  }
}

/** Issues name a field of the body, such as `rules[0].port`, or a flag. */
function isAbout({ field }: FieldIssue, { key, issue }: { key: string; issue?: string }): boolean {
  return [key, `--${key}`, issue].some((name) =>
    name && field.startsWith(name) && /^($|[.[ ])/.test(field.slice(name.length))
  );
}

/** In a long form, the problem may be out of sight. */
function showProblem(): void {
  requestAnimationFrame(() => {
    const problem = document.querySelector<HTMLElement>(
      "dialog :is([aria-invalid=true], .problem, .note.bad)",
    );
    problem?.scrollIntoView({ block: "center" });
    problem?.focus();
  });
}

/** The message of a failure, with the fields at fault. */
export function explained(error: unknown): string {
  if (!(error instanceof ApiError || error instanceof VirtxError)) return capitalised(messageOf(error));
  if (error instanceof ApiError && error.status === 412) {
    return "Someone else has changed this meanwhile. Close the form and open it again.";
  }
  const further = furtherIssues(error.message, error.issues)
    .map(({ field, message }) => `${fieldWords(field)} ${message}`);
  return capitalised([withFieldWords(error.message, error.issues), ...further].join("; "));
}

function progressWords(progress: Operation | string): string {
  if (typeof progress === "string") return progress;
  const operation = cluster.operations.get(progress.id) ?? progress;
  const awaited = operation.progress?.waitsfor;
  return awaited ? `Waiting for ${awaited}…` : `Working…${progressText(operation)}`;
}
