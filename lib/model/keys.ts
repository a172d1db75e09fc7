// SPDX-License-Identifier: GPL-2.0-or-later
/** The names of keys by their codes in Linux (input-event-codes.h), each row with its first code. */
const ROWS: readonly (readonly [first: number, names: string])[] = [
  [1, "esc 1 2 3 4 5 6 7 8 9 0 minus equal backspace tab q w e r t y u i o p"],
  [28, "enter ctrl a s d f g h j k l"],
  [42, "shift backslash z x c v b n m comma dot slash"],
  [56, "alt space capslock f1 f2 f3 f4 f5 f6 f7 f8 f9 f10"],
  [87, "f11 f12"],
  [99, "sysrq altgr"],
  [102, "home up pageup left right end down pagedown insert delete"],
  [125, "meta"],
];

/** The code of each key that can be pressed in a guest, by its name on a US keyboard. */
export const KEY_CODES: ReadonlyMap<string, number> = new Map(
  ROWS.flatMap(([first, names]) => names.split(" ").map((name, at) => [name, first + at] as const)),
);

/** The most keys that libvirt holds down together (VIR_DOMAIN_SEND_KEY_MAX_KEYS). */
export const KEYS_AT_ONCE_MAX = 16;

/** What somebody could press at a machine: its reset button, its NMI button, or keys together. */
export type GuestSignal =
  | { readonly kind: "reset" | "nmi" }
  | { readonly kind: "keys"; readonly keys: readonly string[] };
