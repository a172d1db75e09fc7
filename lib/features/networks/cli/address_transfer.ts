// SPDX-License-Identifier: GPL-2.0-or-later
/** Passes fixed addresses from VM to VM, and keeps them from being assigned to others first. */
import { ifAnswered } from "../../../client/optional.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { Subnet } from "../../../model/definition/subnet.ts";
import { VirtxError } from "../../../model/error.ts";
import { managedNic } from "../../../host/nics.ts";
import { once } from "../../../std/once.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import type { Network } from "../schema/networks.ts";
import { carryOut, type ChangeOptions } from "../../../cli/changes/change.ts";
import type { Outcome } from "../../../cli/changes/outcome.ts";
import { updating } from "../../../cli/changes/update.ts";
import { diffDefinitions } from "../../../cli/definition/diff.ts";
import { idOf, type Phase, type Planned, type Refuse, type Site } from "../../../cli/apply/kind.ts";
import { settle } from "../../../cli/apply/settle.ts";
import { type Holder, rangeOf, reservedIn } from "../model/addresses.ts";

/** A managed NIC as a file has it. It is followed by a copy for each extra address, with that as its `ip`. */
export interface WantedNic extends ManagedNic {
  readonly step: Planned;
  readonly field: string;
}

interface Moves {
  readonly targets: Map<string, string>;
  readonly dropped: string[];
}

/** One network with a subnet, and the VMs of the files and of --prune. */
interface AddressPlan {
  readonly network: Network;
  readonly nics: readonly WantedNic[];
  readonly vms: readonly Planned[];
  readonly flawed: ReadonlySet<string>;
  readonly site: Site;
  readonly refuse: Refuse;
}

/**
 * A host gives no VM an address that another one has, so two could never swap. Hence a VM that is to give
 * one up first moves to a free one. Each state in between is valid, and the next run continues from it.
 */
export async function planAddresses(plan: AddressPlan): Promise<void> {
  const { network, nics, vms, flawed, site, refuse } = plan;
  const read = async (): Promise<ReadonlyMap<string, Holder>> => {
    const answer = await ifAnswered(
      site.cluster.call("GET /networks/{name}/addresses", { name: network.name }),
    );
    return new Map(answer?.items.map((holder) => [holder.addresses[0] ?? "", holder]));
  };
  if (nics.every(({ step }) => step.action === "none")) return;
  const holders = await read();
  const byUuid = new Map(vms.map((step) => [step.uuid, step]));
  const isAt = (holder: Holder | undefined, { step, mac }: WantedNic): boolean =>
    holder !== undefined && holder.vm === step.uuid && (mac === "" || holder.mac === mac);
  const takers = nics.filter((nic) =>
    nic.ip && nic.step.action !== "none" && !isAt(holders.get(nic.ip), nic)
  );
  const free = freeAddresses(network, new Set([...holders.keys(), ...nics.flatMap(({ ip }) => ip ?? [])]));
  const spare = [...free];
  /** The addresses to move to, by MAC address, and the extra addresses to give up. */
  const moves = new Map<Planned, Moves>();
  const movesOf = (giver: Planned): Moves =>
    moves.getOrInsertComputed(giver, () => ({ targets: new Map(), dropped: [] }));

  for (const { step, field, ip = "" } of takers) {
    const holder = holders.get(ip);
    if (holder !== undefined) {
      step.vm?.inherited.add(field);
      if (flawed.has(`vm/${holder.name}`)) continue;
      const giver = byUuid.get(holder.vm);
      const next = nics.find((nic) => nic.step === giver && nic.mac === holder.mac);
      if (next?.ip === ip || next?.extra_ips?.includes(ip)) continue; // refused as a duplicate
      const why = giver ? whyKept(giver, holder, next) : "is not in these files";
      if (why || !giver) {
        refuse(step, field, `wants ${ip} of VM ${holder.name}, which ${why}`);
        continue;
      }
      step.after.push(giver);
      if (giver.action !== "delete" && holder.extra) movesOf(giver).dropped.push(ip);
      else if (giver.action !== "delete") {
        const target = next?.ip && !holders.has(next.ip) ? next.ip : spare.pop();
        if (target) movesOf(giver).targets.set(holder.mac, target);
        else refuse(step, field, `wants ${ip} of VM ${holder.name}, which needs a free address in between`);
      }
    }
    const { phases } = step;
    if (phases.create ?? phases.change) {
      Object.assign(phases, { claim: phases.create ?? phases.change, create: undefined, change: undefined });
    }
    const isReleased = async (): Promise<boolean> => (await read()).get(ip)?.mac !== holder?.mac;
    if (holder) waitBefore(step, ["restore", "claim"], ({ context }) => settle(isReleased, context.signal));
  }
  for (const [giver, targets] of moves) {
    const before = giver.phases.vacate;
    giver.phases.vacate = async (options) => {
      await before?.(options);
      return await vacate(giver, targets, site, options);
    };
  }

  const assigned = new Set(holders.values().map(({ mac }) => mac));
  const newcomers = nics.filter(({ ip, mac, step }) => !ip && !assigned.has(mac) && step.action !== "none");
  const staying = new Set(nics.flatMap(({ mac, ip }) => ip ? [] : mac));
  const wished = new Set(nics.map(({ ip }) => ip));
  const released = [...holders].filter(([ip, { vm, mac, extra }]) =>
    byUuid.has(vm) && (extra || !staying.has(mac)) && !wished.has(ip)
  );
  const surplus = newcomers[free.length + released.length];
  if (surplus) refuse(surplus.step, surplus.field, `gets no address: network "${network.name}" has too few`);
  // A host records the address of a VM that is off a moment after its definition.
  const pending = takers.filter(({ step }) => step.phases.claim && !keepsRunning(step));
  const areClaimed = async (): Promise<boolean> => {
    const now = await read();
    return pending.every(({ ip = "" }) => now.has(ip));
  };
  let signal: AbortSignal | undefined;
  const claimed = once(() => settle(areClaimed, signal));
  for (const { step } of pending.length > 0 ? newcomers : []) {
    waitBefore(step, ["change", "create"], ({ context }) => (signal = context.signal, claimed()));
  }
}

/** Why a VM does not give the address of a NIC up, if it does not. @param next that NIC in its file */
function whyKept(
  giver: Planned,
  { mac, extra, addresses: [ip = ""] }: Holder,
  next: WantedNic | undefined,
): string | undefined {
  const old = giver.vm?.now?.def;
  if (giver.action === "delete" || giver.skipped || old === undefined) return undefined;
  const at = old.nets.findIndex((net) => net.mac === mac);
  if (extra) {
    return old.nets[at]?.extra_ips?.includes(ip) ? undefined : "has it for cloud-init; remove it there first";
  }
  if (next && !next.ip && !managedNic(old, at)?.ip) return `was assigned it; give ${giver.name} another ip`;
  if (!keepsRunning(giver)) return undefined;
  return `keeps it while it runs; stop ${giver.name} first, or give it "state: stopped"`;
}

function keepsRunning({ vm, phases }: Planned): boolean {
  return vm?.now !== undefined && !OFF.includes(vm.now.runstate) && phases.stop === undefined;
}

function freeAddresses(network: Network, used: ReadonlySet<string>): readonly string[] {
  const [first, last] = rangeOf(network) ?? [1, 0];
  const subnet = new Subnet(network.subnet);
  const reserved = reservedIn(network);
  return Array.from({ length: last - first + 1 }, (_, offset) => first + offset)
    .filter((index) => !reserved.includes(index)).map((index) => subnet.at(index)).filter((ip) =>
      !used.has(ip)
    );
}

function waitBefore(
  { phases }: Planned,
  names: readonly Phase[],
  wait: (options: ChangeOptions) => Promise<unknown>,
): void {
  for (const name of names) {
    const action = phases[name];
    if (action) phases[name] = (options) => wait(options).then(() => action(options));
  }
}

async function vacate(
  giver: Planned,
  { targets, dropped }: Moves,
  { cluster, input }: Site,
  options: ChangeOptions,
): Promise<Outcome> {
  const { vm: plan, name } = giver;
  if (!plan?.now) throw new TypeError(`${idOf(giver)} has no address to give up`);
  const { uuid, def: old } = plan.now;
  const nets = old.nets.map(({ extra_ips = [], ...net }) => {
    const kept = extra_ips.filter((ip) => !dropped.includes(ip));
    return {
      ...net,
      ...targets.has(net.mac) && { ip: targets.get(net.mac) },
      ...kept.length > 0 && { extra_ips: kept },
    };
  });
  const def = { ...old, nets };
  const outcome = await carryOut(updating({ uuid, name }, plan.now, def, input, false), options);
  // Its own change follows, which needs the new ETag.
  plan.now = await cluster.sizedVm(uuid);
  if (diffDefinitions(def, plan.now.def).length > 0) {
    throw new VirtxError("stale", "somebody else has changed it in the meantime");
  }
  const said = targets.size > 0
    ? `moved to ${[...targets.values()].join(" and ")}`
    : `gave up ${dropped.join(" and ")}`;
  return { ...outcome, said };
}
