// SPDX-License-Identifier: GPL-2.0-or-later
import { isKeptDisk, isKeptNet } from "../../model/definition/kept.ts";
import type { FieldIssue } from "../../model/error.ts";
import type { Backup } from "../../model/storage/backup.ts";
import { allDisks, namedDisks, type Vmdef } from "../../model/vm.ts";
import type { DefinitionFlags } from "./flags.ts";
import { withoutMedia } from "./restore.ts";
import { reconnectedNets } from "./restored_nets.ts";

/** Connects the NICs as the flags say, and leaves out what only virsh can give a VM. */
export function portable(
  def: Vmdef,
  { vmdef }: Backup,
  flags: Pick<DefinitionFlags, "name" | "net" | "removeNet">,
  warn: (text: string) => void,
): Vmdef {
  const local = allDisks(def).filter(isKeptDisk).map(({ path }) => path), rest = withoutMedia(def, local);
  const all = reconnectedNets({ ...rest, nets: vmdef.nets }, flags.net ?? [], flags.removeNet ?? []);
  for (const path of local) warn(`${path} is left out: it is in no pool`);
  for (const { name } of all.filter(isKeptNet)) {
    warn(`the NIC on ${name} is left out; --net connects it elsewhere`);
  }
  const taken = flags.name === undefined ? [] : vmdef.nets;
  const nets = all.filter((net) => !isKeptNet(net)).map((net) => {
    const original = taken.find(({ mac }) => mac === net.mac), { ip, ...others } = net;
    return original ? { ...ip === original.ip ? others : net, mac: "" } : net;
  });
  return { ...rest, nets };
}

/** Leaves out the CDs and shared disks that the host cannot attach. A backup has only their paths. */
export async function withUsableMedia(
  def: Vmdef,
  dryRun: () => Promise<{ readonly obstacles: readonly FieldIssue[] } | undefined>,
  warn: (text: string) => void,
): Promise<Vmdef> {
  const media = namedDisks(def).filter(([, { path, backup }]) => path !== "" && !backup);
  if (media.length === 0) return def;
  const verdict = await dryRun();
  const missing = media.filter(([name, { path }]) => {
    const obstacle = verdict?.obstacles.find(({ field }) => field === `${name}.path`);
    if (obstacle) warn(`${path} is left out: ${obstacle.message}`);
    return obstacle;
  });
  return withoutMedia(def, missing.map(([, { path }]) => path));
}
