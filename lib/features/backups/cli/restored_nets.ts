// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import type { Net, Vmdef } from "../../../model/vm.ts";
import { namesOfNet } from "../../../cli/definition/device_names.ts";
import { keyedNet } from "../../../cli/definition/flag_values.ts";
import { definitionFromFlags } from "../../../cli/definition/flags.ts";
import type { Segment } from "../../../model/access/network_grant.ts";
import { NetType } from "../../../model/enums.ts";
import { bridgeOf, networkOf } from "../../../model/network.ts";
import { networkName, reconnectedNet } from "../model/restore/networks.ts";

/**
 * Applies each --net to the NICs that it stands for, by a key, by `from=` or else by position, as an import
 * does.
 * @param def the VM itself, or a new one with the MAC addresses of the backup
 */
export function reconnectedNets(
  def: Vmdef,
  flags: readonly string[],
  removeNet: readonly string[],
): readonly Net[] {
  const fromOf = (flag: string): string | undefined => /(?:^|,)from=([^,]*)/.exec(flag)?.[1];
  const keyedBy = (flag: string): Net | undefined => {
    const keys = [...flag.matchAll(/(?:^|,)(?:name|label|id)=([^,]+)/g)].map(([, key]) => key);
    return def.nets.find(({ label, id }) => keys.some((key) => key === label || key === id));
  };
  const nicsOn = (network: string): readonly Net[] => {
    const exact = def.nets.filter(({ name }) => name === network);
    return exact.length > 0 ? exact : def.nets.filter((net) => networkOf(net) === network);
  };
  const unnamed = def.nets.filter((net) =>
    ![...flags.map(fromOf), ...removeNet].some((one) => one && namesOfNet(net).includes(one)) &&
    !flags.some((flag) => keyedBy(flag) === net)
  );
  const net = flags.flatMap((flag) => {
    if (/(^|,)mac=/.test(flag) || fromOf(flag) === undefined && keyedBy(flag)) return [flag];
    const from = fromOf(flag), rest = flag.split(",").filter((pair) => !pair.startsWith("from="));
    const nics = from === undefined ? unnamed.splice(0, 1) : nicsOn(from);
    if (nics.length > 0) return nics.map(({ mac }) => [...rest, `mac=${mac}`].join());
    if (from === undefined) return [flag];
    const names = JSON.stringify([...new Set(def.nets.map(networkName))]);
    throw new VirtxError("invalid", `--net from must be one of ${names}`);
  });
  if (net.length + removeNet.length === 0) return def.nets;
  // The restore adapts the boot order.
  const base = { ...def, network_boot: undefined, boot_order: undefined };
  const kept = definitionFromFlags({ removeNet }, base, base).nets.map((nic) => {
    const flag = net.find((one) => one.includes(`mac=${nic.mac}`) || keyedBy(one)?.mac === nic.mac);
    const target = targetIn(flag ?? "");
    return target ? reconnectedNet(nic, target, def.vlanid) : nic;
  });
  return definitionFromFlags({ net }, { ...base, nets: kept }, base).nets;
}

/** The network that a value of --net names, if any. */
function targetIn(flag: string): Segment | undefined {
  const [, kind, name] = /(?:^|,)(bridge|network|managed)=([^,]+)/.exec(keyedNet(flag)) ?? [];
  if (name === undefined) return undefined;
  if (kind === "managed") return { name: bridgeOf(name), nettype: NetType.bridge };
  return { name, nettype: kind === "bridge" ? NetType.bridge : NetType.network };
}
