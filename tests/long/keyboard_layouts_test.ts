// SPDX-License-Identifier: GPL-2.0-or-later
/** Types each character of the console's layouts into libxkbcommon, as a Linux desktop would read it. */
import assert from "node:assert/strict";
import { keymapOf, LAYOUTS } from "../../lib/page/consoles/layouts.ts";
import { ensureOnly } from "../../scripts/packages.ts";
import { silentProgress } from "../../scripts/progress.ts";

/** Keys in the order of their Linux codes, from 2 on. XKB adds 8. */
const KEYS = `1 2 3 4 5 6 7 8 9 0 Minus Equal Backspace Tab Q W E R T Y U I O P BracketLeft BracketRight Enter
  Ctrl A S D F G H J K L Semicolon Quote Backquote Shift Backslash Z X C V B N M Comma Period Slash`.split(
  /\s+/,
);
const OTHER_CODES: Readonly<Record<string, number>> = { Space: 57, IntlBackslash: 86, AltGr: 100 };
const ASCII = Array.from({ length: 95 }, (_, at) => String.fromCharCode(32 + at));

function xkbCode(code: string): number {
  return 8 + (OTHER_CODES[code] ?? 2 + KEYS.indexOf(code.replace(/^(Key|Digit)/, "")));
}

Deno.test("the layouts have all of ASCII that their keyboards have", () => {
  for (const [name, layout] of LAYOUTS) {
    const keymap = keymapOf(layout);
    assert.equal(ASCII.filter((one) => !keymap.has(one)).join(""), name === "it" ? "`~" : "", name);
  }
});

Deno.test("the layouts agree with XKB", async () => {
  await ensureOnly(silentProgress, ["libxkbcommon0", "libx11-data"]);
  using held = new DisposableStack();
  const { symbols: xkb } = held.adopt(
    Deno.dlopen("libxkbcommon.so.0", {
      xkb_context_new: { parameters: ["i32"], result: "pointer" },
      xkb_keymap_new_from_string: { parameters: ["pointer", "buffer", "i32", "i32"], result: "pointer" },
      xkb_state_new: { parameters: ["pointer"], result: "pointer" },
      xkb_state_update_key: { parameters: ["pointer", "u32", "i32"], result: "i32" },
      xkb_state_key_get_one_sym: { parameters: ["pointer", "u32"], result: "u32" },
      xkb_keysym_to_utf32: { parameters: ["u32"], result: "u32" },
      xkb_compose_table_new_from_locale: { parameters: ["pointer", "buffer", "i32"], result: "pointer" },
      xkb_compose_state_new: { parameters: ["pointer", "i32"], result: "pointer" },
      xkb_compose_state_feed: { parameters: ["pointer", "u32"], result: "i32" },
      xkb_compose_state_get_one_sym: { parameters: ["pointer"], result: "u32" },
    }),
    (library) => library.close(),
  );
  const cString = (text: string) => new TextEncoder().encode(`${text}\0`);
  const context = xkb.xkb_context_new(0);
  const table = xkb.xkb_compose_table_new_from_locale(context, cString("en_US.UTF-8"), 0) ?? assert.fail();
  const wrong: string[] = [];
  for (const [name, layout] of LAYOUTS) {
    if (name.endsWith("(windows)")) continue;
    const source = cString(`xkb_keymap { xkb_keycodes { include "evdev" }; xkb_types { include "complete" };
      xkb_compat { include "complete" }; xkb_symbols { include "pc+${name}" }; };`);
    const keymap = xkb.xkb_keymap_new_from_string(context, source, 1, 0) ?? assert.fail(name);
    for (const [character, strokes] of keymapOf(layout)) {
      const compose = xkb.xkb_compose_state_new(table, 0);
      const typed = strokes.map(({ code, shift, altGr }) => {
        const state = xkb.xkb_state_new(keymap);
        if (altGr) xkb.xkb_state_update_key(state, xkbCode("AltGr"), 1);
        if (shift) xkb.xkb_state_update_key(state, xkbCode("Shift"), 1);
        const keysym = xkb.xkb_state_key_get_one_sym(state, xkbCode(code));
        xkb.xkb_compose_state_feed(compose, keysym);
        return xkb.xkb_keysym_to_utf32(xkb.xkb_compose_state_get_one_sym(compose) || keysym);
      });
      const text = String.fromCodePoint(...typed.filter(Boolean)).replace("\r", "\n");
      if (text !== character) wrong.push(`${name}: ${character} arrives as ${text}`);
    }
  }
  assert.deepEqual(wrong, []);
});
