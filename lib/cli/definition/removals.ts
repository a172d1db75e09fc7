// SPDX-License-Identifier: GPL-2.0-or-later
/** What a definition file takes away from a VM by leaving it out. */
import { matchDisks, matchNets, removedDisks } from "../../model/definition/same_devices.ts";
import { allDisks, ownsStorage, type Vmdef } from "../../model/vm.ts";
import { keysOfNet, namesOfDisk, namesOfNet } from "./device_names.ts";
import type { DefinitionFlags } from "./flags.ts";
import { networkOf } from "../../model/network.ts";

export interface Removal {
  /** "disk /vms/ds/web1/disk1.qcow2". */
  readonly what: string;
  /** The guest loses its data: a new disk takes the place of its own, or the TPM goes with its keys. */
  readonly losesData?: boolean;
}

/** The removals that no flag names. */
export function unnamedRemovals(old: Vmdef, def: Vmdef, flags: DefinitionFlags): readonly Removal[] {
  const [diskAt, netAt] = [matchDisks(allDisks(old), allDisks(def)), matchNets(old.nets, def.nets)];
  const losesData = allDisks(def).some((disk, at) =>
    diskAt[at] === -1 && ownsStorage(disk) && disk.size > 0 && (disk.source ?? disk.backup) === undefined
  );
  const disks = removedDisks(allDisks(old), allDisks(def)).filter((disk) =>
    !flags.removeDisk?.some((name) => namesOfDisk(disk).includes(name))
  );
  const nets = old.nets.filter((net, at) =>
    !netAt.includes(at) && !flags.removeNet?.some((name) => namesOfNet(net).includes(name))
  );
  const custom = old.custom.filter(({ name }) =>
    def.custom.every((field) => field.name !== name) && !flags.removeCustom?.includes(name)
  );
  const mappings = flags.hardware?.mappings ? [] : old.mappings ?? [];
  const cloudInit = Object.keys(old.cloud_init ?? {})
    .filter((key) => !(key in { ...def.cloud_init, ...flags.cloudInit }));
  const isUnprotected = old.deletion_protection && !def.deletion_protection &&
    flags.hardware?.deletion_protection === undefined;
  return [
    ...disks.map(({ path }) => ({ what: `disk ${path}`, losesData })),
    ...nets.map((net) => ({ what: `NIC ${net.mac} on ${networkOf(net) ?? net.name}` })),
    ...old.tpm && !def.tpm && flags.tpm !== false ? [{ what: "the TPM", losesData: true }] : [],
    ...mappings.filter((name) => !def.mappings?.includes(name)).map((name) => ({ what: `mapping ${name}` })),
    ...cloudInit.map((key) => ({ what: `cloud_init.${key}` })),
    ...old.user_data && !def.user_data && !flags.hardware?.user_data ? [{ what: "the user-data" }] : [],
    ...custom.map(({ name }) => ({ what: `custom field ${name}` })),
    ...isUnprotected ? [{ what: "the deletion protection" }] : [],
  ];
}

/** Drops the --remove flags for what the file has removed already. */
export function withoutDoneRemovals(flags: DefinitionFlags, old: Vmdef, file: Vmdef): DefinitionFlags {
  const left = (named: readonly string[] | undefined, namesIn: (def: Vmdef) => readonly string[]) =>
    named?.filter((name) => namesIn(file).includes(name) || !namesIn(old).includes(name));
  // The file may give the name to a new device.
  const paths = flags.removeDisk?.map((name) =>
    allDisks(old).find((disk) => namesOfDisk(disk).includes(name))?.path || name
  );
  const macs = flags.removeNet?.map((name) =>
    old.nets.find((net) => keysOfNet(net).includes(name))?.mac ?? name
  );
  return {
    ...flags,
    removeDisk: left(paths, (def) => allDisks(def).flatMap(namesOfDisk)),
    removeNet: left(macs, ({ nets }) => nets.flatMap(namesOfNet)),
    removeCustom: left(flags.removeCustom, ({ custom }) => custom.map(({ name }) => name)),
  };
}
