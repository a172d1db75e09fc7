// SPDX-License-Identifier: GPL-2.0-or-later
import type { FenceDevice, PowerState } from "../../model/cluster/fence.ts";
import type { HaEvent, OwnerPolicy } from "../../model/cluster/ha.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { MessageLike } from "../../model/message.ts";
import type { Exchange } from "./exchange.ts";
import type { TeamClaims } from "./quota_claims.ts";
import type { Forwarder } from "./forwarder.ts";
import type { User } from "../../model/access/principal.ts";
import type { CustomField } from "../../model/vm.ts";

/** Who may use a managed network. */
export interface NetworkPermissions {
  /** The names of those that a user may connect VMs to. */
  usableBy(user: User): Promise<readonly string[]>;
  /**
   * What a private user may use, or what applies to its VMs: `network:NAME`, `group:NAME`, `tag:NAME=VALUE`
   * and `port-forward:NAME`.
   */
  visibleTo(user: User): Promise<ReadonlySet<string>>;
  /** The networks that have `team:NAME` among their users. */
  namingTeam(team: string): Promise<readonly string[]>;
  /** Removes `team:NAME` from the users of a network. */
  dropTeam(network: string, team: string): Promise<void>;
  hasFirewall(group: string): Promise<boolean>;
  /** The firewall groups that select a VM with these tags, each with the reason, such as `tag role=web`. */
  firewallsByTag(tags: readonly CustomField[]): Promise<ReadonlyMap<string, string>>;
  /** Undefined if there is no such network. `users` are patterns for the names of tokens and groups. */
  permissionsOf(
    network: string,
  ): Promise<
    {
      readonly users: readonly string[];
      assigns(address: string): boolean;
      allowsAddress(address: string): boolean;
    } | undefined
  >;
}

/** A host's own firewall that is in the way of guests. */
export interface Hindrance {
  /** Whether guests are certain to get no address. */
  readonly dropsDhcp: boolean;
  /** With the remedy. */
  readonly message: string;
}

/** Lists managed networks, and creates one with default settings. */
interface NetworkSetup {
  names(): Promise<readonly string[]>;
  /** On this host. @throws VirtxError conflict if it cannot have managed networks */
  hindrance(name: string, mode: Mode): Promise<Hindrance | undefined>;
  /** Returns a warning if it is not in force on all hosts. @throws VirtxError duplicate */
  create(name: string, forwarder: Forwarder, mode: Mode): Promise<string | undefined>;
}

/** TCP connections to this host's guests. */
export interface GuestPorts {
  /** Whether this host can expect to reach a running guest once that has booted. */
  isReachable(vm: string): Promise<boolean>;
  /** @throws VirtxError conflict: the port does not answer, or the address does not lead to this VM */
  connect(vm: string, port: number): Promise<Deno.TcpConn>;
}

/** The NFS exports that virtxd has had mounted. Hosts are given by their UUIDs. */
export interface NfsMounts {
  /**
   * Leaves out the hosts that do not answer, unless none does.
   * @param undo gets the removal of the mounts that are new, also if this throws
   * @throws VirtxError conflict
   */
  mount(
    path: string,
    source: string,
    hosts: readonly string[],
    undo: AsyncDisposableStack,
    mode: Mode,
  ): Promise<void>;
  /** Those of the hosts whose mount is ours. @throws VirtxError conflict: one of them cannot give it up */
  ownersOf(path: string, hosts: readonly string[]): Promise<readonly string[]>;
  /** @throws VirtxError conflict: it is in use on a host */
  unmount(path: string, hosts: readonly string[]): Promise<void>;
  /** For a directory at which no host has a mount. It stays unless it is empty. */
  removeMountPoint(path: string): Promise<void>;
}

/** A mail with both of its bodies. */
export interface SummaryMail {
  readonly subject: string;
  readonly text: string;
  readonly html: string;
}

/** What routes ask of features. */
export interface ApiPorts {
  networks?: NetworkPermissions;
  networkSetup?: NetworkSetup;
  teamClaims?: TeamClaims;
  nfsMounts?: () => Promise<NfsMounts>;
  /** What would stop working without a pool. */
  poolRemovalWarning?: (pool: string) => MessageLike | undefined;
  guestPorts?: GuestPorts;
  /** Ends the login of a request's sender at all hosts. Returns a warning if it could not. */
  signOut?: (exchange: Exchange) => Promise<MessageLike | undefined>;
  /** Whether this cluster pulls the backups of another, which must then have no way into it. */
  isVault?: () => Promise<boolean>;
  /** Sums up the past week. It lists all backups, which may take minutes. */
  weeklySummary?: (signal: AbortSignal) => Promise<SummaryMail>;
  /** A VM's HA policy, which its export carries. */
  haPolicyOf?: (vm: string) => Promise<OwnerPolicy | undefined>;
  /** Opens the BMC of a machine. Each call first makes sure that the device belongs to that machine. */
  powerSwitchOf?: (
    device: FenceDevice,
    password: string,
  ) => Promise<{ state(): Promise<PowerState>; turn(to: "off"): Promise<void> }>;
  /** Calls the watcher whenever a host or VM changes its HA state, until disposed. */
  watchHa?: (watcher: (event: HaEvent) => void) => Disposable;
}
