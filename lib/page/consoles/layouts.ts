// SPDX-License-Identifier: GPL-2.0-or-later
/** VNC carries the positions of keys. So typing text takes the layout that the guest has loaded. */

/** A key by its KeyboardEvent.code, with the modifiers to hold. */
export interface Keystroke {
  readonly code: string;
  readonly shift: boolean;
  readonly altGr: boolean;
  /** What is printed on it at that level. */
  readonly character: string;
}

export interface Layout {
  readonly title: string;
  /** The keys of {@link CODES}. Each has its characters: plain, with Shift, with AltGr, and with both. */
  readonly keys: string;
  /** The accents that wait for the next key. */
  readonly dead?: string;
}

const CODES: readonly string[] = `
  Backquote 1 2 3 4 5 6 7 8 9 0 Minus Equal
  Q W E R T Y U I O P BracketLeft BracketRight
  A S D F G H J K L Semicolon Quote Backslash
  IntlBackslash Z X C V B N M Comma Period Slash`
  .trim().split(/\s+/).map((name) => name.replace(/^\d$/, "Digit$&").replace(/^[A-Z]$/, "Key$&"));

/** Marks a level that is empty, or on which Windows and Linux disagree. */
const UNUSED = "∅";

const GERMAN = '^° 1! 2"² 3§³ 4$ 5% 6& 7/{ 8([ 9)] 0=} ß?\\ ´` ' +
  "qQ@ wW eE€ rR tT zZ uU iI oO pP üÜ +*~ " +
  "aA sS dD fF gG hH jJ kK lL öÖ äÄ #' " +
  "<>| yY xX cC vV bB nN mMµ ,; .: -_";
const FRENCH = "∅ &1 é2~ \"3# '4{ (5[ -6| è7` _8\\ ç9 à0@ )°] =+} " +
  "aA zZ eE€ rR tT yY uU iI oO pP ^¨ $£ " +
  "qQ sS dD fF gG hH jJ kK lL mM ù% *µ " +
  "<> wW xX cC vV bB nN ,? ;. :/ !§";
const SPANISH = "ºª\\ 1!| 2\"@ 3·# 4$~ 5% 6&¬ 7/ 8( 9) 0= '? ¡¿ " +
  "qQ wW eE€ rR tT yY uU iI oO pP `^[ +*] " +
  "aA sS dD fF gG hH jJ kK lL ñÑ ´¨{ çÇ} " +
  "<> zZ xX cC vV bB nN mM ,; .: -_";

export const US_LAYOUT: Layout = {
  title: "English (US)",
  keys: "`~ 1! 2@ 3# 4$ 5% 6^ 7& 8* 9( 0) -_ =+ " +
    "qQ wW eE rR tT yY uU iI oO pP [{ ]} " +
    "aA sS dD fF gG hH jJ kK lL ;: '\" \\| " +
    "∅ zZ xX cC vV bB nN mM ,< .> /?",
};

/** By their names in XKB, except for those of Windows. */
export const LAYOUTS: ReadonlyMap<string, Layout> = new Map([
  ["us", US_LAYOUT],
  ["gb", {
    title: "English (UK)",
    keys: '`¬ 1! 2" 3£ 4$€ 5% 6^ 7& 8* 9( 0) -_ =+ ' +
      "qQ wW eE rR tT yY uU iI oO pP [{ ]} " +
      "aA sS dD fF gG hH jJ kK lL ;: '@ #~ " +
      "\\| zZ xX cC vV bB nN mM ,< .> /?",
  }],
  ["fr", { title: "French (Linux)", keys: FRENCH, dead: "^¨" }],
  ["fr(windows)", { title: "French (Windows)", keys: FRENCH, dead: "^¨`~" }],
  ["de", { title: "German", keys: GERMAN, dead: "^´`" }],
  ["de(deadtilde)", { title: "German (dead tilde)", keys: GERMAN, dead: "^´`~" }],
  ["de(nodeadkeys)", { title: "German (no dead keys)", keys: GERMAN }],
  ["ch", {
    title: "German (Switzerland)",
    keys: "§° 1+ 2\"@ 3*# 4ç 5% 6&¬ 7/| 8( 9) 0= '?´ ^`~ " +
      "qQ wW eE€ rR tT zZ uU iI oO pP üè[ ¨!] " +
      "aA sS dD fF gG hH jJ kK lL öé äà{ $£} " +
      "<>\\ yY xX cC vV bB nN mM ,; .: -_",
    dead: "^´`~¨",
  }],
  ["it", {
    title: "Italian",
    keys: "\\| 1! 2\" 3£ 4$ 5% 6& 7/ 8( 9) 0= '? ì^ " +
      "qQ wW eE€ rR tT yY uU iI oO pP èé[{ +*]} " +
      "aA sS dD fF gG hH jJ kK lL òç@ à°# ù§ " +
      "<> zZ xX cC vV bB nN mM ,; .: -_",
  }],
  ["br", {
    title: "Portuguese (Brazil)",
    keys: "'\" 1! 2@ 3# 4$ 5% 6¨ 7& 8* 9( 0) -_ =+§ " +
      "qQ/ wW? eE° rR tT yY uU iI oO pP ´` [{ª " +
      "aA sS dD fF gG hH jJ kK lL çÇ ~^ ]}º " +
      "\\| zZ xX cC vV bB nN mM ,< .> ;:",
    dead: "^´`~¨",
  }],
  ["es", { title: "Spanish (Linux)", keys: SPANISH, dead: "^´`¨" }],
  ["es(windows)", { title: "Spanish (Windows)", keys: SPANISH, dead: "^´`~¨" }],
  ["se", {
    title: "Swedish",
    keys: '§½ 1! 2"@ 3#£ 4¤$ 5% 6& 7/{ 8([ 9)] 0=} +?\\ ´` ' +
      "qQ wW eE€ rR tT yY uU iI oO pP åÅ ¨^~ " +
      "aA sS dD fF gG hH jJ kK lL öÖ äÄ '* " +
      "<>| zZ xX cC vV bB nN mM ,; .: -_",
    dead: "^´`~¨",
  }],
]);

/** What each dead key makes on every system. An accent itself is followed by a space. */
const COMPOSED: Readonly<Record<string, string>> = {
  "^": "âêîôûÂÊÎÔÛ^",
  "`": "àèìòùÀÈÌÒÙ`",
  "~": "ãñõÃÑÕ~",
  "´": "áéíóúÁÉÍÓÚ",
  "¨": "äëïöüÄËÏÖÜ",
};

/** The keystrokes for each character that a layout has. */
export function keymapOf({ keys, dead = "" }: Layout): ReadonlyMap<string, readonly Keystroke[]> {
  const codes = ["Space", "Tab", "Enter", ...CODES];
  const strokes = [" ", "\t", "\n", ...keys.split(" ")].flatMap((levels, at) =>
    [...levels].map((character, level) => ({
      character,
      code: codes[at] ?? "",
      shift: level % 2 === 1,
      altGr: level > 1,
    }))
  ).filter(({ character }) => character !== UNUSED);
  const isDead = ({ character }: Keystroke): boolean => dead.includes(character);
  const keymap = new Map(strokes.filter((one) => !isDead(one)).map((one) => [one.character, [one]]));
  for (const accent of strokes.filter(isDead)) {
    for (const composed of COMPOSED[accent.character] ?? "") {
      const base = keymap.get(composed === accent.character ? " " : composed.normalize("NFD").charAt(0));
      if (base && !keymap.has(composed)) keymap.set(composed, [accent, ...base]);
    }
  }
  return keymap;
}
