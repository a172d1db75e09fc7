// SPDX-License-Identifier: GPL-2.0-or-later
import type { MigrationRecords } from "../../registry/migration_record.ts";
import type { VmRecords } from "../../registry/ownership.ts";
import type { Registry } from "../../registry/registry.ts";

/** Where the shared storage says which host has a VM. */
interface HostEvidence {
  /** Hosts of the prototype write only this. */
  readonly registry: Pick<Registry, "of" | "everywhere">;
  readonly vmRecords: Pick<VmRecords, "read">;
  readonly migrations: Pick<MigrationRecords, "leadingTo">;
}

/**
 * Returns the first claimant that has the VM according to the shared storage. If there is none, returns any
 * host that has it according to the storage, or undefined.
 */
export async function recordedHost(
  { registry, vmRecords, migrations }: HostEvidence,
  vm: string,
  claimants: readonly string[],
): Promise<string | undefined> {
  let record: ReturnType<VmRecords["read"]> | undefined;
  // Mostly the first file that is read suffices. The record costs several calls, and is read once at most.
  const holder = async () => (await (record ??= vmRecords.read(vm)))?.value?.host;
  for (const host of claimants) {
    const isConfirmed = await registry.of(host).read(vm) !== undefined || await holder() === host ||
      (await migrations.leadingTo(host, vm)).length > 0;
    if (isConfirmed) return host;
  }
  return await holder() ?? (await registry.everywhere(vm))[0]?.host;
}
