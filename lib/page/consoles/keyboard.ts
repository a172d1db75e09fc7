// SPDX-License-Identifier: GPL-2.0-or-later
import type { Layout } from "./layouts.ts";

/** How the buttons of a console reach the guest. */
export interface Keyboard {
  /** The combinations for the menu: those that a browser or a desktop intercepts, or that a phone lacks. */
  readonly specialKeys: readonly string[];
  /** Whether the guest gets keys, and not characters. */
  readonly needsLayout: boolean;
  /** @param combination such as "Esc" or "Ctrl-Alt-F2" */
  press(combination: string): void;
  /** Yields how many characters are typed. @throws Error if the connection closes */
  type(text: string, layout: Layout): AsyncIterable<number> | Iterable<number>;
}

/** The keys below the console on a phone, each with its symbol. */
export const TOUCH_KEYS: readonly (readonly [name: string, symbol: string])[] = [
  ["Esc", "Esc"],
  ["Tab", "Tab"],
  ["Left", "←"],
  ["Up", "↑"],
  ["Down", "↓"],
  ["Right", "→"],
  ["Space", "Space"],
  ["Enter", "Enter"],
];

/** @throws Error unless the console is still connected */
export function requireConnected(socket: WebSocket): void {
  if (socket.readyState === WebSocket.OPEN) return;
  throw new Error("The connection closed before all of the text was typed.");
}
