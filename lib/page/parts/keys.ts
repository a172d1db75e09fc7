// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect } from "preact/hooks";

const SWITCHED_OFF = "virtxd.keys-off";

/** Whether single letters are shortcuts. People who dictate need them off (WCAG 2.1.4). */
export function areKeysOn(): boolean {
  return localStorage.getItem(SWITCHED_OFF) === null;
}

/** Switches them on or off in this browser. */
export function switchKeys(isOn: boolean): void {
  if (isOn) localStorage.removeItem(SWITCHED_OFF);
  else localStorage.setItem(SWITCHED_OFF, "1");
}

/**
 * Gives a screen shortcuts: "s", "X", "Delete", "ctrl+k". They rest while a dialog is open, and all but those
 * for the whole page rest while the user types.
 */
export function useKeys(keys: Readonly<Record<string, (() => void) | undefined>>): void {
  useLayoutEffect(() => {
    const pressed = (event: KeyboardEvent) => {
      const isPlain = !event.ctrlKey && !event.metaKey;
      const key = isPlain ? event.key : `ctrl+${event.key}`;
      const isTyping = event.target instanceof Element &&
        event.target.matches("input:not([type=checkbox]), textarea, select");
      const run = Object.hasOwn(keys, key) ? keys[key] : undefined;
      if (!run || event.altKey || event.defaultPrevented || document.querySelector("dialog[open]")) return;
      if ((isTyping && key !== "ctrl+k") || (isPlain && !areKeysOn())) return;
      event.preventDefault();
      run();
    };
    addEventListener("keydown", pressed);
    return () => removeEventListener("keydown", pressed);
  });
}
