// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import type { Parent } from "./basics.tsx";
import { closeDialog } from "./overlays.tsx";

/** A form that the page handles by itself. */
export function Form({ submit, kind = "", children }: Parent & { submit: () => void; kind?: string }) {
  return (
    <form
      class={kind}
      noValidate
      onSubmit={(event) => {
        event.preventDefault();
        submit();
      }}
    >
      {children}
    </form>
  );
}

export interface FieldProps {
  readonly label: string;
  readonly value: string;
  readonly set: (value: string) => void;
  readonly hint?: ComponentChildren;
  /** What is wrong with the value. It takes the place of the hint. */
  readonly problem?: string | undefined;
  /** With these, it is a choice: each value with its text. */
  readonly options?: readonly (readonly [value: string, text: string])[];
  readonly type?: "text" | "number" | "password";
  /** Makes it a text area of this height. An input would drop line breaks. */
  readonly rows?: number;
  /** The id of a datalist with suggestions. */
  readonly list?: string;
  readonly placeholder?: string;
  readonly autocomplete?: string;
  readonly autofocus?: boolean;
}

/** An input or a choice, with its label. */
export function Field({ label, value, set, hint, problem, options, ...rest }: FieldProps) {
  const id = useId();
  const below = problem ?? hint;
  const common = {
    id,
    value,
    "aria-invalid": problem !== undefined,
    "aria-describedby": below ? `${id}-below` : undefined,
    "onInput": ({ currentTarget }: { currentTarget: { value: string } }) => set(currentTarget.value),
  };
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {options
        ? (
          <select {...common}>
            {options.map(([key, text]) => <option key={key} value={key}>{text}</option>)}
          </select>
        )
        : rest.rows
        ? <textarea {...common} {...rest as object} spellcheck={false} />
        : (
          <input
            {...common}
            autocomplete="off"
            {...rest as object}
            autocapitalize="off"
            spellcheck={false}
          />
        )}
      {below && <p id={`${id}-below`} class={problem ? "problem" : "hint"}>{below}</p>}
    </div>
  );
}

/** A checkbox with its label. */
export function Check({ value, set, children }: Parent & { value: boolean; set: (value: boolean) => void }) {
  return (
    <label class="check">
      <input type="checkbox" checked={value} onChange={({ currentTarget }) => set(currentTarget.checked)} />
      <span>{children}</span>
    </label>
  );
}

/** The buttons at the end of a dialog. The children confirm it. */
export function DialogButtons({ children }: Parent) {
  return (
    <footer>
      <button type="button" onClick={closeDialog}>Cancel</button>
      {children}
    </footer>
  );
}
