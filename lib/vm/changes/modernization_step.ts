// SPDX-License-Identifier: GPL-2.0-or-later

/**
 * One thing that an old VM lacks and a new one has. All steps of a VM are one change in the journal, so they
 * take effect together or not at all.
 */
export interface Step {
  readonly name: string;
  readonly what: string;
  /** Why it cannot be taken, with what to do. */
  readonly obstacle?: string | undefined;
  /** Whether the VM must be off. Otherwise a guest gets it at its next start. */
  readonly needsOff?: boolean;
  /** What may surprise afterwards. */
  readonly warning?: string | undefined;
  /** Returns the VM's new UEFI variables. The old ones go to the trash. */
  variables?(): Promise<Uint8Array<ArrayBuffer>>;
  /** Returns the new definition. It may be called several times, and changes nothing. */
  edit(xml: string): string;
  /** Makes what the new definition needs. The old one must stay valid, because the change may be undone. */
  prepare?(): Promise<void>;
  /** Throws to undo the change, when libvirt has the new definition. */
  verify?(): Promise<void>;
  /** Removes what the old definition needed. It must not fail, and a crash may leave it out. */
  tidy?(): Promise<void>;
}
