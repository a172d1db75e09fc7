// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren } from "preact";
import { Observable, useObserved } from "../live/observable.ts";
import { Icon } from "./icon.tsx";
import { Advice } from "./advice.tsx";

/** How long good news is shown. Failures stay until the user closes them. */
const TOAST_MS = 7_000;
const TOASTS_MAX = 4;

interface Toast {
  readonly id: number;
  readonly tone: "good" | "info" | "warn" | "bad";
  readonly text: string;
}

const toasts = new Observable<readonly Toast[]>([]);
export const dialog = new Observable<
  { readonly id: number; readonly draw: () => ComponentChildren } | undefined
>(
  undefined,
);
let lastId = 0;

/** Tells the user an outcome, whichever screen is shown by then. */
export function tell(tone: Toast["tone"], text: string): void {
  const id = ++lastId;
  const kept = toasts.value.filter((old) => !isBrief(old.tone) && old.text !== text);
  toasts.set([...kept, { id, tone, text }].slice(-TOASTS_MAX));
  if (isBrief(tone)) setTimeout(() => dismiss(id), TOAST_MS);
}

function isBrief(tone: Toast["tone"]): boolean {
  return tone === "good" || tone === "info";
}

function dismiss(id: number): void {
  toasts.set(toasts.value.filter((toast) => toast.id !== id));
}

/** Shows a {@link Dialog}. It is drawn again when the cluster changes. */
export function showDialog(draw: () => ComponentChildren): void {
  closeDialog();
  dialog.set({ id: ++lastId, draw });
}

/** Closes the dialog, and gives the focus back to where it was. */
export function closeDialog(): void {
  document.querySelector("dialog")?.close();
  dialog.set(undefined);
}

/** The dialog and the outcomes. */
export function Overlays() {
  const shown = useObserved(dialog);
  return (
    <>
      {shown && <div key={shown.id}>{shown.draw()}</div>}
      <div class="toasts" role="status">
        {useObserved(toasts).map(({ id, tone, text }) => (
          <div key={id} class={`toast ${tone}`}>
            <Icon name={tone === "good" ? "check" : "alert"} />
            <p onClick={({ target, currentTarget }) => target !== currentTarget && dismiss(id)}>
              <Advice text={text} vm="" />
            </p>
            <button type="button" class="quiet" aria-label="Dismiss" onClick={() => dismiss(id)}>
              <Icon name="close" />
            </button>
          </div>
        ))}
      </div>
    </>
  );
}
