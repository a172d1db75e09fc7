// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useId } from "preact/hooks";
import { Below, type FieldProps } from "../parts/forms.tsx";
import { useControls } from "./group.tsx";
import { normalised, quantityText, SIZE_UNITS, TIME_UNITS, type Units } from "./quantities.ts";

const RATE_UNITS: Units = [["MiB", "MiB/s"], ["GiB", "GiB/s"]];

/** Its value is like "4GiB". */
export function SizeField(props: FieldProps): JSX.Element {
  return <UnitField {...props} units={SIZE_UNITS} usual="GiB" />;
}

/** A size per second. Its value is like "100MiB". */
export function RateField(props: FieldProps): JSX.Element {
  return <UnitField {...props} units={RATE_UNITS} usual="MiB" />;
}

/** Its value is like "30d". */
export function DurationField(props: FieldProps): JSX.Element {
  return <UnitField {...props} units={TIME_UNITS} usual="m" />;
}

function UnitField(props: FieldProps & { readonly units: Units; readonly usual: string }): JSX.Element {
  const { label, hint, problem, placeholder, units, usual } = props;
  const id = useId();
  const [quantity, enter] = useControls(
    props,
    (typed) => normalised({ typed, unit: usual }, units),
    (quantity) => quantityText(quantity, units),
  );
  const tidy = normalised(quantity, units);
  return (
    <div class="field">
      <label id={`${id}-label`} for={id}>{label}</label>
      <div class="quantity">
        <input
          id={id}
          inputmode="decimal"
          autocomplete="off"
          placeholder={placeholder}
          value={quantity.typed}
          aria-invalid={problem !== undefined}
          aria-describedby={`${id}-below`}
          onInput={({ currentTarget }) => enter({ unit: tidy.unit, typed: currentTarget.value })}
          onBlur={() => tidy !== quantity && enter(tidy)}
        />
        <select
          aria-label="Unit"
          aria-describedby={`${id}-label`}
          value={tidy.unit}
          onInput={({ currentTarget }) => enter({ ...tidy, unit: currentTarget.value })}
        >
          {units.map(([suffix, title]) => <option key={suffix} value={suffix}>{title}</option>)}
        </select>
      </div>
      <Below of={id} hint={hint} problem={problem} />
    </div>
  );
}
