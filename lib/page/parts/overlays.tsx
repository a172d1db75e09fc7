// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Observable, useObserved } from "../live/observable.ts";
import type { Parent } from "./basics.tsx";
import { Icon } from "./icon.tsx";

/** How long good news is shown. Failures stay until the user closes them. */
const TOAST_MS = 7_000;
const TOASTS_MAX = 4;

interface Toast {
  readonly id: number;
  readonly tone: "good" | "info" | "warn" | "bad";
  readonly text: string;
}

const toasts = new Observable<readonly Toast[]>([]);
const dialog = new Observable<{ readonly id: number; readonly draw: () => ComponentChildren } | undefined>(
  undefined,
);
let lastId = 0;

/** Tells the user an outcome, whichever screen is shown by then. */
export function tell(tone: Toast["tone"], text: string): void {
  const id = ++lastId;
  const kept = toasts.value.filter(({ tone }) => !isBrief(tone));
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
            <p>{text}</p>
            <button type="button" class="quiet" aria-label="Dismiss" onClick={() => dismiss(id)}>
              <Icon name="close" />
            </button>
          </div>
        ))}
      </div>
    </>
  );
}

/** A modal dialog. The browser keeps the focus in it, and closes it at Escape. */
export function Dialog({ title, kind = "", children }: Parent & { title: string; kind?: string }) {
  const element = useRef<HTMLDialogElement>(null);
  const id = dialog.value?.id;
  useLayoutEffect(() => element.current?.showModal(), []);
  // The event comes late, when the next dialog may be open already.
  const closed = () => dialog.value?.id === id && dialog.set(undefined);
  return (
    <dialog ref={element} class={kind} aria-labelledby="dialog-title" closedby="any" onClose={closed}>
      <h2 id="dialog-title">{title}</h2>
      {children}
    </dialog>
  );
}
