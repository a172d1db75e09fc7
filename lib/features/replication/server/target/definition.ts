// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns the definition that a remote has sent into one for this cluster. */
import { restoredXml } from "../../../../domain_xml/copies/restore.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { lockedScreensWarning, withholdSecrets } from "../../../../domain_xml/secrets.ts";
import { isKeptNet } from "../../../../model/definition/kept.ts";
import { newPath } from "../../../../model/definition/new_paths.ts";
import { asNewFile } from "../../../../model/definition/second_vm.ts";
import { validateVmdef } from "../../../../model/definition/validate.ts";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning, NetType } from "../../../../model/enums.ts";
import { VirtxError } from "../../../../model/error.ts";
import { IMAGES_ROOT, isBelow } from "../../../../model/paths.ts";
import { allDisks, type Disk, type Net, type Vmdef } from "../../../../model/vm.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import type { Point } from "../../model/points.ts";
import { mapped, type Settings } from "../../model/settings.ts";
import type { Replication } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";
import type { ReplicaStore } from "./store.ts";

type Promotion = NonNullable<Replication["promotion"]>;
type Choices = Pick<Promotion, "name" | "networks" | "paths" | "isSwitchover">;

const NO_MEDIUM = { path: "", man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 } as const;
/** The only files of this cluster that a remote's definition may name. */
const ISO_CATALOGUE = `${IMAGES_ROOT}/.iso`;

export interface PromotionPlan extends Choices {
  /** What would keep the VM from starting on this host. */
  readonly hindrances: readonly string[];
  readonly warnings: readonly string[];
}

export interface LocalDefinition {
  readonly def: Vmdef;
  readonly xml: string;
  readonly warnings: readonly string[];
}

/** Chooses the paths of the disks, and makes all checks of a new VM. @throws VirtxError conflict */
export async function planPromotion(
  site: Site,
  store: ReplicaStore,
  { vm, settings, remote }: Replication,
  point: Point,
  given: { readonly [Key in "name" | "networks" | "isSwitchover"]?: Choices[Key] | undefined },
): Promise<PromotionPlan> {
  const saved = await store.definition(point);
  const { name = parseDomainXml(saved).def.name, isSwitchover = false } = given;
  const networks = { ...settings.networks, ...given.networks };
  const choices = { name, networks, isSwitchover, paths: await freePaths(site, name, point) };
  const { def, warnings } = await localDefinition(site, vm, saved, point, choices);
  const issues = validateVmdef(def).map(({ field, message }) => `${field} ${message}`);
  if (issues.length > 0) {
    throw new VirtxError("conflict", `its definition is not valid: ${issues.join("; ")}`);
  }
  // The data is here already, so the disks must not count against the free space again.
  const vmdef = withDisks(def, allDisks(def).map((disk) => disk.size > 0 ? { ...disk, size: 1 } : disk));
  const verdict = await site.useCases.checkCreate({ vmdef, host: "", uuid: vm, arrivesFrom: remote });
  if (!verdict.fits) {
    throw new VirtxError(
      "conflict",
      verdict.obstacles.map(({ message }) => message).join("; "),
    );
  }
  const messages = verdict.warnings.map(({ message }) => message);
  const hindrances = messages.filter((message) => /^it (cannot|can never) start here/.test(message));
  return { ...choices, hindrances, warnings: [...warnings, ...messages] };
}

/** The definition with this cluster's files and networks, and only what passes the checks of an import. */
export async function localDefinition(
  { storage, platform, shared, hypervisor }: Site,
  vm: string,
  saved: string,
  point: Point,
  { name, networks, paths, isSwitchover }: Choices,
): Promise<LocalDefinition> {
  const original = parseDomainXml(saved).def;
  const warnings: string[] = [];
  const files = new Map(point.disks.map(({ key, path }) => [path, mapped(paths, key) ?? ""]));
  const disks: Disk[] = [];
  for (const disk of disksAt(original, point)) {
    const replica = point.disks.find(({ path }) => path === disk.path);
    if (replica) {
      disks.push({ ...asNewFile(disk), path: files.get(disk.path) ?? "", size: toMiB(replica.bytes) });
    } else if (
      disk.path === "" || isBelow(disk.path, ISO_CATALOGUE) && await storage.files.exists(disk.path)
    ) {
      disks.push(disk);
    } else {
      if (disk.device === DiskDevice.cdrom) disks.push({ ...disk, ...NO_MEDIUM });
      warnings.push(`${disk.path} is left out: it is not replicated`);
    }
  }
  const nets = original.nets.map((net) => mappedNet(net, networks));
  warnings.push(...nets.filter(isKeptNet).map((net) => `the NIC on ${net.name} is left out; --net maps it`));
  const def = {
    ...withDisks(original, disks),
    name,
    nets: nets.filter((net) => !isKeptNet(net)),
    // After a promotion, the disks may have gone back in time.
    genid: isSwitchover ? original.genid : original.genid && "auto",
  };
  const context = await platform.context(def.firmware);
  const restored = restoredXml(withholdSecrets(saved), {
    uuid: vm,
    def,
    files,
    context,
    reach: shared.reach,
  });
  const { xml, refusal, warning } = await hypervisor.schema.fit(restored.xml);
  if (refusal) throw new VirtxError("conflict", refusal);
  const notes = [warning, lockedScreensWarning(vm, xml)].flatMap((note) => note ?? []);
  return { def, xml, warnings: [...warnings, ...restored.warnings, ...notes] };
}

/** The settings with which the promoted VM is replicated back. */
export function reversed(settings: Settings, saved: string, networks: Settings["networks"]): Settings {
  const moved = parseDomainXml(saved).def.nets
    .filter((net) => !isKeptNet(net) && mapped(networks, net.name) !== undefined);
  return {
    ...settings,
    pools: Object.fromEntries(Object.entries(settings.pools).map(([from, to]) => [to, from])),
    networks: Object.fromEntries(moved.map((net) => [
      mappedNet(net, networks).name,
      `${net.nettype === NetType.bridge ? "bridge" : "network"}:${net.name}`,
    ])),
  };
}

function mappedNet(net: Net, networks: Settings["networks"]): Net {
  const [name, kind] = mapped(networks, net.name)?.split(":").reverse() ?? [];
  if (name === undefined) return net;
  const nettype = kind === undefined ? net.nettype : kind === "bridge" ? NetType.bridge : NetType.network;
  // An address belongs to its network, and only managed networks have firewalls.
  const { ip: _address, firewall, ...rest } = net;
  return { ...rest, name, nettype, ...nettype === NetType.network && firewall && { firewall } };
}

/** The disks of the definition, and those that only the guest had. */
function disksAt(def: Vmdef, point: Point): readonly Disk[] {
  const defined = allDisks(def);
  const plugged = point.disks.filter(({ path }) => defined.every((disk) => disk.path !== path));
  return [
    ...defined,
    ...plugged.map(({ path }) => ({ ...NO_MEDIUM, path, device: DiskDevice.disk, bus: DiskBus.virtioBlk })),
  ];
}

function withDisks(def: Vmdef, [osdisk = def.osdisk, ...disks]: readonly Disk[]): Vmdef {
  return { ...def, osdisk, disks };
}

async function freePaths({ storage }: Site, name: string, { disks }: Point): Promise<Record<string, string>> {
  const taken = new Set<string>();
  const paths: Record<string, string> = {};
  for (const { key, pool } of disks) {
    while (!Object.hasOwn(paths, key)) {
      const path = newPath({ size: 1 }, name, taken, pool);
      if (path === undefined) {
        throw new VirtxError("conflict", `no directory can be called "${name}"; use --name`);
      }
      taken.add(path);
      if (!await storage.files.exists(path)) paths[key] = path;
    }
  }
  return paths;
}
