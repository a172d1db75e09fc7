// SPDX-License-Identifier: GPL-2.0-or-later
/** OEM strings and tags can have credentials, which only those who may change the VM read. */
import type { Principal } from "../../model/access/principal.ts";
import { isInScope, type Scoped } from "../../model/access/vm_scope.ts";
import type { Smbios } from "../../model/hardware.ts";
import { HIDDEN, mayHaveSecretTag, shownTag, shownTagText } from "../../model/secret_values.ts";
import type { CustomField } from "../../model/vm.ts";

/** Whether a user gets placeholders for the secrets of a VM. */
export type HidesSecrets = (vm: Scoped) => boolean;

/** A definition, an entry of the trash, the fields of a VM in a list, or the flags of a preset. */
interface Tagged {
  readonly name?: string;
  readonly custom?: CustomField | readonly (CustomField | string)[];
  readonly customs?: readonly CustomField[];
  readonly smbios?: Smbios;
}

/** Undefined if the principal may change every VM that it sees. */
export function secretsHiddenFrom(principal: Principal | undefined): HidesSecrets | undefined {
  if (principal?.kind !== "user") return undefined;
  const { role, scope } = principal;
  if (role === "viewer") return () => true;
  const seesOthers = scope !== undefined && !scope.private && (scope.name ?? scope.custom) !== undefined;
  return seesOthers ? (vm) => !isInScope(vm, scope) : undefined;
}

/** A VM with placeholders for the secrets in its tags. It is the same object if nothing is hidden. */
export function withShownTags<Vm extends Scoped>(vm: Vm, hides: HidesSecrets): Vm {
  const hasSecret = vm.custom.some((tag) => shownTag(tag) !== tag);
  return hasSecret && hides(vm) ? { ...vm, custom: vm.custom.map(shownTag) } : vm;
}

/** JSON with placeholders for the secrets of VMs, wherever it has them. */
export function withoutSecrets(json: string, hides: HidesSecrets): string {
  if (!json.includes('"oem"') && !mayHaveSecretTag(json)) return json;
  const hide = (_key: string, value: Tagged | null): unknown => {
    if (!value?.custom) return value;
    const { name = "", custom, customs, smbios } = value;
    const tags = (customs ?? [custom].flat()).filter((tag) => typeof tag !== "string");
    if (!hides({ name, custom: tags })) return value;
    const shown = [custom].flat().map((tag) => typeof tag === "string" ? shownTagText(tag) : shownTag(tag));
    return {
      ...value,
      custom: Array.isArray(custom) ? shown : shown[0],
      ...customs && { customs: customs.map(shownTag) },
      ...smbios?.oem && { smbios: { ...smbios, oem: smbios.oem.map(() => HIDDEN) } },
    };
  };
  return JSON.stringify(JSON.parse(json, hide));
}
