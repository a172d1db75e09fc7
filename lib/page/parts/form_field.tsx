// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useId } from "preact/hooks";
import { Check, Field, type FieldProps } from "./forms.tsx";
import { advised } from "./advice.tsx";

type Value = string | boolean | File | undefined;

/** What a form holds. A boolean is a checkbox. */
export type Values = Readonly<Record<string, Value>>;

export interface FieldSpec<V>
  extends Pick<FieldProps, "label" | "hint" | "options" | "rows" | "placeholder" | "suggestions"> {
  readonly key: keyof V & string;
  readonly type?: "password" | "file";
  /** Replaces the plain input; see widgets/. Fields with different widgets need different keys. */
  readonly widget?: (props: FieldProps) => JSX.Element;
  /** The field's name in errors, unless that is `key` or `--key`. */
  readonly issue?: string;
  readonly isRequired?: boolean;
  /** Puts it below "More options". */
  readonly isAdvanced?: boolean;
  /** Two of these share a line on a wide screen. */
  readonly isHalf?: boolean;
  /** Five of these do. */
  readonly isSmall?: boolean;
}

/** A field of a FormDialog. */
export function FormField<V>(
  { spec, value, set, problem }: {
    readonly spec: FieldSpec<V>;
    readonly value: Value;
    readonly set: (value: Value) => void;
    readonly problem: string | undefined;
  },
): JSX.Element {
  const id = useId();
  const { label, hint, type, options, rows, placeholder = "", suggestions } = spec;
  const below = (problem ?? hint) && <p class={problem ? "problem" : "hint"}>{advised(problem) ?? hint}</p>;
  if (typeof value === "boolean") {
    return (
      <div>
        <Check value={value} set={set}>{label}</Check>
        {below}
      </div>
    );
  }
  if (type === "file") {
    return (
      <div class="field">
        <label for={id}>{label}</label>
        <input id={id} type="file" onChange={({ currentTarget }) => set(currentTarget.files?.[0])} />
        {below}
      </div>
    );
  }
  // Otherwise browsers fill in the saved login token.
  const secret = type && { type, autocomplete: "new-password" };
  const optional = { ...secret, ...options && { options }, ...rows ? { rows } : {} };
  const props = { label, hint, problem, placeholder, suggestions, set, ...optional, value: `${value ?? ""}` };
  return (
    <div class={spec.isHalf ? "half" : spec.isSmall ? "small" : ""}>
      {spec.widget ? <Widget draw={spec.widget} props={props} /> : <Field {...props} />}
    </div>
  );
}

/** As a component, an inline function would be a new one at each keystroke, and lose the focus. */
function Widget(
  { draw, props }: { readonly draw: (props: FieldProps) => JSX.Element; readonly props: FieldProps },
): JSX.Element {
  return draw(props);
}
