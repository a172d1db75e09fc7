// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import type { Net, Vmdef } from "../../../model/vm.ts";
import { namesOfNet } from "../../../cli/definition/device_names.ts";
import { definitionFromFlags } from "../../../cli/definition/flags.ts";
import { networkOf } from "../../../model/network.ts";

/**
 * Applies each --net to the NICs that it stands for, by a key, by `from=` or else by position, as an import
 * does.
 * @param def a new VM with the MAC addresses of the backup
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
    const names = JSON.stringify([...new Set(def.nets.map((net) => networkOf(net) ?? net.name))]);
    throw new VirtxError("invalid", `--net from must be one of ${names}`);
  });
  return net.length + removeNet.length === 0
    ? def.nets
    : definitionFromFlags({ net, removeNet }, def, def).nets;
}
