// SPDX-License-Identifier: GPL-2.0-or-later
import { hasLocalTpm } from "../../domain_xml/left_behind.ts";
import { localVariables, withVariablesFile } from "../../domain_xml/variables.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { variablesPath } from "../../model/paths.ts";
import type { Storage } from "../../storage/storage.ts";
import type { Variables } from "./variables.ts";

/** What the steps work with. */
export interface StepParts {
  readonly hypervisor: Pick<Hypervisor, "isActive" | "liveXml" | "kept">;
  readonly storage: Pick<Storage, "variables">;
  readonly variables: Pick<Variables, "putAway">;
}

/**
 * One thing that an old VM lacks and a new one has. All steps of a VM are one change in the journal, so they
 * take effect together or not at all.
 */
export interface Step {
  readonly name: string;
  readonly what: string;
  /** Why it cannot be taken, with what to do. */
  readonly obstacle?: string | undefined;
  /** Returns the new definition. It may be called several times, and changes nothing. */
  edit(xml: string): string;
  /** Makes what the new definition needs. The old one must stay valid, because the change may be undone. */
  prepare?(): Promise<void>;
  /** Throws to undo the change, when libvirt has the new definition. */
  verify?(): Promise<void>;
  /** Removes what the old definition needed. It must not fail, and a crash may leave it out. */
  tidy?(): Promise<void>;
}

/** Each returns its step if the VM needs it. A new step is one more entry. */
const STEPS: readonly ((parts: StepParts, vm: string, xml: string) => Promise<Step | undefined>)[] = [
  shareVariables,
];

/** The steps that a VM of this host needs. */
export async function stepsFor(parts: StepParts, vm: string, xml: string): Promise<readonly Step[]> {
  return (await Promise.all(STEPS.map((find) => find(parts, vm, xml)))).filter((step) => step !== undefined);
}

/** What stays on the VM's host, whatever steps are taken. */
export function leftAsItIs(xml: string): readonly string[] {
  return hasLocalTpm(xml)
    ? ["the state of its TPM stays on its host, so high availability can only restart it there"]
    : [];
}

async function shareVariables(
  { hypervisor, storage, variables }: StepParts,
  vm: string,
  xml: string,
): Promise<Step | undefined> {
  const file = localVariables(xml);
  if (file === undefined) return undefined;
  const objection = await storage.variables.objection(file);
  const hasSnapshots = (await hypervisor.kept(vm)).snapshots > 0;
  return {
    name: "uefi_variables",
    what: `move its UEFI variables from ${file} to ${variablesPath(vm)}`,
    obstacle: objection !== undefined
      ? `it has ${objection}`
      : hasSnapshots
      ? `its snapshots name the old file of its UEFI variables; delete them first (virsh snapshot-list ${vm})`
      : undefined,
    edit: (xml) => withVariablesFile(xml, variablesPath(vm)),
    prepare: () => storage.variables.adopt(vm, file),
    async verify() {
      // Such a guest writes to the old file, so the copy would be outdated.
      if (await hypervisor.isActive(vm) && localVariables(await hypervisor.liveXml(vm)) !== undefined) {
        throw new VirtxError("conflict", "other tools have started it meanwhile; stop it first");
      }
    },
    tidy: () => variables.putAway(vm, file),
  };
}
