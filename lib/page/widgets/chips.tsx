// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useId, useRef } from "preact/hooks";
import { Below, type FieldProps, Suggestions } from "../parts/forms.tsx";
import { Icon } from "../parts/icon.tsx";
import { useControls } from "./group.tsx";

interface Props extends FieldProps {
  /** For entries that may contain commas. The value then has one on each line. */
  readonly isByLine?: boolean;
  /** Expands a short form that the user has typed. */
  readonly complete?: (entry: string) => string;
}

/** A list of short entries, as in "a, b". Text that is still in the input counts as an entry. */
export function ChipsField(props: Props): JSX.Element {
  const { label, hint, problem, placeholder, isByLine, suggestions = [], complete = String } = props;
  const id = useId();
  const input = useRef<HTMLInputElement>(null);
  const split = (text: string): readonly string[] =>
    text.split(isByLine ? "\n" : /[,\n]/).map((entry) => entry.trim()).filter(Boolean);
  const merged = (
    chips: readonly string[],
    typed: string,
  ): readonly string[] => [...new Set([...chips, ...split(typed).map((entry) => complete(entry))])];
  const [{ chips, typed }, enter] = useControls(
    props,
    (text) => ({ chips: split(text), typed: "" }),
    ({ chips, typed }) => merged(chips, typed).join(isByLine ? "\n" : ", "),
  );
  const add = (text: string): void => enter({ chips: merged(chips, text), typed: "" });
  const remove = (chip: string): void => {
    enter({ chips: chips.filter((one) => one !== chip), typed });
    input.current?.focus();
  };
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <div class="chips">
        {chips.map((chip) => (
          <span key={chip} class="tag">
            {chip}
            <button type="button" class="quiet" aria-label={`Remove ${chip}`} onClick={() => remove(chip)}>
              <Icon name="close" />
            </button>
          </span>
        ))}
        <input
          ref={input}
          id={id}
          list={`${id}-list`}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          placeholder={chips.length === 0 && placeholder || "Type, then Enter"}
          value={typed}
          aria-invalid={problem !== undefined}
          aria-describedby={`${id}-below`}
          onInput={({ currentTarget: { value }, inputType }) => {
            // Browsers report a choice from the suggestions in one of these two ways.
            const isPicked = !inputType || inputType === "insertReplacementText";
            if (isPicked || (!isByLine && value.endsWith(","))) add(value);
            else enter({ chips, typed: value });
          }}
          onKeyDown={(event) => {
            if (event.key !== "Enter" || event.isComposing || typed === "") return;
            event.preventDefault();
            add(typed);
          }}
          onPaste={(event) => {
            const pasted = event.clipboardData?.getData("text") ?? "";
            if (split(pasted).length < 2) return;
            event.preventDefault();
            add(typed + pasted);
          }}
        />
      </div>
      <Suggestions of={id} all={suggestions.filter((one) => !chips.includes(one))} typed={typed} />
      <Below of={id} hint={hint} problem={problem} />
    </div>
  );
}
