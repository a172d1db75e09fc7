// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { diffDefinitions, type Difference } from "../../cli/definition/diff.ts";
import { type DefinitionFlags, definitionFromFlags } from "../../cli/definition/flags.ts";
import type { EditStep } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { takenPaths } from "../../model/definition/free_paths.ts";
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { DiskDevice } from "../../model/enums.ts";
import type { FieldIssue } from "../../model/error.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { inBackground } from "../../std/background.ts";
import { isSameData } from "../../std/json.ts";
import type { TaggedVm } from "../actions/definitions.ts";
import { useAnswer, useJson } from "../live/answers.ts";
import { ApiError, ask } from "../live/api.ts";
import { carryOut } from "../live/changes.ts";
import { go, place } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Card, Note } from "../parts/basics.tsx";
import { CommandLine, vmWords } from "../parts/command_line.tsx";
import { explained } from "../parts/form_dialog.tsx";
import { Field, Form } from "../parts/forms.tsx";
import { tell } from "../parts/overlays.tsx";
import { capitalised } from "../parts/states.tsx";
import { type Draft, drafted, Objections, TYPING_MS } from "./form_parts.tsx";
import { secureBootConsent } from "../../model/definition/firmware.ts";
import { advised } from "../parts/advice.tsx";

export interface VmFormProps {
  readonly vm: VmRow;
  /** Undefined while it is not known. */
  readonly latest: TaggedVm | undefined;
  /** Where saving and cancelling lead. By default to the overview. */
  readonly back?: string;
}

/** What the fields of a form get. */
export interface Editing<Changes> {
  /** The definition that the user has seen. */
  readonly def: Vmdef;
  readonly changes: Changes;
  readonly change: (more: Partial<Changes>) => void;
  readonly faults: ReadonlyMap<string, FieldIssue>;
}

/** `Changes` has only the user's edits, so it also fits a definition that someone else has changed. */
interface Props<Changes> extends VmFormProps {
  readonly unchanged: Changes;
  /** May throw a VirtxError. */
  readonly flagsOf: (changes: Changes, def: Vmdef) => DefinitionFlags;
  /** The same flags, as they are typed. */
  readonly wordsOf: (changes: Changes, def: Vmdef) => readonly string[];
  /** The issues that are shown at a field, by its key. The preview shows the others. */
  readonly faultsOf: (draft: Draft, changes: Changes, def: Vmdef) => ReadonlyMap<string, FieldIssue>;
  readonly children: (editing: Editing<Changes>) => ComponentChildren;
}

/** When a guest gets the changes: the text of the choice, its part of the request, and its flags. */
const TIMINGS = {
  now: { title: "Now, as far as possible", body: { apply: "now" }, words: [] },
  next: { title: "At the next start", body: { apply: "next" }, words: ["--apply", "next"] },
  restart: {
    title: "Now, with a restart if needed",
    body: { apply: "now", restart: {} },
    words: ["--restart"],
  },
  eject: {
    title: "Now, even if the guest has locked the CD drive",
    body: { apply: "now", forceeject: true },
    words: ["--force-eject"],
  },
} as const;

/**
 * Changes a VM. It tells beforehand what a guest gets at once, and what at its next start. If somebody else
 * changes the VM meanwhile, the user has to see that before saving.
 */
export function DefinitionForm<Changes extends object>(props: Props<Changes>): JSX.Element | null {
  const { latest } = props;
  // What the user has seen. It stays while the host does not answer, and with it all that was typed.
  const [seen, setSeen] = useState(latest);
  useLayoutEffect(() => setSeen((seen) => seen ?? latest), [latest]);
  return seen ? <LoadedForm {...props} seen={seen} latest={latest ?? seen} accept={setSeen} /> : null;
}

function LoadedForm<Changes extends object>(
  { vm, back = `/ui/vms/${vm.uuid}`, seen, latest, accept, unchanged, flagsOf, wordsOf, faultsOf, children }:
    & Props<Changes>
    & {
      readonly seen: TaggedVm;
      readonly latest: TaggedVm;
      readonly accept: (vm: TaggedVm) => void;
    },
): JSX.Element {
  const [changes, setChanges] = useState(unchanged);
  const [timing, setTiming] = useState<keyof typeof TIMINGS>("now");
  const [sent, setSent] = useState<{ failure?: string; isBusy?: boolean }>({});
  const isOvertaken = latest.tag !== seen.tag && !sent.isBusy;
  useLayoutEffect(() => {
    if (isOvertaken && changes === unchanged) accept(latest);
  });
  const { uuid } = vm;
  const hasGuest = !OFF.includes(vm.runstate);
  const hasCd = allDisks(seen.def).some(({ device, path }) => device === DiskDevice.cdrom && path !== "");
  const bodyOf = (def: Vmdef) => ({
    vmdef: withRemovedSettings(def, seen.def),
    ...secureBootConsent(def, seen.def),
    ...hasGuest && TIMINGS[timing].body,
  });
  const draftOf = (taken?: ReadonlySet<string>): Draft =>
    drafted(() => definitionFromFlags({ ...flagsOf(changes, seen.def), taken }, seen.def, seen.def));
  const paths = allDisks(seen.def).map(({ path }) => path);
  const gainsFiles = allDisks(draftOf().vmdef ?? seen.def).some(({ path, size }) =>
    size > 0 && !paths.includes(path)
  );
  const taken = useAnswer(
    gainsFiles ? [changes, seen.tag] : undefined,
    (signal) =>
      takenPaths(
        seen.def,
        (taken) => draftOf(taken).vmdef ?? seen.def,
        (def) => ask("PUT /vms/{uuid}?dry_run=true", { uuid, body: bodyOf(def), signal }),
        seen.former_paths,
      ),
    { afterMs: TYPING_MS },
  );
  const draft = draftOf(taken.value);
  const faults = faultsOf(draft, changes, seen.def);
  const differences = draft.vmdef ? diffDefinitions(seen.def, draft.vmdef, "people") : [];
  const body = draft.vmdef && differences.length > 0 ? bodyOf(draft.vmdef) : undefined;
  const trial = useJson(
    "PUT /vms/{uuid}?dry_run=true",
    isOvertaken || sent.isBusy || taken.isOutdated ? undefined : body && { uuid, body },
    { afterMs: TYPING_MS },
  );
  const save = async () => {
    if (body === undefined) return;
    setSent({ isBusy: true });
    const form = place.value;
    try {
      const { warning } = await carryOut("PUT /vms/{uuid}", {
        uuid,
        body,
        headers: seen.tag ? { "if-match": seen.tag } : {},
      });
      tell(warning ? "info" : "good", `${draft.vmdef?.name} was changed. ${capitalised(warning ?? "")}`);
      if (place.value === form) go(back);
    } catch (error) {
      if (place.value !== form) return tell("bad", explained(error));
      // The end of the operation makes the screen read the VM again, which brings the other change.
      const isStale = error instanceof ApiError && error.status === 412;
      setSent({
        failure: isStale ? "Nothing was saved, because someone else changed the VM first." : explained(error),
      });
    }
  };
  const change = (more: Partial<Changes>) => {
    setChanges((changes) => ({ ...changes, ...more }));
    setSent(({ isBusy = false }) => ({ isBusy }));
  };
  const verdict = trial.isOutdated ? undefined : trial.value;
  // The request accepts losses, so the dry run must have shown what a new name, tag or VLAN loses.
  const isSelectedAnew = (["name", "custom", "vlanid"] as const)
    .some((field) => !isSameData(draft.vmdef?.[field], seen.def[field]));
  const canSave = body !== undefined && !isOvertaken && !sent.isBusy && cluster.isLive &&
    (verdict !== undefined || !isSelectedAnew);
  const steps = verdict?.fits ? verdict.steps : undefined; // nothing of a refused change happens "now"
  return (
    <Form submit={() => canSave && inBackground(save())} kind="columns form">
      {children({ def: seen.def, changes, change, faults })}
      <Card title="What will happen">
        <div class="stack">
          {isOvertaken && (
            <Note tone="warn">
              <strong>Someone else has changed {seen.def.name} meanwhile:</strong>
              <ul>
                {diffDefinitions(seen.def, latest.def, "people").map((one) => (
                  <li key={one.field}>{differenceText(one)}</li>
                ))}
              </ul>
              <button type="button" onClick={() => [accept(latest), setSent({})]}>
                Add my changes to theirs
              </button>
            </Note>
          )}
          <ul class="steps" aria-live="polite" aria-busy={trial.isOutdated}>
            {steps?.flatMap((step) => spelledOut(step, differences)).map(({ what, when, why }) => (
              <li key={what}>
                <p>{capitalised(what)}{why && <span class="hint">{advised(capitalised(why))}</span>}</p>
                <span class={`badge ${when === "now" ? "good" : "warn"}`}>
                  {when === "now" ? "Now" : "At the next start"}
                </span>
              </li>
            ))}
            {!steps?.length &&
              differences.map((one) => <li key={one.field}>{differenceText(one)}</li>)}
            {differences.length === 0 && (
              <li class="muted">
                {draft.vmdef ? "No changes yet." : "Some fields are invalid."}
              </li>
            )}
          </ul>
          {draft.issues.filter((issue) => ![...faults.values()].includes(issue))
            .map(({ field, message }) => (
              <Note key={field} tone="bad">{capitalised(field.replace("--", ""))} {message}</Note>
            ))}
          {sent.failure ?? trial.error
            ? <Note tone="bad">{sent.failure ?? trial.error}</Note>
            : <Objections verdict={verdict} />}
          {hasGuest && body && (
            <Field
              label="Apply"
              options={Object.entries(TIMINGS).filter(([key]) => key !== "eject" || hasCd).map((
                [key, { title }],
              ) => [key, title])}
              value={timing}
              set={(key) => setTiming(key as keyof typeof TIMINGS)}
            />
          )}
          <div class="row">
            <button type="submit" class="primary" disabled={!canSave}>
              {sent.isBusy ? "Saving…" : "Save changes"}
            </button>
            <a class="button" href={back}>Cancel</a>
          </div>
          {body && (
            <CommandLine
              words={[
                "vm",
                "update",
                ...vmWords([vm]),
                ...wordsOf(changes, seen.def),
                ...hasGuest ? TIMINGS[timing].words : [],
              ]}
            />
          )}
        </div>
      </Card>
    </Form>
  );
}

/** The host has one step for all custom fields, which also hold settings such as start at boot. */
function spelledOut(step: EditStep, differences: readonly Difference[]): readonly EditStep[] {
  const custom = differences.filter(({ field }) => field.startsWith("custom "));
  return step.field === "custom" && custom.length > 0
    ? custom.map((difference) => ({ ...step, what: differenceText(difference) }))
    : [step];
}

function differenceText({ field, before, after, action }: Difference): string {
  if (action) return capitalised(action);
  const [, setting] = /^custom virtx\.(\S+)/.exec(field) ?? [];
  if (setting) {
    const word = (text: string): string => text.replaceAll('"', "") || "not set";
    return `${capitalised(setting).replace(/(?<!anti)-/gi, " ")}: ${word(before)} → ${word(after)}`;
  }
  const what = before === ""
    ? `added (${after})`
    : after === ""
    ? `removed (${before})`
    : `${before} → ${after}`;
  return `${capitalised(field)}: ${what}`;
}
