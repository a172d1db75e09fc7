// SPDX-License-Identifier: GPL-2.0-or-later
/** Draws a message of the server with a control for each command that it suggests. */
import type { ComponentChildren, FunctionComponent, JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import {
  refusedVm,
  type RemedySubject,
  type Suggestion,
  suggestionsIn,
} from "../../model/remedies/suggestions.ts";
import { isUuid } from "../../model/uuid.ts";
import { Message, type MessageLike } from "../../model/message.ts";
import { recalled } from "../live/recalled.ts";
import { place } from "../live/location.ts";
import { cluster } from "../live/store.ts";
import { tabsOf } from "../objects/tabs.tsx";
import type { AdviceProps } from "../parts/advice.tsx";
import { Dialog } from "../parts/dialog.tsx";
import type { SiteMap, WithSiteMap } from "../parts/feature.ts";
import { DialogButtons, Field, Form } from "../parts/forms.tsx";
import { take } from "../parts/list.tsx";
import { closeDialog, showDialog } from "../parts/overlays.tsx";
import type { RemedyControl } from "../parts/remedy_control.ts";
import { CORE_CONTROLS } from "./controls.ts";
import { labelOfFlag, withFieldLabels } from "./flag_labels.ts";
import { useLeaseCheck } from "../live/leases.ts";
import { withLocalTimes } from "../parts/local_times.ts";

/** A command of a message, and what stands for it. */
interface Step {
  readonly suggestion: Suggestion;
  readonly control: RemedyControl;
}

/** Flags, placeholders, and values that a label implies. */
const UNINFORMATIVE = /^(-|<|[A-Z/]+$|(yes|no|off)$)/;

/** The commands that have no control, because they need a root shell on a host. */
const ROOT_COMMAND =
  /\b(virtx cluster (?:backup FILE|secure(?: --[a-z-]+)*)|virtxd (?:doctor|init(?: --[a-z-]+| FILE)*))/;

/** Actions that mend nothing. */
const ONLY_SHOWS = /\b(get|list|status)$/;

export function adviceView(siteMap: SiteMap): FunctionComponent<AdviceProps> {
  const controls = { ...CORE_CONTROLS, ...siteMap.remedies };
  const stepsIn = (
    given: MessageLike,
    { about, vm }: Pick<AdviceProps, "about"> & { readonly vm: string | undefined },
  ): readonly Step[] => {
    const message = withItsFields(given);
    const subject = about ?? subjectOf(message, vm);
    return suggestionsIn(message, subject).flatMap(
      (suggestion) => {
        const control = controls[suggestion.action];
        return control ? { control, suggestion: identified({ control, suggestion }) } : [];
      },
    );
  };
  return ({ text: given, about, vm, part, more = "" }) => {
    const text = spelled(given);
    const steps = useMemo(
      () => [given, more].flatMap((message) => stepsIn(message, { about, vm })),
      [text, String(more), about?.uuid, about?.name, vm],
    );
    const message = useMemo(() => withItsFields(given), [text]);
    const usable = steps.filter((step) => !step.suggestion.isRemote && !obstacleOf(step, siteMap));
    if (part === "button") {
      const best = usable.find(({ suggestion }) => !ONLY_SHOWS.test(suggestion.action)) ?? usable[0];
      return best && cluster.isLive ? <Control {...best} siteMap={siteMap} part={part} /> : null;
    }
    // The button stands beside the sentence, so the clause that asks for it is left out.
    const [first] = steps;
    const adviceAt = part === "sentence" && first && usable.includes(first) && cluster.isLive
      ? text.lastIndexOf("; ", first.suggestion.index)
      : -1;
    if (adviceAt > 0) return <>{readable(text.slice(0, adviceAt), message)}</>;
    const parts: ComponentChildren[] = [];
    let end = 0;
    for (const step of steps) {
      const { index, text: command } = step.suggestion;
      const before = text.slice(end, index).replace(/\brun $/, "use ").replace(/\bRun $/, "Use ");
      end = index + command.length;
      // A line could break between a parenthesis and its button.
      const isEnclosed = before.endsWith(" (") && text[end] === ")";
      parts.push(
        readable(isEnclosed ? `${before.slice(0, -2)}: ` : before, message),
        <Control {...step} siteMap={siteMap} part={part} />,
        valuesOf(step, about),
      );
      if (isEnclosed) end++;
    }
    return <>{parts}{readable(text.slice(end), message)}</>;
  };
}

/** A part of a message without commands, in the web UI's words. What root has to type stands out as code. */
function readable(part: string, message: Message): ComponentChildren {
  return withLocalTimes(withFieldLabels(part, message)).split(ROOT_COMMAND)
    .map((piece, at) => at % 2 === 0 ? piece : <code key={at}>{piece}</code>);
}

function withItsFields(given: MessageLike): Message {
  return typeof given === "string" ? recalled(spelled(given)) : new Message(spelled(given), given);
}

/** The page capitalises the first word of a message, which may be that of a command. */
function spelled(message: MessageLike): string {
  return String(message).replace(/^Virtx /, "virtx ");
}

function subjectOf(text: Message, vm: string | undefined): RemedySubject | undefined {
  if (vm !== undefined) return refusedVm(text, vm || undefined);
  const shown = cluster.vms.get(place.value.pathname.split("/")[3] ?? "");
  const named = refusedVm(text);
  return named && named.name !== shown?.name ? named : refusedVm(text, shown?.uuid);
}

function rowsFor({ needs }: RemedyControl): readonly { uuid: string; name: string; host?: string }[] {
  return needs === "vm" ? cluster.vmsByName : cluster.hostsByName;
}

/** Looks a name up once. If it is not unique, the user will choose. */
function identified({ suggestion, control }: Step): Suggestion {
  if (!control.needs || suggestion.uuid) return suggestion;
  const [only, other] = rowsFor(control).filter(({ name }) => name === suggestion.operand);
  return { ...suggestion, uuid: other ? undefined : only?.uuid };
}

/** What the user will have to enter, or to look for. A problem has named its subject already. */
function valuesOf(
  { suggestion: { words, operand }, control }: Step,
  about: RemedySubject | undefined,
): string {
  const subject = about?.kind === "object" ? about.name.replace(/^[^/]*\//, "") : about?.name;
  const values = words.flatMap((word, at) => {
    const isKnown = word === subject || control.needs && word === operand;
    if (isKnown || UNINFORMATIVE.test(word) || isUuid(word)) return [];
    // A bare number says nothing.
    const label = /^\d+$/.test(word) && labelOfFlag(words[at - 1] ?? "");
    return label ? `${label} ${word}` : word;
  });
  return values.length > 0 ? ` (${values.join(", ")})` : "";
}

function Control(
  { suggestion, control, siteMap, part }: Step & WithSiteMap & { readonly part: AdviceProps["part"] },
): JSX.Element {
  useLeaseCheck(suggestion.action === "ha enable");
  const { label, needs, path } = control;
  if (suggestion.isRemote || !cluster.isLive) return <>“{label}”</>;
  const isOpenChoice = needs !== undefined && suggestion.uuid === undefined;
  const obstacle = obstacleOf({ suggestion, control }, siteMap);
  if (obstacle) return <>“{label}” ({obstacle})</>;
  if (part === "sentence") return <em>{label}</em>;
  if (!control.open) return <a class="remedy" href={`/ui/${path}`} onClick={closeDialog}>{label}</a>;
  const step = { suggestion, control };
  const press = (): void => isOpenChoice ? showDialog(() => <Chooser {...step} />) : open(step);
  return <button type="button" class="remedy" onClick={press}>{label}</button>;
}

/** Why the user cannot take a step, as the end of a sentence. */
function obstacleOf({ suggestion, control }: Step, siteMap: SiteMap): string | false | undefined {
  if (!cluster.may(suggestion.role)) return `needs the ${suggestion.role} role`;
  if (!mayVisit(control.path, siteMap)) return "outside your scope";
  const isOpenChoice = control.needs !== undefined && suggestion.uuid === undefined;
  return !isOpenChoice && control.whyNot?.(suggestion);
}

function mayVisit(path: string | undefined, siteMap: SiteMap): boolean {
  const section = siteMap.sections.find((one) => path?.startsWith(`${one.path}/`));
  return !section || tabsOf(section, siteMap).some((tab) => tab.path === path);
}

function open({ suggestion, control }: Step): void {
  closeDialog();
  take({ label: control.label, may: true, run: async () => await control.open?.(suggestion) });
}

/** Asks which VM or host is meant. */
function Chooser({ suggestion, control }: Step): JSX.Element {
  const [uuid, choose] = useState("");
  const noun = control.needs === "vm" ? "VM" : "host";
  // There may be 10,000, and the dialog is drawn again at each event.
  const field = useMemo(() => {
    const options = rowsFor(control).filter(({ uuid }) => !control.whyNot?.({ ...suggestion, uuid }))
      .map(({ uuid, name, host }) => [uuid, host ? `${name} on ${cluster.hostName(host)}` : name] as const);
    return options.length > 0
      ? <Field label={`Which ${noun}?`} options={[["", "Choose…"], ...options]} value={uuid} set={choose} />
      : <p>This is not possible with any {noun} now.</p>;
  }, [uuid]);
  return (
    <Dialog title={control.label}>
      <Form submit={() => open({ control, suggestion: { ...suggestion, uuid } })}>
        {field}
        <DialogButtons>
          <button type="submit" class="primary" disabled={uuid === ""}>Continue</button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}
