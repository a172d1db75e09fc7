// SPDX-License-Identifier: GPL-2.0-or-later
/** What `virtx vm modernize` does with a VM, or has done. */
export interface Modernization {
  /** In their order. None if the VM is up to date. */
  readonly steps: readonly {
    /** Stays the same between versions: `uefi_variables`, `balloon`. Later versions have more. */
    readonly name: string;
    /** What it does, in words. */
    readonly what: string;
  }[];
  /** Why the steps cannot be taken now, each with what to do. */
  readonly obstacles: readonly string[];
  /** What no step can change. */
  readonly warnings: readonly string[];
}
