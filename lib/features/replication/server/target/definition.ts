// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns the definition that a remote has sent into one for this cluster. */
import { restoredXml } from "../../../../domain_xml/copies/restore.ts";
import type { DomainContext } from "../../../../domain_xml/context.ts";
import { withMacvtapNics } from "../../../../domain_xml/copies/macvtap.ts";
import { editDomainXml } from "../../../../domain_xml/edit/edit.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { lockedScreensWarning, withholdSecrets } from "../../../../domain_xml/secrets.ts";
import { withBootOrder } from "../../../../model/definition/boot_order.ts";
import { isKeptNet } from "../../../../model/definition/kept.ts";
import { withNeededLimits, withoutUntrusted } from "../../../../model/definition/recreation.ts";
import { asNewFile } from "../../../../model/definition/second_vm.ts";
import { validateVmdef } from "../../../../model/definition/validate.ts";
import { ignoring, VirtxError } from "../../../../model/error.ts";
import { allDisks, type Disk, type Vmdef } from "../../../../model/vm.ts";
import { arrivingBootOrder, type Departure, omittedDevices } from "../../model/departure.ts";
import { overridden, reverseMap } from "../../model/network_map.ts";
import type { Point } from "../../model/points.ts";
import { mapped } from "../../model/settings.ts";
import type { Replication } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";
import { readSourceFacts } from "../common/source_facts.ts";
import { arrivingDisks, choosePaths } from "./arriving_disks.ts";
import { arrivingNets, firewallLosses } from "./arriving_nets.ts";
import type { ReplicaStore } from "./store.ts";
import { NAME_ADVICE } from "../../../../vm/ownership/name_claims.ts";
import { joined, type Message, messageAt, type MessageLike, msg } from "../../../../model/message.ts";
import { hasCode } from "../../../../model/message_codes.ts";
import { networkOf, type Weakening } from "../../../../model/network.ts";

type Promotion = NonNullable<Replication["promotion"]>;
type Choices = Pick<Promotion, "name" | "networks" | "paths" | "isSwitchover" | "linksDown">;

export interface PromotionPlan extends Choices {
  /** The VM as it would be defined here. */
  readonly def: Vmdef;
  readonly xml: string;
  /** How its firewall would be weaker than at the source. */
  readonly losses: readonly string[];
  /** What would keep the VM from starting on this host. */
  readonly hindrances: readonly MessageLike[];
  readonly warnings: readonly string[];
}

export interface LocalDefinition {
  readonly def: Vmdef;
  readonly xml: string;
  readonly warnings: readonly string[];
}

/**
 * Chooses the paths of the disks, and makes all checks of a new VM.
 * @param given.latestXml the source's definition, if that may be newer than the point
 * @throws VirtxError conflict
 */
export async function planPromotion(
  site: Site,
  store: Pick<ReplicaStore, "definition">,
  { vm, settings, remote }: Replication,
  point: Point,
  given: { readonly [Key in "name" | "networks" | "isSwitchover"]?: Choices[Key] | undefined } & {
    readonly latestXml?: string | undefined;
    readonly allow_weaker_firewall?: boolean | undefined;
  },
): Promise<PromotionPlan> {
  const saved = await store.definition(point);
  const sent = parseDomainXml(saved).def;
  const { name = sent.name, isSwitchover = false, latestXml = saved } = given;
  const departure = await departureOf(site, { vm, remote });
  // This cluster's own definition needs no map.
  const storedMap = point.id === departure?.point ? {} : settings.networks;
  const networks = overridden(storedMap, given.networks ?? {}, sent.nets);
  const paths = await choosePaths(site, { vm, name, isRenamed: name !== sent.name }, point, departure);
  const choices = { name, networks, isSwitchover, paths };
  const { def, xml, warnings } = await localDefinition(site, vm, saved, point, choices, departure);
  const issues = validateVmdef(withNeededLimits(withoutKeptNets(def))).map(({ field, message }) =>
    `${field} ${message}`
  );
  if (issues.length > 0) {
    throw new VirtxError("conflict", `its definition is not valid: ${issues.join("; ")}`);
  }
  // The data is here already, so the disks must not count against the free space again.
  const vmdef = withDisks(
    withoutKeptNets(def),
    allDisks(def).map((disk) => disk.size > 0 ? { ...asNewFile(disk), size: 1 } : disk),
  );
  const verdict = await site.useCases.checkCreate({ vmdef, host: "", uuid: vm, arrivesFrom: remote });
  if (!verdict.fits) {
    throw new VirtxError(
      "conflict",
      joined(
        verdict.obstacles.map((obstacle) => withAdviceForPromotion(messageAt(obstacle, "message"))),
        "; ",
      ),
    );
  }
  const messages = verdict.warnings.map(({ message }) => message);
  const hindrances = verdict.warnings.map((warning) => messageAt(warning, "message")).filter((warning) =>
    hasCode(warning, "cannot_start")
  );
  // Only a recovery goes on without a NIC's group.
  const [groupless] = isSwitchover ? await site.hooks.networks?.obstacles(vm, vmdef) ?? [] : [];
  if (groupless) throw new VirtxError("conflict", messageAt(groupless, "message"));
  const weakenings = await firewallLosses(
    site,
    vm,
    latestXml,
    given.latestXml ? settings.networks : networks,
    departure,
  );
  const linksDown = isSwitchover || given.allow_weaker_firewall ? [] : weakenedNics(weakenings, sent, def);
  const notes = linksDown.map((mac) =>
    `NIC ${mac} is disconnected until you give it link=up; --allow-weaker-firewall leaves it connected`
  );
  return {
    ...choices,
    ...linksDown.length > 0 && { linksDown },
    def,
    xml,
    losses: weakenings.map(({ text }) => text),
    hindrances,
    warnings: [...new Set([...notes, ...warnings, ...messages])],
  };
}

/** The MAC addresses of the connected NICs that had a firewall at the source, and are weaker here. */
function weakenedNics(weakenings: readonly Weakening[], sent: Vmdef, arrived: Vmdef): string[] {
  const managed = new Set(sent.nets.filter(networkOf).map(({ mac }) => mac));
  const weakened = managed.intersection(new Set(weakenings.flatMap(({ macs }) => macs)));
  return arrived.nets.filter(({ mac, link }) => link !== "down" && weakened.has(mac)).map(({ mac }) => mac);
}

/** The definition with this cluster's files and networks, and what an import would accept of the rest. */
export async function localDefinition(
  site: Site,
  vm: string,
  saved: string,
  point: Point,
  { name, networks, paths, isSwitchover, linksDown = [] }: Choices,
  departure?: Departure,
): Promise<LocalDefinition> {
  const { platform, shared, hypervisor } = site;
  const sent = parseDomainXml(saved).def;
  const past = { departure, omitted: readSourceFacts(saved).omitted };
  const files = new Map(point.disks.map(({ key, path }) => [path, mapped(paths, key) ?? ""]));
  const { disks, warnings: ofDisks } = await arrivingDisks(site, { vm, sent, point }, files, past);
  const { nets: arriving, warnings: ofNets } = await arrivingNets(site, vm, sent, networks, past);
  const nets = arriving.map((net) => linksDown.includes(net.mac) ? { ...net, link: "down" as const } : net);
  const { def: equipped, notes: ofTrust } = withoutUntrusted({ ...withDisks(sent, disks), nets });
  const def = {
    ...withBootOrder(equipped, arrivingBootOrder(sent, equipped, departure)),
    name,
    // After a promotion, the disks may have gone back in time.
    genid: isSwitchover ? sent.genid : sent.genid && "auto",
  };
  const context = await platform.context(def.firmware);
  const restored = restoredXml(withholdSecrets(saved), {
    uuid: vm,
    def: withoutKeptNets(def),
    files,
    context,
    reach: shared.reach,
  });
  const whole = withFormerMacvtaps({ ...restored, def }, departure, context);
  const { xml, refusal, warning } = await hypervisor.schema.fit(whole.xml);
  if (refusal) throw new VirtxError("conflict", refusal);
  const notes = [warning, lockedScreensWarning(vm, xml)].flatMap((note) => note ?? []);
  return { def: whole.def, xml, warnings: [...ofDisks, ...ofNets, ...ofTrust, ...whole.warnings, ...notes] };
}

/** Adds the returning macvtap NICs of `def` to the checked XML. They are no reason to leave the VM down. */
function withFormerMacvtaps(
  { def, xml, warnings }: LocalDefinition,
  departure: Departure | undefined,
  context: DomainContext,
): LocalDefinition {
  const macs = def.nets.filter(isKeptNet).map(({ mac }) => mac);
  const nics = departure?.macvtaps?.filter(({ mac }) => macs.includes(mac)) ?? [];
  if (nics.length === 0) return { def, xml, warnings };
  try {
    return { def, xml: editDomainXml(withMacvtapNics(xml, nics), def, context), warnings };
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    const loss = `its macvtap NICs are left out: ${error.message}`;
    return { def: withoutKeptNets(def), xml, warnings: [...warnings, loss] };
  }
}

/** What a new VM could be given. */
function withoutKeptNets(def: Vmdef): Vmdef {
  if (!def.nets.some(isKeptNet)) return def;
  const rest = { ...def, nets: def.nets.filter((net) => !isKeptNet(net)) };
  return withBootOrder(rest, arrivingBootOrder(def, rest, undefined));
}

/** Undefined unless the VM has left this cluster for that remote. */
export async function departureOf(
  { departedDevices }: Site,
  { vm, remote }: Pick<Replication, "vm" | "remote">,
): Promise<Departure | undefined> {
  // A damaged record must not prevent a promotion.
  const departure = await departedDevices.of(vm).catch(ignoring("conflict"));
  return departure?.remote === remote ? departure : undefined;
}

/** What the way back needs. A VM that has returned gets the maps that it had here. */
export async function reversed(
  site: Site,
  record: Replication,
  point: Point,
  { sent, arrived }: { readonly sent: Vmdef; readonly arrived: Vmdef },
): Promise<Pick<Replication, "settings" | "omitted">> {
  const { settings } = record;
  const departure = await departureOf(site, record);
  const pools = departure?.pools ??
    Object.fromEntries(Object.entries(settings.pools).map(([from, to]) => [to, from]));
  const networks = point.id === departure?.point
    ? departure.networks
    : reverseMap(sent.nets, arrived.nets, departure?.networks);
  return { settings: { ...settings, pools, networks }, omitted: omittedDevices(sent, arrived) };
}

function withDisks(def: Vmdef, [osdisk = def.osdisk, ...disks]: readonly Disk[]): Vmdef {
  return { ...def, osdisk, disks };
}

/** A promotion has its own way out of a name that is taken. */
function withAdviceForPromotion(obstacle: Message): Message {
  if (!hasCode(obstacle, "name_taken")) return obstacle;
  const refusal = obstacle.truncated(obstacle.text.length - NAME_ADVICE.length);
  return msg`${refusal}rename one of them, or promote it with --name`;
}
