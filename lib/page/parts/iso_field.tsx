// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentProps, JSX } from "preact";
import { useId } from "preact/hooks";
import { useJson } from "../live/answers.ts";
import { Field } from "./forms.tsx";

/** An input for a path, which suggests the ISO images. */
export function IsoField(props: ComponentProps<typeof Field>): JSX.Element {
  const id = useId(), images = useJson("GET /images", {}).value?.items ?? [];
  return (
    <>
      <Field {...props} list={id} />
      <datalist id={id}>{images.map(({ name, iso }) => iso && <option key={name} value={name} />)}</datalist>
    </>
  );
}
