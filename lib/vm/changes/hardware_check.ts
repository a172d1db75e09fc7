// SPDX-License-Identifier: GPL-2.0-or-later
/** Applies this host's offer (model/definition/host_offer.ts) to the domain XML of a plan. */
import { hardwareNeedsInXml } from "../../domain_xml/checks/hardware_needs.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { type HardwareLack, lackMessage } from "../../model/definition/host_offer.ts";
import { type FieldIssue, fieldIssue } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { coded } from "../../model/message_codes.ts";
import type { DefinitionObstacle } from "./obstacles.ts";
import { installCommand } from "../../posix/distribution.ts";

/** Exit codes are part of the interface: these are usage errors, and the others are refusals by libvirt. */
const INVALID_KINDS: readonly string[] = ["machine", "firmware", "tpm"];

/** libvirt stores no definition with such a part, even if the VM has it already. */
const VALIDATED_KINDS: readonly string[] = [
  "machine",
  "video",
  "graphics",
  "tpm",
  "scsi",
  "redirdev",
  "smartcard",
];

/**
 * What the VM lacked before is only a warning where libvirt allows that, so that it can still be changed.
 * @param oldXml the VM's present definition
 * @throws VirtxError if libvirt is unreachable
 */
export async function checkHardware(
  { offers }: Pick<Hypervisor, "offers">,
  xml: string,
  oldXml?: string,
): Promise<{ readonly obstacles: readonly DefinitionObstacle[]; readonly warnings: readonly FieldIssue[] }> {
  const lacks = await offers.lacks(hardwareNeedsInXml(xml));
  const before = lacks.length > 0 && oldXml !== undefined
    ? await offers.lacks(hardwareNeedsInXml(oldXml))
    : [];
  const isTolerated = ({ kind, model }: HardwareLack): boolean =>
    !VALIDATED_KINDS.includes(kind) && before.some((old) => old.kind === kind && old.model === model);
  return {
    obstacles: lacks.filter((lack) => !isTolerated(lack)).map((lack) => ({
      code: INVALID_KINDS.includes(lack.kind) ? "invalid" : "refused",
      ...fieldIssue(lack.field, lackMessage(withInstallCommand(lack))),
    })),
    warnings: lacks.filter(isTolerated).map((lack) =>
      fieldIssue(lack.field, coded("cannot_start", msg`it cannot start here: ${lackMessage(lack)}`))
    ),
  };
}

function withInstallCommand(lack: HardwareLack): HardwareLack {
  return lack.package ? { ...lack, remedy: msg`${safe(installCommand([lack.package]))}` } : lack;
}
