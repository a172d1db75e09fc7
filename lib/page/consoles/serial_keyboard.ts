// SPDX-License-Identifier: GPL-2.0-or-later
import type { Terminal } from "@xterm/xterm";
import { type Keyboard, requireConnected, TOUCH_KEYS } from "./keyboard.ts";

/** What xterm sends. */
const SEQUENCES: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    [..."ACDNTWXZ]"].map((key) => [`Ctrl-${key}`, String.fromCharCode(key.charCodeAt(0) & 0x1f)]),
  ),
  "Shift-Tab": "\x1b[Z",
  "F2": "\x1bOQ",
  "F10": "\x1b[21~",
  "F11": "\x1b[23~",
  "F12": "\x1b[24~",
  "Esc": "\x1b",
  "Tab": "\t",
  "Space": " ",
  "Enter": "\r",
};
const ARROWS: Readonly<Record<string, string>> = { Up: "A", Down: "B", Right: "C", Left: "D" };

export function serialKeyboard(terminal: Terminal, socket: WebSocket): Keyboard {
  return {
    specialKeys: Object.keys(SEQUENCES).filter((key) => !TOUCH_KEYS.some(([name]) => name === key)),
    needsLayout: false,
    press(combination) {
      // Full-screen programs, such as installers, switch the arrows to another prefix.
      const prefix = terminal.modes.applicationCursorKeysMode ? "\x1bO" : "\x1b[";
      terminal.input(SEQUENCES[combination] ?? prefix + ARROWS[combination]);
    },
    *type(text) {
      requireConnected(socket);
      terminal.input(text.replaceAll("\n", "\r"));
      yield text.length;
    },
  };
}
