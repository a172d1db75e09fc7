// SPDX-License-Identifier: GPL-2.0-or-later
/** How users' names are written in a suggested command. */
import { isUuid } from "./uuid.ts";

/** What the user has to replace. */
export const PLACEHOLDER = /^(VM|NAME|POOL\/NAME|<.*>)$/;
const SHELL_WORD = /^[\w/][\w@%+=:,./-]*(?<![,.:])$/;

/** How a command names something: by its UUID if a shell or the CLI would misread the name. */
export function operandFor<Uuid extends string | undefined>(name: string, uuid: Uuid): string | Uuid {
  const isAmbiguous = PLACEHOLDER.test(name) || isUuid(name);
  return SHELL_WORD.test(name) ? isAmbiguous && uuid || name : uuid;
}

/** Quotes a value unless a shell would read it as it is. */
export function shellWord(value: string): string {
  if (/^[\p{L}\p{N}_@%+=:,./[\]-]+$/u.test(value)) return value;
  return /["$`\\!]/.test(value) ? `'${value.replaceAll("'", `'\\''`)}'` : `"${value}"`;
}
