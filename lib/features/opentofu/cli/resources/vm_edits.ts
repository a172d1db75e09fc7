// SPDX-License-Identifier: GPL-2.0-or-later
/** What the edits of a VM's configuration lead to. See Driver. */
import { Field } from "../../../../cli/definition/field.ts";
import { DISK_MAX_MIB } from "../../../../model/limits.ts";
import { Issues } from "../../../../model/rules.ts";
import { allDisks, ownsStorage } from "../../../../model/vm.ts";
import { formatSize } from "../../../../model/sizes.ts";
import { isValues, type Value, type Values } from "../protocol/values.ts";
import type { Edit } from "../schema/inspect.ts";
import type { Attempt, FixedEdit } from "./driver.ts";
import { withoutSubject } from "./report.ts";
import type { IgnoredChoice } from "../../../../cli/definition/existing_vm.ts";

/** The attributes behind each choice that the planner may ignore. */
const CAUSES: Readonly<Record<IgnoredChoice, readonly string[]>> = {
  image: ["image", "template", "disk", "osdisk"],
  place: ["pool", "path", "disk", "osdisk"],
  host: ["host"],
};

/** The attributes of a NIC that have no effect on its addresses. */
const NIC_TUNING = ["firewall", "bandwidth", "queues", "mtu", "model", "link"];

function isOf({ path }: Edit, ...names: readonly string[]): boolean {
  return names.includes(String(path.at(-1)));
}

export async function fixedEdits(
  { edits, step, newWarnings, ignored }: Attempt,
): Promise<readonly FixedEdit[]> {
  const found: FixedEdit[] = [];
  const blame = (causes: readonly string[], why: string, among: readonly Edit[] = edits): void => {
    const edit = among.find((edit) => isOf(edit, ...causes));
    if (edit) {
      found.push({ path: edit.path, reason: `cannot be changed in place: ${why.replace(/\.$/, "")}` });
    }
  };
  for (const warning of await newWarnings()) {
    const choice = ignored.get(warning);
    if (choice) blame(CAUSES[choice], withoutSubject(warning));
  }
  const { def, now } = step.vm ?? {};
  // A disk that was enlarged by hand is no reason to replace its VM, so the edit must be of that very size.
  const reductions = edits.filter((edit) =>
    edit.path[0] !== "memory" && isOf(edit, "size") && mibOf(edit.after) < mibOf(edit.before)
  );
  for (const disk of def && now ? allDisks(def).filter(ownsStorage) : []) {
    const old = now && allDisks(now.def).find(({ path }) => path === disk.path);
    if (old === undefined) continue;
    if (disk.size < old.size) {
      const own = reductions.filter(({ before, after }) =>
        mibOf(before) === old.size && mibOf(after) === disk.size
      );
      blame(["size"], `the disk has ${formatSize(old.size)} and cannot shrink`, own);
    }
    if (old.prov && disk.prov && disk.prov !== old.prov) blame(["provisioning"], "the disk exists");
  }
  return found;
}

/** NaN unless it is a size. */
function mibOf(size: Value | undefined): number {
  return typeof size === "string" && new Field(new Issues(), "", size).size(0, DISK_MAX_MIB) || NaN;
}

export function regenerates(name: string, edit: Edit): boolean {
  const [edited] = edit.path;
  if (name !== "net") return ["disk", "osdisk", "preset", "template"].includes(String(edited));
  if (edited === "net") return !isOf(edit, ...NIC_TUNING);
  return edited === "cloud_init" && isOf(edit, "cloud_init", "address", "extra_addresses");
}

export function changingOutputs(edits: readonly Edit[], prior: Values, planned: Values): readonly string[] {
  const isEdited = (...names: string[]): boolean => edits.some(({ path }) => names.includes(String(path[0])));
  const nets: readonly Value[] = Array.isArray(planned.net) ? planned.net : [];
  const areAssigned = nets.length > 0 && nets.every((net) => isValues(net) && typeof net.ip === "string");
  const hasStatics = [prior, planned].some(({ cloud_init }) =>
    isValues(cloud_init) ? cloud_init.address !== null : cloud_init !== null
  );
  const isReaddressed = isEdited("preset") ||
    edits.some((edit) => regenerates("net", edit) && (edit.path[0] === "net" || hasStatics));
  const mayStart = planned.state !== "stopped" && isEdited("state", "wait_for_address");
  return [
    "needs_restart",
    ...isEdited("state") ? ["current_host"] : [], // a start can choose another host
    ...isReaddressed || mayStart && !areAssigned ? ["addresses"] : [],
  ];
}
