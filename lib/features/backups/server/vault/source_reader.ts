// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "../../../../wire/zod.ts";
import type { SourceBackup } from "../../model/vault.ts";
import type * as protocol from "../../schema/vault_protocol.ts";

export type Catalog = z.DataOf<typeof protocol.Catalog>;
export type ExtentsRequest = z.DataOf<typeof protocol.ExtentsRequest>;
export type Extents = z.DataOf<typeof protocol.Extents>;
export type ReadRequest = z.DataOf<typeof protocol.ReadRequest>;
export type StateRequest = z.DataOf<typeof protocol.StateRequest>;

/**
 * All that a vault's key can read. BackupExports answers it at the source, and SourceLink asks it from afar.
 */
export interface SourceReader {
  /** A page of the VMs that have backups. */
  catalog(after: string | undefined): Promise<Catalog>;
  /** @throws VirtxError no_such_backup; conflict: it is damaged */
  describe(vm: string, backup: SourceBackup): Promise<protocol.Description>;
  /** What the vault needs of one window of a disk. */
  extents(vm: string, request: ExtentsRequest): Promise<Extents>;
  /** The clusters of some ranges as frames, except those that match their digests. */
  read(vm: string, request: ReadRequest): Promise<Uint8Array<ArrayBuffer>>;
  /** The domain XML, UEFI variables or TPM state. */
  state(vm: string, request: StateRequest): Promise<Uint8Array<ArrayBuffer>>;
}
