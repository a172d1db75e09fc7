// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { managedNicsIn } from "../../../host/nics.ts";
import type { User } from "../../../model/access/principal.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import { VirtxError } from "../../../model/error.ts";
import { byName } from "../../../std/by_name.ts";
import { isSameData } from "../../../std/json.ts";
import { isInAny, subnetsOf } from "../model/addresses.ts";
import {
  isWildcard,
  type Listener,
  listenersOverlap,
  listenerText,
  rangesOf,
  targetPorts,
} from "../model/forwards.ts";
import { portRange, portsOverlap, ruleText, servicesOverlap } from "../model/rules.ts";
import { UNUSABLE } from "../model/settings.ts";
import { Address, type Forward, ListenerSchema, type Network } from "../schema/networks.ts";
import { type Addresses, forwardTarget } from "./addresses.ts";
import type { HostNetworksOptions } from "./options.ts";
import { CLUSTER_SERVICES } from "./host_services.ts";
import { originsOf } from "./membership.ts";
import { type Change, existing, type Rollout } from "./rollout.ts";
import { Precedence } from "../model/shadowing.ts";
import { mayUseNetwork } from "../../../model/access/network_grant.ts";
import { allWarnings, mention, Message, type MessageLike, msg, safe } from "../../../model/message.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";
import { coded } from "../../../model/message_codes.ts";
import { tagsIn } from "../../../model/vm.ts";

/** Each port of a range that maps to other ports is an element in nftables. */
const SHIFTED_PORTS_MAX = 1_024;

export const ServicesSchema = z.object({
  listeners: z.array(ListenerSchema),
  addresses: z.array(Address),
  /** The names of those that are in force. */
  forwards: z.array(z.string()),
});

export interface ShownForward extends Forward {
  readonly vm_name: string;
  readonly addresses: readonly string[];
}

/** Checks and changes port forwards. Each change returns a warning if it will not work everywhere. */
export class Forwards {
  constructor(
    private readonly o: HostNetworksOptions,
    private readonly addresses: Addresses,
    private readonly rollout: Rollout,
  ) {}

  async list(): Promise<readonly ShownForward[]> {
    return await this.shown([...(await this.o.forwards.all()).values()].sort(byName));
  }

  async get(name: string): Promise<Forward> {
    return existing(await this.o.forwards.of(name), "port forward", name);
  }

  /** Adds where they lead now. */
  async shown(forwards: readonly Forward[]): Promise<readonly ShownForward[]> {
    const [networks] = await Promise.all([this.o.networks.all(), this.addresses.read()]);
    return forwards.map((forward) => {
      const vm = this.o.inventory.vm(forward.vm);
      const network = networks.get(forward.network);
      const target = vm && network?.nat && forwardTarget(this.addresses.of(network), forward);
      const addresses = target ? subnetsOf(network).map((subnet) => subnet.at(target.index)) : [];
      return { ...forward, vm_name: vm?.name ?? "", addresses };
    });
  }

  /** @param operator the sender, unless that is an administrator */
  async set(wanted: Forward, how: Change, operator?: User): Promise<MessageLike | undefined> {
    let forward = wanted;
    const { forwards } = this.o;
    const { name } = forward;
    const refuse = (code: "invalid" | "conflict" | "duplicate", why: Message | false | undefined): void => {
      if (why) throw new VirtxError(code, msg`Cannot forward ${safe(listenerText(forward))}: ${why}`);
    };
    const networks = await this.o.networks.all();
    const network = networks.get(forward.network);
    this.#authorize(operator, forward, networks);
    refuse("invalid", contradiction(forward, [...networks.values()]));
    if (!how.defersReferences || !how.isDryRun) {
      const macs = network ? await this.#macsOf(forward.vm, network) : [];
      refuse("invalid", this.#whyNoTarget(forward, network, macs));
      forward = this.#withNic(forward, await forwards.of(name), macs);
    }
    const rival = async (): Promise<Message | undefined> => {
      const other = (await forwards.all()).values().find((one) =>
        one.name !== name && one.name !== how.replaces && listenersOverlap(one, forward)
      );
      // The name stays undeclared, since it may be another team's.
      return other && msg`port forward "${new Message(other.name)}" already has ${safe(listenerText(other))}`;
    };
    refuse("conflict", await rival());
    const { answers } = await this.rollout.ask({ step: "listeners" }, ServicesSchema);
    refuse("conflict", this.#whyTaken(forward, answers));
    const old = await forwards.change(name, (now) => {
      refuse("duplicate", now && how.mustBeNew && msg`port forward "${name}" already exists`);
      if (now) this.#authorize(operator, now, networks);
      return forward;
    }, how);
    // Of two hosts that take a port at once, at least one sees the other's forward now.
    const late = !how.isDryRun && await rival();
    if (late) await forwards.change(name, (now) => isSameData(now, forward) ? old : now);
    refuse("conflict", late);
    const isAssigned = isWildcard(forward.listen) ||
      answers.values().some(({ addresses }) => isInAny(forward.listen, addresses));
    return allWarnings([
      await this.rollout.spread(how, forward.network),
      !isAssigned && msg`no host has the address ${safe(forward.listen)} at the moment`,
      network && this.#whyFiltered(forward, network),
    ]);
  }

  async delete(name: string, how: Change, operator?: User): Promise<string | undefined> {
    await this.get(name);
    const networks = await this.o.networks.all();
    await this.o.forwards.change(name, (now) => void (now && this.#authorize(operator, now, networks)), how);
    return await this.rollout.spread(how);
  }

  /** A port is taken from all hosts and tenants, so operators get only those that the network offers. */
  #authorize(operator: User | undefined, forward: Forward, networks: ReadonlyMap<string, Network>): void {
    if (!operator) return;
    const deny = (why: MessageLike): never => {
      throw new VirtxError("denied", msg`This is not allowed: ${why}`);
    };
    const { scope } = operator;
    const { users = [], forward_ports = [] } = networks.get(forward.network) ?? {};
    const away = this.o.remoteVms.cached.get(forward.vm);
    const vm = this.o.inventory.vm(forward.vm) ?? (away?.isReleased ? undefined : away);
    // The forward of a deleted VM is left to any user of its network.
    if (scope && (vm ? !isInScope(vm, scope) : this.o.isUnsure())) {
      deny(msg`port forward "${forward.name}" leads to a VM outside your token's scope`);
    }
    if (!mayUseNetwork(operator, forward.network, users)) {
      deny(msg`network "${forward.network}" is not given to your token`);
    }
    if (!isWildcard(forward.listen)) deny(msg`a listen address needs the role admin`);
    const isOffered = ([first, last]: readonly [number, number]): boolean =>
      forward_ports.map(portRange).some(([from, to]) => from <= first && last <= to);
    if (rangesOf(forward).map(portRange).every(isOffered)) return;
    const offered = forward_ports.length > 0
      ? msg`only the ports ${safe(forward_ports.join(", "))}`
      : msg`no ports`;
    deny(
      msg`network "${forward.network}" offers operators ${offered}; see
        [virtx network update --forward-ports]`,
    );
  }

  /** A VM's NICs on a network, the one with the lowest address first. */
  async #macsOf(vm: string, network: Network): Promise<readonly string[]> {
    const { monitor, search } = this.o;
    await this.addresses.read();
    const claimed = this.addresses.of(network).filter((claim) => claim.vm === vm && !claim.extraOf)
      .sort((a, b) => a.index - b.index).map(({ mac }) => mac);
    // Claims follow a definition a moment later.
    let xml = monitor.domain(vm)?.xml;
    if (!xml) {
      for await (const found of search("", (uuid) => uuid === vm)) if (found.vm === vm) xml = found.xml;
    }
    const defined = managedNicsIn(xml).filter((nic) => nic.network === network.name).map(({ mac }) => mac);
    if (defined.length === 0) return claimed;
    return [...new Set([...claimed.filter((mac) => defined.includes(mac)), ...defined])];
  }

  /** A VM's only NIC is not recorded unless it is asked for, so that it can be replaced. */
  #withNic(forward: Forward, old: Forward | undefined, macs: readonly string[]): Forward {
    const usual = macs.find((mac) => mac === old?.mac) ?? macs[0];
    const { mac = usual } = forward;
    return macs.length > 1 || mac === old?.mac ? { ...forward, mac } : forward;
  }

  #whyNoTarget(
    { vm, network: name, listen, mac }: Forward,
    network: Network | undefined,
    macs: readonly string[],
  ): Message | undefined {
    const { inventory } = this.o;
    if (!network) return msg`there is no network "${name}"`;
    if (!network.nat) return msg`network "${name}" is not an overlay with NAT`;
    if (listen.includes(":") && !network.subnet6) return msg`network "${name}" has no IPv6 subnet`;
    const entry = inventory.vm(vm);
    if (!entry) return coded("no_such_vm", msg`there is no VM ${vm}`);
    if (macs.some((one) => one === (mac ?? one))) return undefined;
    return msg`${mention.vm(entry.name, vm)} has no NIC ${safe(mac ? `${mac} ` : "")}on network "${name}"`;
  }

  #whyTaken(
    forward: Forward,
    hosts: ReadonlyMap<string, z.output<typeof ServicesSchema>>,
  ): Message | undefined {
    const { inventory, cluster } = this.o;
    const overlaps = (listener: Listener): boolean => listenersOverlap(listener, forward);
    const covers = (addresses: readonly string[]): boolean =>
      isWildcard(forward.listen) || isInAny(forward.listen, addresses);
    const members = [...inventory.hosts()].flatMap(({ uuid }) => cluster.member(uuid)?.peer.address ?? []);
    const reserved = covers(members) && CLUSTER_SERVICES.find(overlaps);
    if (reserved) return msg`the hosts need ${safe(listenerText(reserved))} for ${safe(reserved.service)}`;
    for (const [host, { listeners, addresses }] of hosts) {
      const taken = covers(addresses) && listeners.find(overlaps);
      if (taken) return msg`a service of ${this.rollout.nameOf(host)} uses ${safe(listenerText(taken))}`;
    }
    return undefined;
  }

  #whyFiltered(forward: Forward, network: Network): MessageLike | undefined {
    const vm = this.o.inventory.vm(forward.vm);
    const target = forwardTarget(this.addresses.of(network), forward);
    if (!vm || !target) return undefined;
    const groups = this.o.firewalls.cached;
    const own = [...originsOf(target.groups ?? [], network, tagsIn(vm.custom), [...groups.values()]).keys()];
    const applied = own.flatMap((name) => groups.get(name) ?? []);
    const precedence = new Precedence(applied);
    const wanted = rangesOf({ ports: targetPorts(forward) }).map((range) =>
      ({ direction: "in", protocol: forward.protocol, ports: [range] }) as const
    );
    for (const service of wanted) {
      const blocker = precedence.blockerOf(service);
      if (!blocker) continue;
      const by = msg`rule ${safe(ruleText(blocker.rule))} of group ${blocker.group}`;
      return msg`the firewall of ${quoteIfNeeded(vm.name)} blocks ${safe(ruleText(service))} by ${by}`;
    }
    const closed = wanted.filter((service) =>
      !applied.some(({ rules }) => rules.some((rule) => servicesOverlap(rule, service)))
    );
    if (own.length === 0 || closed.length === 0) return undefined;
    const rule = msg`${safe(forward.protocol)}:${safe(closed.flatMap(({ ports }) => ports).join())}`;
    return msg`the firewall of ${quoteIfNeeded(vm.name)} drops ${rule}; allow it with
      [virtx firewall update ${own[0]} --in ${rule}]`;
  }
}

function contradiction(forward: Forward, networks: readonly Network[]): Message | undefined {
  const { listen, target_port } = forward;
  const ranges = rangesOf(forward);
  if (ranges.length > 1 && target_port) return msg`a list of ports must keep its port numbers`;
  const repeated = ranges.find((range, at) =>
    ranges.slice(0, at).some((other) => portsOverlap(range, other))
  );
  if (repeated) return msg`${safe(repeated)} overlaps another entry of the list`;
  const [ports = ""] = ranges;
  const [first, last] = portRange(targetPorts({ ports, target_port }));
  if (last > 65_535) return msg`the guest's ports would end at ${last}`;
  if (first !== portRange(ports)[0] && last - first >= SHIFTED_PORTS_MAX) {
    return msg`a range of more than ${SHIFTED_PORTS_MAX} ports must keep its port numbers`;
  }
  if (isWildcard(listen)) return undefined;
  if (isInAny(listen, UNUSABLE)) return msg`loopback, link-local and multicast addresses cannot be forwarded`;
  const overlay = networks.find((one) =>
    one.driver === "overlay" && isInAny(listen, subnetsOf(one).map(String))
  );
  return overlay && msg`that address belongs to network "${overlay.name}"`;
}
