// SPDX-License-Identifier: GPL-2.0-or-later
import { localVariables, withVariablesFile } from "../../domain_xml/copies/variables.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { variablesPath } from "../../model/paths.ts";
import type { FirmwareVariables } from "../../storage/firmware_variables.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";

/** Dependencies of {@link Variables}. */
export interface VariablesOptions {
  readonly hypervisor: Pick<Hypervisor, "definitionWithSecrets" | "define" | "domains">;
  readonly storage: { readonly variables: Pick<FirmwareVariables, "adopt" | "putAway"> };
  readonly log: Logger;
}

/** Moves the UEFI variables of this host's VMs to the shared storage, or aside when their VM has migrated. */
export class Variables {
  readonly #o: VariablesOptions;

  constructor(options: VariablesOptions) {
    this.#o = options;
  }

  /**
   * Copies the variables of a VM that is off to the shared storage, so that they are available on every host.
   * Does nothing if they are there. The old file is valid until the definition names the new one, so this may
   * be repeated after a crash.
   */
  async share(vm: string): Promise<void> {
    const { hypervisor, storage, log } = this.#o;
    const xml = await hypervisor.definitionWithSecrets(vm);
    const file = localVariables(xml);
    if (file === undefined) return;
    await storage.variables.adopt(vm, file);
    await hypervisor.define(withVariablesFile(xml, variablesPath(vm)), xml);
    log.info("took UEFI variables to shared storage", { vm, from: file });
    await this.putAway(vm, file);
  }

  /** Renames the variables that a VM left here when it migrated. */
  async leave(vm: string, xml: string | undefined): Promise<void> {
    const file = xml === undefined ? undefined : localVariables(xml);
    if (file === undefined) return;
    const isBack = (await this.#o.hypervisor.domains()).some(({ uuid }) => uuid === vm);
    if (!isBack) await this.putAway(vm, file);
  }

  /** Renames a file of variables that are elsewhere now. A failure is only logged. */
  async putAway(vm: string, file: string): Promise<void> {
    const { storage, log } = this.#o;
    try {
      const away = await storage.variables.putAway(file, `${MIGRATED}-${crypto.randomUUID().slice(0, 8)}`);
      if (away) log.info("put away UEFI variables that are elsewhere now", { vm, file: away });
    } catch (error) {
      logFailure(log, "warn", "cannot put away UEFI variables that are elsewhere now", error, { vm, file });
    }
  }
}

/** Part of the new file name. */
const MIGRATED = "migrated";

/** Whether the VM's variables are on this host. False if the definition cannot be parsed. */
export function hasLocalVariables(xml: string): boolean {
  return ifReadable(() => localVariables(xml)) !== undefined;
}
