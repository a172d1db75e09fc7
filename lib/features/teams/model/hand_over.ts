// SPDX-License-Identifier: GPL-2.0-or-later
/** Handing VMs to a team is a change of their tags. Its effects name all that goes with them. */
import type { TagChange, Team } from "../../../model/api.gen.ts";
import { matchesPattern, type VmScope } from "../../../model/access/vm_scope.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Vmdef } from "../../../model/vm.ts";

/** A team always has a tag, which is `team=NAME` unless its scope has another. */
export function withTeamTag(name: string, scope: VmScope): VmScope & Pick<Required<VmScope>, "custom"> {
  return { ...scope, custom: scope.custom ?? { name: "team", value: name } };
}

/** Gives a VM the tag of a team, and removes those of all other teams. @throws VirtxError conflict */
export function handOverChange(
  vm: { readonly name: string; readonly host: string; readonly customs: Vmdef["custom"] },
  { name, scope }: Team,
  teams: readonly Team[],
): TagChange {
  const refusal = `Cannot hand VM "${vm.name}" to team "${name}"`;
  if (scope.name !== undefined && !matchesPattern(vm.name, scope.name)) {
    throw new VirtxError("conflict", `${refusal}: its VMs are called ${scope.name}; rename the VM first`);
  }
  if (scope.hosts?.includes(vm.host) === false) {
    throw new VirtxError("conflict", `${refusal}: it is limited to other hosts; migrate the VM first`);
  }
  const set = scope.custom ? [scope.custom] : [];
  const former = vm.customs.filter((tag) =>
    tag.name !== scope.custom?.name &&
    teams.some(({ scope: { custom } }) => custom?.name === tag.name && custom.value === tag.value)
  );
  return { set, remove: former.map((tag) => tag.name) };
}
