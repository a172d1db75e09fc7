// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentProps, JSX } from "preact";
import { useId, useRef, useState } from "preact/hooks";
import { useJson } from "../live/answers.ts";
import { messageOf } from "../live/api.ts";
import { Field } from "./forms.tsx";
import { uploadIso } from "./iso_upload.ts";

/** An input for a path, which suggests the ISO images and can upload one. */
export function IsoField(props: ComponentProps<typeof Field>): JSX.Element {
  const id = useId(), images = useJson("GET /images", {}).value?.items ?? [];
  const [upload, setUpload] = useState<{ hint?: string; problem?: string }>({});
  // The form may change during the upload.
  const set = useRef(props.set);
  set.current = props.set;
  const send = async (input: HTMLInputElement) => {
    const file = input.files?.[0];
    if (!file) return;
    setUpload({ hint: "Uploading…" });
    try {
      set.current(await uploadIso(file, (hint) => setUpload({ hint })));
      setUpload({});
    } catch (error) {
      setUpload({ problem: messageOf(error) });
    }
    input.value = "";
  };
  return (
    <>
      <Field {...props} list={id} />
      <datalist id={id}>{images.map(({ name, iso }) => iso && <option key={name} value={name} />)}</datalist>
      <div class="field">
        <label for={`${id}-file`}>Or upload an ISO</label>
        <input
          id={`${id}-file`}
          type="file"
          accept=".iso"
          disabled={!!upload.hint}
          onChange={({ currentTarget }) => send(currentTarget)}
        />
        <p aria-live="polite" class={upload.problem ? "problem" : "hint"}>{upload.hint ?? upload.problem}</p>
      </div>
    </>
  );
}
