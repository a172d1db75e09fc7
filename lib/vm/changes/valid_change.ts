// SPDX-License-Identifier: GPL-2.0-or-later
import { doubtAboutNets } from "../../model/definition/same_devices.ts";
import { type FieldIssue, fieldIssue, safeIssues, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { newNameProblem, validateVmdef } from "../../model/definition/validate.ts";
import type { Disk, Vmdef } from "../../model/vm.ts";
import { withOwnIdentity } from "../../model/definition/second_vm.ts";

/**
 * Checks what is new in a definition against the rules. Values that the VM has already are accepted, whoever
 * set them.
 * @param foreignDisks see UpdateSource. All rules apply to them but the one for extensions
 * @throws VirtxError invalid, which names the fields
 */
export function requireValidChange(def: Vmdef, old: Vmdef, foreignDisks: readonly string[] = []): void {
  const withExtension = (disk: Disk): Disk =>
    foreignDisks.includes(disk.path) ? { ...disk, path: `${disk.path}.qcow2` } : disk;
  const nameProblem = def.name === old.name ? undefined : newNameProblem(def.name);
  const issues = [
    ...validateVmdef({ ...def, osdisk: withExtension(def.osdisk), disks: def.disks.map(withExtension) }, old),
    ...unclearNets(def, old),
    ...nameProblem === undefined ? [] : [{ field: "name", message: nameProblem }],
  ].map(({ field, message }) => ({ field: `vmdef.${field}`, message }));
  if (issues.length > 0) {
    throw new VirtxError("invalid", msg`Cannot change VM "${old.name}"`, { issues: safeIssues(issues) });
  }
}

/** The same for a clone, which may have whatever its original has. @throws VirtxError invalid */
export function requireValidClone(def: Vmdef, original: Vmdef): void {
  const issues = validateVmdef(def, withOwnIdentity(original, def.name, original.cloud_init))
    .map(({ field, message }) => ({ field: `vmdef.${field}`, message }));
  if (issues.length > 0) {
    throw new VirtxError("invalid", msg`Cannot clone VM "${original.name}"`, { issues: safeIssues(issues) });
  }
}

function unclearNets({ nets }: Vmdef, old: Vmdef): readonly FieldIssue[] {
  const { entries = [], devices = [] } = doubtAboutNets(old.nets, nets) ?? {};
  const message = msg`must say which NIC stays: ${safe(devices.map(({ mac }) => mac).join(" or "))}`;
  return entries.map((net) => (fieldIssue(`nets[${nets.indexOf(net)}].mac`, message)));
}
