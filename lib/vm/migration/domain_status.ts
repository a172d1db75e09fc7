// SPDX-License-Identifier: GPL-2.0-or-later
import { DomainState, JobOperation } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import type { DomainStatus } from "../../wire/migrations.ts";

/** The values of virDomainPausedReason and virDomainRunningReason that concern migrations. */
const Paused = { migration: 2, postcopy: 12, postcopyFailed: 13 } as const;
const Running = { postcopy: 10, postcopyFailed: 11 } as const;

const ABSENT: DomainStatus = { presence: "absent", persistent: false, migrating: false };

/**
 * The status of a VM in this host's libvirt, or in another host's.
 *
 * @param leaving whether the VM is migrating away from there: libvirt itself does not tell the two ends apart
 * @throws VirtxError the error of libvirt
 */
export async function domainStatus(
  hypervisor: Pick<Hypervisor, "domains" | "isActive" | "job" | "state">,
  uuid: string,
  leaving: boolean,
): Promise<DomainStatus> {
  const domain = (await hypervisor.domains()).find((known) => known.uuid === uuid);
  if (domain === undefined) return ABSENT;
  const { persistent } = domain;
  try {
    if (!await hypervisor.isActive(uuid)) return { presence: "off", persistent, migrating: false };
    // Ask for the job first. Asked for last, it could end in between, and the state would be outdated.
    const migrating = (await hypervisor.job(uuid))?.operation === JobOperation.migrationOut;
    const { state, reason } = await hypervisor.state(uuid);
    return { presence: presenceOf(state, reason, leaving), persistent, migrating };
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    if (error.kind === "not_found") return ABSENT;
    // The guest may have ended in between.
    if (error.kind === "refused" && !await hypervisor.isActive(uuid)) {
      return { presence: "off", persistent, migrating: false };
    }
    throw error;
  }
}

/** What a state of libvirt and its reason (virDomainGetState) mean. See {@link domainStatus}. */
export function presenceOf(state: number, reason: number, leaving: boolean): DomainStatus["presence"] {
  switch (state) {
    case DomainState.shutoff:
      return "off";
    case DomainState.running:
      return reason === Running.postcopy || reason === Running.postcopyFailed ? "halved" : "running";
    case DomainState.paused:
      if (reason === Paused.postcopy || reason === Paused.postcopyFailed) return "halved";
      if (reason === Paused.migration) return leaving ? "outgoing" : "incoming";
      return "paused";
    case DomainState.blocked:
    case DomainState.shutdown:
      return "running";
    default: // crashed or suspended, with its QEMU process
      return "paused";
  }
}
