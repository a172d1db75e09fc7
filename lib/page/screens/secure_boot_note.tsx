// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { BITLOCKER_WARNING } from "../../model/definition/firmware.ts";
import { isOff } from "../actions/definitions.ts";
import { call } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Note } from "../parts/basics.tsx";
import { vmWords } from "../parts/command_line.tsx";
import { FormDialog } from "../parts/form_dialog.tsx";
import { useFateOfFiles } from "../live/trash_hours.ts";
import { showDialog } from "../parts/overlays.tsx";

/** Offers Microsoft's CAs of 2023 to a VM that lacks them. */
export function SecureBootNote({ vm }: { readonly vm: VmRow }): JSX.Element | null {
  const { value } = useListed("GET /vms/{uuid}/secure-boot", { uuid: vm.uuid });
  if (value?.state !== "outdated") return null;
  return (
    <Note tone="warn">
      Secure Boot lacks Microsoft's CAs of 2023, so it refuses newer boot loaders.{" "}
      {cluster.mayOperate(vm) && (isOff(vm.uuid)
        ? <button type="button" onClick={() => enrollCas(vm, value.missing)}>Enroll the CAs</button>
        : "Stop the VM to enroll them.")}
    </Note>
  );
}

export function enrollCas(vm: VmRow, missing: readonly string[]): void {
  showDialog(() => <EnrollForm vm={vm} missing={missing} />);
}

function EnrollForm(
  { vm, missing }: { readonly vm: VmRow; readonly missing: readonly string[] },
): JSX.Element {
  const fate = useFateOfFiles(vm.host);
  return (
    <FormDialog
      title={`Enroll the CAs in ${vm.name}?`}
      action="Enroll"
      plan={() => ({
        call: call("POST /vms/{uuid}/secure-boot/enroll", { uuid: vm.uuid }),
        words: ["vm", "secure-boot", "enroll", ...vmWords([vm])],
        effects: [
          `It will trust ${missing.join(", ")}.`,
          `${BITLOCKER_WARNING}.`,
          `Its old UEFI variables ${fate}.`,
        ],
        done: "The CAs were enrolled.",
      })}
    />
  );
}
