// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What is read from the words of a text that has no fields: a plain string, or one that was stored without
 * them. No other file may do that.
 */

/** What could not be done, as in `Cannot start VM "web"`. Empty if the text does not begin with that. */
export function plainHeading(text: string): string {
  return /^Cannot .*?(?=: )|^Cannot [^:]*$/.exec(text)?.[0] ?? "";
}

/** The VMs that a text calls so, in their order. */
export function plainVmNames(text: string): readonly string[] {
  return Array.from(text.matchAll(/\bVM "([^"]+)"/g), ([, name = ""]) => name);
}

/** Such a text must read the same for a hidden VM as for a missing one. */
export function saysNoSuchVm(text: string): boolean {
  return /^Cannot [^":]+: there is no such VM|^(Cannot [^"]*: t|T)here is no VM [0-9a-f-]{36}$/.test(text);
}

/**
 * Whether virtxd, and not libvirt, has written why a migration ended, so that its VM's team may read it. The
 * record in a VM's metadata has only the text.
 */
export function isOwnMigrationEnd(reason: string): boolean {
  return isGivenUpMigration(reason) || /^(aborted on request|interrupted)$/.test(reason);
}

/** Whether the reason in that record had the code `migration_given_up`. */
export function isGivenUpMigration(reason: string): boolean {
  return reason.startsWith("given up: ");
}
