// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { messageOf } from "../live/api.ts";
import { Dialog } from "../parts/dialog.tsx";
import { Check, DialogButtons, Field, Form } from "../parts/forms.tsx";
import { closeDialog, dialog } from "../parts/overlays.tsx";
import type { Keyboard } from "./keyboard.ts";
import { keymapOf, type Layout, LAYOUTS, US_LAYOUT } from "./layouts.ts";

/** Types text into the guest, which has no clipboard. Closing the dialog stops it. */
export function TypeDialog(
  { uuid, keyboard }: { readonly uuid: string; readonly keyboard: Keyboard },
): JSX.Element {
  const storageKey = `virtxd.layout.${uuid}`;
  const [layoutName, setLayoutName] = useState(localStorage.getItem(storageKey) ?? "us");
  const [entered, setEntered] = useState("");
  const [withEnter, setWithEnter] = useState(true);
  const [typed, setTyped] = useState<number>();
  const [failure, setFailure] = useState<string>();
  const layout = LAYOUTS.get(layoutName) ?? US_LAYOUT;
  // A copied line often brings its line break along. Only the checkbox decides on that one.
  const text = entered.replace(/\n$/, "") + (withEnter ? "\n" : "");
  const problem = failure ?? whyUntypable(text, keyboard.needsLayout ? layout : undefined);
  const type = async (): Promise<void> => {
    const opened = dialog.value;
    setTyped(0);
    for await (const count of keyboard.type(text, layout)) {
      if (dialog.value !== opened) return;
      setTyped(count);
    }
    closeDialog();
  };
  const chooseLayout = (name: string): void => {
    localStorage.setItem(storageKey, name);
    setLayoutName(name);
  };
  return (
    <Dialog title="Type text" kind="change">
      <Form submit={() => void type().catch((error) => setFailure(messageOf(error)))}>
        <fieldset class="entries" disabled={typed !== undefined}>
          <Field
            label="Text"
            rows={4}
            autocomplete="off"
            value={entered}
            set={setEntered}
            hint="Paste it here. Each line break presses Enter."
            problem={problem}
          />
          {keyboard.needsLayout && (
            <Field
              label="Keyboard layout of the guest"
              options={Array.from(LAYOUTS, ([name, { title }]) => [name, title] as const)}
              value={layoutName}
              set={chooseLayout}
              hint="With the wrong one, the guest gets other characters. Boot loaders use English (US)."
            />
          )}
          <Check value={withEnter} set={setWithEnter}>Press Enter at the end</Check>
        </fieldset>
        <DialogButtons>
          <button type="submit" class="primary" disabled={typed !== undefined || problem !== undefined}>
            {typed === undefined ? "Type it" : `Typed ${typed} of ${text.length}`}
          </button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}

/** Checked first, because half a command can do harm. */
function whyUntypable(text: string, layout: Layout | undefined): string | undefined {
  const keymap = layout && keymapOf(layout);
  const culprit = [...text].find((one) => keymap ? !keymap.has(one) : /[^\P{Cc}\t\n]/u.test(one));
  if (culprit === undefined) return undefined;
  if (!/[\p{C}\p{M}\p{Z}]/u.test(culprit)) return `The layout ${layout?.title} has no “${culprit}”.`;
  const codePoint = culprit.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0");
  return `The text contains the invisible character U+${codePoint}.`;
}
