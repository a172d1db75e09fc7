// SPDX-License-Identifier: GPL-2.0-or-later
import { chipsetOf } from "../../model/cluster/machine_type.ts";
import { DiskBus, enumName, NetModel, NetType } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { withNeededLimits, withStrictLimits } from "../../model/definition/recreation.ts";
import { type ImportedNic, nicWarning, type OvaProposal } from "../../model/storage/ova.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { Issues } from "../../model/rules.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { withOwnIdentity } from "../../model/definition/second_vm.ts";
import { keyedNet, pairs } from "./flag_values.ts";
import { type DefinitionFlags, definitionFromFlags } from "./flags.ts";
import { fileName, vmDirectory } from "../../model/definition/new_paths.ts";

/** Applies flags to the proposal of an import. @throws VirtxError invalid */
export function importedDefinition(
  { vmdef: found, nics = [], cds = [], uuid, warnings }: OvaProposal,
  flags: DefinitionFlags,
  keepsIds: boolean,
): { readonly vmdef: Vmdef; readonly warnings: readonly string[] } {
  const { name = found.name } = flags;
  const renamed = { ...keepsIds ? found : withOwnIdentity(found, name), name };
  const isUefi = flags.firmware === "uefi" || flags.secureBoot === true;
  const machine = flags.hardware?.machine ?? found.machine ?? (isUefi ? "q35" : "pc");
  const losesIde = chipsetOf(String(machine)) === "q35" &&
    allDisks(found).some(({ bus }) => bus === DiskBus.ide);
  const [osdisk = found.osdisk, ...disks] = [...allDisks(renamed), ...flags.cdrom?.length ? [] : cds].map((
    disk,
  ) => ({
    ...disk,
    ...losesIde && disk.bus === DiskBus.ide && { bus: DiskBus.sata },
    path: name === found.name || disk.path === "" ? disk.path : `${vmDirectory(name)}/${fileName(disk.path)}`,
  }));
  // A trusted export has its networks, unless --net chooses others.
  const isConnected = found.nets.length > 0 && !flags.net?.length;
  const { net, connected } = isConnected ? { net: [], connected: nics } : connect(nics, flags, keepsIds);
  const base = { ...renamed, osdisk, disks, ...!isConnected && { nets: [], vlanid: 0 } };
  // The NICs arrive as flags, but the VM has had them, so limits of shape only apply to the other changes.
  const nets = nics.map(({ network, ...nic }) => ({
    ...nic,
    name: network,
    nettype: NetType.bridge,
  }));
  const former = { ...base, name: found.name, nets: isConnected ? base.nets : nets };
  const described = definitionFromFlags({ ...flags, net }, withStrictLimits(base), former);
  const vmdef = definitionFromFlags({}, withNeededLimits(described));
  const changed = connected.filter(({ mac }) =>
    mac && !keepsIds && vmdef.nets.every((net) => net.mac !== mac)
  );
  return {
    vmdef,
    warnings: [
      ...warnings.filter((line) => nics.every((nic) => nicWarning(nic) !== line)),
      ...nics.filter((nic) => !connected.includes(nic)).map(nicWarning),
      ...losesIde ? ["q35 has no IDE, so its disks move to SATA; the guest needs that driver to boot"] : [],
      ...uuid && !keepsIds ? ["it gets a new SMBIOS UUID; --keep-ids keeps it"] : [],
      ...found.cloud_init?.address && !vmdef.cloud_init?.address
        ? ["its static address is left out; --keep-ids keeps it"]
        : [],
      ...changed.map(({ mac }) => `its NIC ${mac} gets a new MAC address; --keep-ids keeps it`),
    ],
  };
}

/** The parameter `datastores` of OvaGet for these values of --datastore. @throws VirtxError invalid */
export function datastoresParameter(values: readonly string[]): string | undefined {
  const directories = new Map<string, string>();
  for (const value of values) {
    const [, name, directory] = /^(.+?)=(\/.*?)\/?$/.exec(value) ?? [];
    if (!name || !directory) {
      throw new VirtxError("invalid", `--datastore must be like NAME=${IMAGES_ROOT}/esxi, not "${value}"`);
    }
    if (directories.has(name)) throw new VirtxError("invalid", `--datastore names "${name}" twice`);
    directories.set(name, directory);
  }
  return values.length > 0 ? JSON.stringify(Object.fromEntries(directories)) : undefined;
}

/** Completes each --net from the NIC that it stands for: by `from=`, or else by position. */
function connect(
  nics: readonly ImportedNic[],
  { net: flags = [], vlan }: DefinitionFlags,
  keepsIds: boolean,
): { net: string[]; connected: ImportedNic[] } {
  const issues = new Issues(), tables = flags.map((text) => pairs(issues, "--net", keyedNet(text)));
  const networks = [...new Set(nics.map(({ network }) => network))];
  for (const [at, { from }] of tables.entries()) {
    if (from === undefined) continue;
    issues.check(networks.includes(from), "--net from", `must be one of ${JSON.stringify(networks)}`);
    issues.check(tables.findIndex((one) => one.from === from) === at, "--net from", `names "${from}" twice`);
  }
  if (issues.found.length > 0) {
    throw new VirtxError("invalid", "Cannot connect its NICs", { issues: issues.found });
  }
  const positional = tables.filter(({ from }) => from === undefined), connected: ImportedNic[] = [];
  const completed = nics.flatMap((nic) => {
    const { network, mac, model, trunk, ip, extra_ips, firewall, ...settings } = nic;
    const table = tables.find(({ from }) => from === network) ?? positional.shift();
    if (!table) return [];
    connected.push(nic);
    return {
      ...settings,
      ...vlan !== undefined && { vlan: undefined },
      model: enumName(NetModel, model),
      ...trunk?.length && { trunk: trunk.join("+") },
      ...settings.bandwidth && { bandwidth: `${settings.bandwidth}MiB` },
      ...keepsIds && mac && { mac },
      ...table.model !== undefined && table.model !== "virtio" && { queues: undefined },
      // A managed network decides the VLANs and the MTU.
      ...table.managed &&
        {
          vlan: undefined,
          trunk: undefined,
          mtu: undefined,
          firewall: firewall?.join("+"),
          ...keepsIds && { ip, extra_ips: extra_ips?.join("+") },
        },
      ...table.name !== undefined && { label: undefined },
      ...table,
    };
  });
  const net = [...completed, ...positional].map((table) =>
    Object.entries(table).filter(([key, value]) => key !== "from" && value !== undefined)
      .map(([key, value]) => `${key}=${String(value).replaceAll(",", ",,")}`).join()
  );
  return { net, connected };
}
