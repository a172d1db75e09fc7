// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../std/delay.ts";
import { type Keyboard, requireConnected } from "./keyboard.ts";
import { keymapOf, type Keystroke } from "./layouts.ts";
import type RFB from "./novnc.d.ts";

/** The keysym of X11 (RFC 6143 §7.5.4), and the KeyboardEvent.code. QEMU obeys the code. */
type Key = readonly [keysym: number, code: string];

const KEYS: ReadonlyMap<string, Key> = new Map<string, Key>([
  ["Ctrl", [0xffe3, "ControlLeft"]],
  ["Alt", [0xffe9, "AltLeft"]],
  ["AltGr", [0xfe03, "AltRight"]],
  ["Shift", [0xffe1, "ShiftLeft"]],
  ["CapsLock", [0xffe5, "CapsLock"]],
  ["Windows", [0xffeb, "MetaLeft"]],
  ["Esc", [0xff1b, "Escape"]],
  ["Tab", [0xff09, "Tab"]],
  ["Enter", [0xff0d, "Enter"]],
  ["Space", [0x20, "Space"]],
  ["Backspace", [0xff08, "Backspace"]],
  ["Del", [0xffff, "Delete"]],
  ["Left", [0xff51, "ArrowLeft"]],
  ["Up", [0xff52, "ArrowUp"]],
  ["Right", [0xff53, "ArrowRight"]],
  ["Down", [0xff54, "ArrowDown"]],
  ["C", [0x63, "KeyC"]],
  ["D", [0x64, "KeyD"]],
  ...Array.from({ length: 12 }, (_, at): [string, Key] => [`F${at + 1}`, [0xffbe + at, `F${at + 1}`]]),
]);

const SPECIAL_KEYS: readonly string[] = `
  Ctrl-Alt-Del Ctrl-Alt-F1 Ctrl-Alt-F2 Ctrl-Alt-F3 Ctrl-Alt-F4 Ctrl-Alt-F6 Ctrl-Alt-F7 Windows
  Alt-Tab Alt-F4 Shift-Tab Shift-F10 Ctrl-C Ctrl-D Backspace F2 F8 F10 F11 F12`.trim().split(/\s+/);

/** The emulated keyboard has a small buffer. */
const KEY_MS = 40;

export function screenKeyboard(viewer: RFB, socket: WebSocket): Keyboard {
  const pressTogether = (keys: readonly Key[]): void => {
    for (const key of keys) viewer.sendKey(...key, true);
    for (const key of keys.toReversed()) viewer.sendKey(...key, false);
  };
  return {
    specialKeys: SPECIAL_KEYS,
    needsLayout: true,
    press: (combination) => pressTogether(combination.split("-").map(keyNamed)),
    async *type(text, layout) {
      const keymap = keymapOf(layout);
      // It would invert the case of a password. noVNC restores it at the user's next key.
      if (viewer._remoteCapsLock) pressTogether([keyNamed("CapsLock")]);
      for (const [at, character] of [...text].entries()) {
        for (const stroke of keymap.get(character) ?? []) {
          await delay(KEY_MS);
          requireConnected(socket);
          pressTogether(keysOf(stroke));
        }
        yield at + 1;
      }
    },
  };
}

function keyNamed(name: string): Key {
  const key = KEYS.get(name);
  if (key === undefined) throw new RangeError(`There is no key "${name}"`);
  return key;
}

function keysOf({ code, character, shift, altGr }: Keystroke): readonly Key[] {
  const modifiers = [...altGr ? ["AltGr"] : [], ...shift ? ["Shift"] : []].map(keyNamed);
  // The keysyms of Latin-1 and of € are their code points.
  return [...modifiers, KEYS.get(code) ?? [character.charCodeAt(0), code]];
}
