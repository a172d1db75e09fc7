// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A widget is a field with several controls. Its value is still the text that the CLI's flag takes, so a
 * form's plan and command do not depend on it. In a form dialog: `{ key, label, widget: SizeField }`.
 */
import type { JSX } from "preact";
import { useId, useState } from "preact/hooks";
import type { Parent } from "../parts/basics.tsx";
import { Below, type FieldProps } from "../parts/forms.tsx";

/** The state of a widget's controls. It keeps half-finished input until the form sets another value. */
export function useControls<State>(
  { value, set }: Pick<FieldProps, "value" | "set">,
  parse: (text: string) => State,
  format: (state: State) => string,
): readonly [State, (state: State) => void] {
  const [entered, setEntered] = useState<{ readonly state: State; readonly text: string }>();
  return [entered?.text === value ? entered.state : parse(value), (state) => {
    const text = format(state);
    setEntered({ state, text });
    set(text);
  }];
}

/** Labelled controls that make up one value. */
export function Group(
  { label, hint, problem, children }: Parent & Pick<FieldProps, "label" | "hint" | "problem">,
): JSX.Element {
  const id = useId();
  return (
    <fieldset class="widget" aria-describedby={`${id}-below`}>
      <legend>{label}</legend>
      {children}
      <Below of={id} hint={hint} problem={problem} />
    </fieldset>
  );
}
