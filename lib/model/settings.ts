// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The settings are the fields of a definition that earlier versions do not know: `os`, `description`,
 * `cpudef.online`, `memory.max`, `iops` and `bandwidth` of disks, and `link` of interfaces.
 *
 * Earlier hosts refuse a request that has one, so a definition only has those that somebody has chosen.
 * Earlier clients leave them out, so an update without one keeps it. Its neutral value removes it.
 */
import { allDisks, vcpus, type Vmdef } from "./vm.ts";

const NEUTRAL = {
  os: "other",
  description: "",
  online: 0,
  max: 0,
  iops: 0,
  bandwidth: 0,
  link: "up",
} as const;
type Setting = keyof typeof NEUTRAL;
type Settings = { readonly [Name in Setting]?: unknown };

/** Chooses the value of a setting, or undefined to leave it out. */
type Choice = (wanted: unknown, before: unknown, neutral: unknown) => unknown;

/**
 * What a request asks for: with the settings of the old definition that it does not name, and without neutral
 * values.
 */
export function withKeptSettings(request: Vmdef, old?: Vmdef): Vmdef {
  const def = merged(
    request,
    old,
    (wanted, before, neutral) => wanted === neutral ? undefined : wanted ?? before,
  );
  const { cpudef } = def;
  return cpudef.online
    ? { ...def, cpudef: { ...cpudef, online: Math.min(cpudef.online, vcpus(cpudef)) } }
    : def;
}

/** The request for exactly this definition: it removes the settings that only the old one has. */
export function withRemovedSettings(def: Vmdef, old: Vmdef): Vmdef {
  return merged(
    def,
    old,
    (wanted, before, neutral) => wanted ?? (before === undefined ? undefined : neutral),
  );
}

function merged(def: Vmdef, old: Vmdef | undefined, choose: Choice): Vmdef {
  function merge<Part extends Settings>(part: Part, before: Settings | undefined, ...names: Setting[]): Part {
    const result: { -readonly [Name in Setting]?: unknown } = { ...part };
    for (const name of names) {
      result[name] = choose(part[name], before?.[name], NEUTRAL[name]);
      if (result[name] === undefined) delete result[name];
    }
    return result as Part;
  }
  const oldDisks = old === undefined ? [] : allDisks(old);
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) =>
    merge(disk, oldDisks.find(({ path }) => path === disk.path), "iops", "bandwidth")
  );
  return {
    ...merge(def, old, "os", "description"),
    cpudef: merge(def.cpudef, old?.cpudef, "online"),
    memory: merge(def.memory, old?.memory, "max"),
    osdisk,
    disks,
    nets: def.nets.map((net) => merge(net, old?.nets.find(({ mac }) => mac === net.mac), "link")),
  };
}
