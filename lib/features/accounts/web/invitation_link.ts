// SPDX-License-Identifier: GPL-2.0-or-later
export function invitationIn(hash: string): string | undefined {
  return /^#invite=(\w+)/.exec(hash)?.[1];
}
