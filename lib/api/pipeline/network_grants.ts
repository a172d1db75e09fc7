// SPDX-License-Identifier: GPL-2.0-or-later
import { managedNic } from "../../host/nics.ts";
import {
  grantedFirewalls,
  hasGrants,
  mayUseNetwork,
  neededGrants,
  parseGrant,
} from "../../model/access/network_grant.ts";
import type { User } from "../../model/access/principal.ts";
import { ANY } from "../../model/access/scope_defaults.ts";
import type { VmScope } from "../../model/access/vm_scope.ts";
import { staticAddresses } from "../../model/definition/cloud_init.ts";
import { isOnSameNetwork, matchNets } from "../../model/definition/same_devices.ts";
import { withKeptSettings } from "../../model/definition/settings.ts";
import type { Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { joined, mention, type Message, msg, safe } from "../../model/message.ts";
import { NETWORK_NAME, networkOf } from "../../model/network.ts";
import type { Net, Vmdef } from "../../model/vm.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../posix/files.ts";
import { listed } from "../../std/listed.ts";
import type { AccessControl } from "../../access/access_control.ts";
import type { NetworkPermissions } from "./feature_ports.ts";
import { onStorage } from "./on_storage.ts";

interface NetworkGrantsOptions {
  readonly networks: NetworkPermissions | undefined;
  readonly storage: Responsive | undefined;
  readonly access: Pick<AccessControl, "teams" | "tokens" | "oidc"> | undefined;
  /** The names of the hosts that are not secured yet, and so enforce no grants. */
  readonly unsecuredHosts: () => readonly string[];
}

/** Decides what scoped users may connect VMs to. TokenGuard brings every definition of theirs here. */
export class NetworkGrants {
  constructor(private readonly o: NetworkGrantsOptions) {}

  /**
   * A VM may keep the NICs that an administrator has given it, with their addresses.
   * @param before the VM that is changed
   * @param original the VM that is cloned
   * @throws VirtxError denied
   */
  async check(user: User, def: Vmdef, before?: Vmdef, original?: Vmdef): Promise<void> {
    // A VLAN that the request omits may come from the earlier definition.
    if (original) await this.#checkGranted(user, withKeptSettings(def, original));
    const after = withKeptSettings(def, before);
    await this.#checkGranted(user, after, before);
    await this.#checkManaged(user, after, before);
    await this.#checkTags(user, def, before);
  }

  /** Like {@link check}. A VM in the trash cannot be edited, so the refusal says which NICs to leave out. */
  async checkUndeleted(user: User, def: Vmdef): Promise<void> {
    await this.check(user, { ...def, nets: [] });
    const allowed: Net[] = [];
    let refusal: VirtxError | undefined;
    for (const net of def.nets) {
      try {
        await this.check(user, { ...def, nets: [...allowed, net] });
        allowed.push(net);
      } catch (error) {
        if (!(error instanceof VirtxError) || error.kind !== "denied") throw error;
        refusal ??= error;
      }
    }
    if (refusal === undefined) return;
    const reason = refusal.detail.truncated(`${refusal.message}; `.indexOf("; "));
    const removals = def.nets.filter((net) => !allowed.includes(net)).map(({ mac }) =>
      msg`--remove-net ${mention.value(mac)}`
    );
    throw new VirtxError("denied", msg`${reason}; ask an administrator, or use ${joined(removals, " ")}`);
  }

  /** The managed networks that a user may use, and the other grants. Those of the scope come first. */
  async usable(user: User): Promise<readonly string[]> {
    const managed = await this.#ask((networks) => networks.usableBy(user)) ?? [];
    return [...new Set([...user.scope?.networks ?? [], ...managed])];
  }

  /** Checks the scopes that an administrator gives. @throws VirtxError conflict, invalid */
  async requireGrantable(...scopes: readonly (VmScope | undefined)[]): Promise<void> {
    if (!scopes.some((scope = {}) => hasGrants(scope))) return;
    const granted = (kind: "networks" | "firewalls"): readonly string[] =>
      [
        ...new Set(scopes.flatMap((scope) => scope?.[kind] ?? [])),
      ].filter((grant) => grant !== ANY);
    const [unsecured] = this.o.unsecuredHosts();
    if (unsecured !== undefined) {
      throw new VirtxError(
        "conflict",
        msg`Cannot restrict networks or allow file restores until host "${unsecured}" is secured`,
      );
    }
    for (const name of granted("networks").filter((grant) => NETWORK_NAME.test(grant))) {
      if (await this.#ask((networks) => networks.permissionsOf(name))) continue;
      throw new VirtxError(
        "invalid",
        msg`There is no managed network "${name}"; for a bridge, write bridge=${name}`,
      );
    }
    for (const name of granted("firewalls")) {
      if (await this.#ask((networks) => networks.hasFirewall(name))) continue;
      throw new VirtxError("invalid", msg`There is no firewall group "${name}"`);
    }
  }

  /** A grant must not pass to a later object of the same name. @throws VirtxError conflict */
  requireUngranted(kind: "networks" | "firewalls", name: string): void {
    const { teams = [], tokens = [], oidc } = this.o.access ?? {};
    const isHolder = ({ scope, team }: Pick<User, "scope" | "team">): boolean =>
      team === undefined && (scope?.[kind]?.includes(name) ?? false);
    const holders = [
      ...teams.filter(isHolder).map((team) => `team "${team.name}"`),
      ...tokens.filter(isHolder).map((token) => `token "${token.name}"`),
      ...(oidc?.groups ?? []).filter(isHolder).map((group) => `SSO group "${group.name}"`),
    ];
    if (holders.length === 0) return;
    const what = kind === "networks" ? msg`network` : msg`firewall group`;
    throw new VirtxError(
      "conflict",
      msg`Cannot delete ${what} "${name}": it is granted to ${listed(holders)}`,
    );
  }

  /**
   * A warning about the users of a network that name a missing team. It is no error, because a team that is
   * granted a network can only be created after it.
   */
  missingTeams(users: readonly string[] = []): Message | undefined {
    const teams = this.o.access?.teams ?? [];
    const missing = users.flatMap((user) => /^team:([^*]*)$/.exec(user)?.slice(1) ?? [])
      .filter((name) => teams.every((team) => team.name !== name));
    if (missing.length === 0) return undefined;
    const names = safe(listed(missing.map((name) => `"${name}"`)));
    return msg`there is no team called ${names}; one that gets such a name later may use the network`;
  }

  /** A warning for a new team about the networks that name it already. */
  async inheritedBy(team: string): Promise<Message | undefined> {
    const names = await this.#ask((networks) => networks.namingTeam(team)) ?? [];
    if (names.length === 0) return undefined;
    return msg`it may use the networks that already name it as a user: ${safe(listed(names))}`;
  }

  /** A warning for a new team that no network admits, unless its request says so. */
  async lackedBy(team: string, scope: VmScope | undefined): Promise<Message | undefined> {
    if (scope?.networks !== undefined) return undefined;
    const usable = await this.#ask((networks) =>
      networks.usableBy({ kind: "user", name: "", role: "operator", team, scope: scope ?? {} })
    );
    if (usable === undefined || usable.length > 0) return undefined;
    return msg`it has no network of its own yet; grant it one`;
  }

  /** Takes a team off all networks, so that a later namesake inherits none. Returns a warning. */
  async forgetTeam(team: string, { isDryRun }: Mode): Promise<Message | undefined> {
    const names = await this.#ask((networks) => networks.namingTeam(team)) ?? [];
    if (names.length === 0) return undefined;
    for (const name of isDryRun ? [] : names) await this.#ask((networks) => networks.dropTeam(name, team));
    return msg`it is removed from the users of these networks: ${safe(listed(names))}`;
  }

  /** Bridges, libvirt's networks and firewall groups are only restricted if the scope has grants. */
  async #checkGranted(user: User, def: Vmdef, before?: Vmdef): Promise<void> {
    const networks = user.scope?.networks;
    const firewalls = grantedFirewalls(user.scope);
    for (const { net, old, keepsConnection } of nicChanges(def, before)) {
      const group = firewalls &&
        net.firewall?.find((one) => !firewalls.includes(one) && !old?.firewall?.includes(one));
      if (group) throw notGiven(msg`firewall group "${group}"`, firewalls ?? []);
      if (!networks || networkOf(net)) continue;
      const kept = before && old && keepsConnection ? neededGrants(old, before.vlanid) : [];
      const missing = neededGrants(net, def.vlanid).find((one) =>
        !networks.includes(one) && !kept.includes(one)
      );
      if (missing) throw notGiven(safe(missing), await this.usable(user));
    }
  }

  /** A tag gives a VM a firewall group as well. The scope's own tag is the administrator's choice. */
  async #checkTags({ scope = {} }: User, def: Vmdef, before?: Vmdef): Promise<void> {
    const { custom = [] } = scope;
    const firewalls = grantedFirewalls(scope);
    if (!firewalls || def.custom.length === 0) return;
    const kept = await this.#ask((networks) =>
      networks.firewallsByTag([custom, before?.custom ?? []].flat())
    );
    for (const [group, origin] of await this.#ask((networks) => networks.firewallsByTag(def.custom)) ?? []) {
      // The group's name may be another team's secret.
      if (!firewalls.includes(group) && !kept?.has(group)) {
        throw notGiven(msg`the firewall group of ${safe(origin)}`, []);
      }
    }
  }

  async #checkManaged(user: User, def: Vmdef, before?: Vmdef): Promise<void> {
    const guestAddresses = (vm: Vmdef | undefined, net: Net | undefined): string =>
      net === vm?.nets[0] ? staticAddresses(vm?.cloud_init).join() : "";
    for (const [at, { net, old: paired, keepsConnection }] of nicChanges(def, before).entries()) {
      const name = networkOf(net);
      const old = keepsConnection ? paired : undefined;
      const added = net.extra_ips?.filter((ip) => !old?.extra_ips?.includes(ip)) ?? [];
      const isReaddressed = at === 0 && guestAddresses(def, net) !== guestAddresses(before, old);
      const isKept = old && net.ip === old.ip && !isReaddressed;
      if (!name || isKept && added.length === 0) continue;
      const network = await this.#ask((networks) => networks.permissionsOf(name));
      if (!network || !mayUseNetwork(user, name, network.users)) {
        throw notGiven(msg`network "${name}"`, await this.usable(user));
      }
      // The rest of the subnet belongs to other machines.
      const nic = isKept ? undefined : managedNic(def, at);
      const ip = [nic?.ip, ...added, ...nic?.guest_ips?.filter((one) => network.assigns(one)) ?? []]
        .find((one) => one && !network.allowsAddress(one));
      if (ip) {
        throw new VirtxError(
          "denied",
          msg`This is not allowed: ${safe(ip)} is outside the range of network "${name}"`,
        );
      }
    }
  }

  async #ask<T>(question: (networks: NetworkPermissions) => Promise<T>): Promise<T | undefined> {
    const { networks, storage = ALWAYS_RESPONSIVE } = this.o;
    return networks && await onStorage(storage, msg`check what your token may use`, () => question(networks));
  }
}

interface NicChange {
  readonly net: Net;
  /** The NIC that the update turns into it. */
  readonly old: Net | undefined;
  /** Whether it stays on its network, with its MAC address. */
  readonly keepsConnection: boolean;
}

/** Pairs NICs as editNets does. @param def with the settings that it keeps */
function nicChanges(def: Vmdef, before?: Vmdef): readonly NicChange[] {
  const positions = matchNets(before?.nets ?? [], def.nets);
  return def.nets.map((net, at) => {
    const old = before?.nets[positions[at] ?? -1];
    const keepsConnection = old !== undefined && isOnSameNetwork(old, net) && [old.mac, ""].includes(net.mac);
    return { net, old, keepsConnection };
  });
}

/**
 * A template as a team can use it: NICs on other networks move to its first, or go if it has none.
 * @param usable see {@link NetworkGrants.usable}
 */
export function onUsableNetworks(def: Vmdef, scope: VmScope, usable: readonly string[]): Vmdef {
  const isUsable = (net: Net): boolean =>
    !scope.networks && !networkOf(net) || neededGrants(net, def.vlanid).every((one) => usable.includes(one));
  if (def.nets.every(isUsable)) return def;
  const target = parseGrant(usable[0] ?? "");
  const nets = def.nets.flatMap((net): Net[] => {
    if (isUsable(net)) return [{ ...net, vlan: (net.vlan ?? def.vlanid) || undefined }];
    const { model, label, bandwidth, firewall } = net;
    return target
      ? [{ ...target, model, mac: "", label, bandwidth, ...networkOf(target) && { firewall } }]
      : [];
  });
  return { ...def, nets, vlanid: 0, ...!target && { boot_order: undefined, network_boot: undefined } };
}

function notGiven(what: Message, usable: readonly string[]): VirtxError {
  const choice = usable.length > 0 ? msg`use ${safe(usable.join(" or "))}, or ` : "";
  return new VirtxError(
    "denied",
    msg`This is not allowed: ${what} is not given to your token; ${choice}ask an administrator to grant it`,
  );
}
