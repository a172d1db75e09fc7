// SPDX-License-Identifier: GPL-2.0-or-later
/** A shell line that prints what a command shows at a wide terminal, without colours. */
export function atTerminal(command: string): string {
  return `NO_COLOR=1 script -qec 'stty cols 200 rows 50 -onlcr; ${command} 2>/dev/null' /dev/null </dev/null`;
}
