// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useRef } from "preact/hooks";
import type { Parent } from "./basics.tsx";
import { dialog } from "./overlays.tsx";

/** A modal dialog. The browser keeps the focus in it, and closes it at Escape. */
export function Dialog({ title, kind = "", children }: Parent & { title: string; kind?: string }) {
  const element = useRef<HTMLDialogElement>(null);
  const id = dialog.value?.id;
  useLayoutEffect(() => element.current?.showModal(), []);
  // The event comes late, when the next dialog may be open already.
  const closed = () => dialog.value?.id === id && dialog.set(undefined);
  // A stray click must not discard a form, or a secret that is shown once.
  const closedby = /change|report/.test(kind) ? "closerequest" : "any";
  return (
    <dialog ref={element} class={kind} aria-labelledby="dialog-title" closedby={closedby} onClose={closed}>
      <h2 id="dialog-title">{title}</h2>
      {children}
    </dialog>
  );
}
