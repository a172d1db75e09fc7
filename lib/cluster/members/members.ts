// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../../model/enums.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { ToldStorage } from "../../model/storage/told_storage.ts";
import { isUuid } from "../../model/uuid.ts";
import { CLUSTER_PROTOCOL } from "../../model/cluster/versions.ts";
import { ownCapabilities } from "../../model/cluster/capabilities.ts";
import { isTooOld } from "../../model/cluster/previous_release.ts";
import { capabilityTag, CapabilityTagReader } from "./capability_tag.ts";
import type { Member, Peer } from "./ports.ts";

/** The tags of a host's Serf agent. The prototype only sets `uuid`. */
export const TAGS = {
  /** The host UUID of libvirt. */
  uuid: "uuid",
  /** The version of the protocol, see {@link CLUSTER_PROTOCOL}. */
  protocol: "virtxd",
  /** What it can do, see capability_tag.ts. */
  capabilities: "caps",
  /** The port of the API. */
  api: "api",
  /** The port for other hosts, which use mutual TLS there. Only secured hosts have it. */
  hosts: "hosts",
  /**
   * Set on the host that has the cluster's authority. It certifies hosts, and signs the list of who has
   * access.
   */
  signer: "signer",
  /** When the host's certificate expired. Nobody accepts its connections then. */
  expired: "expired",
  /** The id of its storage. It shows whether two hosts have different ones. */
  storage: "storage",
  /** The version of virtxd. */
  version: "version",
  /**
   * Replaces all other tags on a machine that must not use its host UUID, which belongs to another machine.
   */
  twin: "twin",
} as const;

/** Tags that an agent may have kept from before an upgrade. They only take room. */
export const RETIRED_TAGS: readonly string[] = ["signs", "ca", "ha"];

/**
 * How the other hosts see a machine: as the host with its UUID, as no host yet, or as a second machine with
 * the UUID of a host.
 */
export type Standing = "host" | "nobody" | "twin";

/** The port of the prototype's API, and the default for virtxd. */
const API_PORT = 8080;

/** A member that is a host. */
export interface HostMember {
  readonly peer: Peer;
  readonly cstate: HostState;
}

/** A change of a host. Undefined before it was added, and after it was removed. */
export interface MemberChange {
  readonly uuid: string;
  readonly before: HostMember | undefined;
  readonly after: HostMember | undefined;
}

const CLUSTER_STATES: Readonly<Record<Member["status"], HostState>> = {
  alive: HostState.active,
  leaving: HostState.left,
  left: HostState.left,
  failed: HostState.failed,
  none: HostState.failed,
};

/**
 * The hosts of the cluster: Serf's members, by the host UUID in their tags. If two live members have the same
 * UUID, the first one stays, and the other is refused. (Serf ensures that node names are unique.)
 */
export class Members {
  readonly #log: Logger;
  /** By node name. */
  readonly #members = new Map<string, Member>();
  /** The last tags with a host UUID, by node name. */
  readonly #hostTags = new Map<string, Member["tags"]>();
  /** By UUID. */
  readonly #hosts = new Map<string, HostMember>();
  /** The node names of the refused members. */
  readonly #refused = new Set<string>();
  readonly #capabilityTags: CapabilityTagReader;
  #alive = 0;

  constructor(log: Logger) {
    this.#log = log;
    this.#capabilityTags = new CapabilityTagReader([...ownCapabilities({ isSecured: true })]);
  }

  /** The number of live members, hosts or not, among which Serf spreads events. */
  get alive(): number {
    return this.#alive;
  }

  /** Whether another live member has this host's UUID. */
  isContested(uuid: string): boolean {
    return this.#refused.values().some((name) => this.#members.get(name)?.tags.get(TAGS.uuid) === uuid);
  }

  /** All members, including those that are not hosts. */
  all(): Iterable<Member> {
    return this.#members.values();
  }

  /**
   * The live machines that are excluded because another one has their UUID: those that say so, and those that
   * were refused.
   */
  twins(): Iterable<Member> {
    return this.#members.values().filter(({ name, status, tags }) =>
      status === "alive" && (tags.has(TAGS.twin) || this.#refused.has(name))
    );
  }

  host(uuid: string): HostMember | undefined {
    return this.#hosts.get(uuid);
  }

  /** All hosts, including this one. */
  hosts(): Iterable<HostMember> {
    return this.#hosts.values();
  }

  /** Applies changed members. */
  update(members: readonly Member[]): readonly MemberChange[] {
    for (const member of members) {
      this.#members.set(member.name, member);
      if (isUuid(member.tags.get(TAGS.uuid) ?? "")) this.#hostTags.set(member.name, member.tags);
      else if (member.tags.has(TAGS.twin)) this.#hostTags.delete(member.name);
    }
    return this.#settle();
  }

  /** Removes members that Serf has forgotten. */
  forget(members: readonly Member[]): readonly MemberChange[] {
    for (const { name } of members) {
      this.#members.delete(name);
      this.#hostTags.delete(name);
    }
    return this.#settle();
  }

  /** Replaces the member list. */
  replace(members: readonly Member[]): readonly MemberChange[] {
    this.#members.clear();
    const present = new Set(members.map(({ name }) => name));
    for (const name of this.#hostTags.keys()) if (!present.has(name)) this.#hostTags.delete(name);
    return this.update(members);
  }

  #settle(): readonly MemberChange[] {
    this.#alive = this.#members.values().reduce((count, { status }) => count + Number(status === "alive"), 0);
    const hosts = this.#choose();
    const changes: MemberChange[] = [];
    for (const uuid of new Set([...this.#hosts.keys(), ...hosts.keys()])) {
      const before = this.#hosts.get(uuid);
      const after = hosts.get(uuid);
      if (!sameHost(before, after)) changes.push({ uuid, before, after });
      if (after) this.#hosts.set(uuid, after);
      else this.#hosts.delete(uuid);
    }
    return changes;
  }

  /** Chooses the member for each host. */
  #choose(): Map<string, HostMember> {
    const hosts = new Map<string, HostMember>();
    const refused = new Set<string>();
    for (const member of this.#members.values()) {
      const candidate = this.#asHost(member);
      if (candidate === undefined) continue;
      const { uuid } = candidate.peer;
      const rival = hosts.get(uuid);
      const [chosen, other] = rival && this.#isBefore(rival, candidate)
        ? [rival, candidate]
        : [candidate, rival];
      hosts.set(uuid, chosen);
      if (other?.cstate === HostState.active) refused.add(other.peer.name);
      if (other?.cstate === HostState.active && !this.#refused.has(other.peer.name)) {
        this.#log.error("two members have the same host UUID, refusing one", {
          host: uuid,
          member: chosen.peer.name,
          refused: other.peer.name,
          address: other.peer.address,
        });
      }
    }
    this.#refused.clear();
    for (const name of refused) this.#refused.add(name);
    return hosts;
  }

  /**
   * The member as a host, or undefined if it is not a host. After a restart, an agent has no tags until
   * virtxd has set them. Meanwhile the host counts as failed.
   */
  #asHost(member: Member): HostMember | undefined {
    const known = this.#hostTags.get(member.name);
    const uuid = known?.get(TAGS.uuid);
    if (known === undefined || uuid === undefined) return undefined;
    const cstate = CLUSTER_STATES[member.status];
    const release = releaseOf(known.get(TAGS.protocol), known.get(TAGS.version));
    const capabilities = this.#capabilityTags.read(known.get(TAGS.capabilities), release) ??
      new Set<string>();
    if (member.tags === known) return { peer: peerOf(uuid, member, capabilities), cstate };
    const peer = peerOf(uuid, { ...member, tags: known }, capabilities);
    return { peer, cstate: cstate === HostState.active ? HostState.failed : cstate };
  }

  /**
   * Whether `a` represents its host rather than `b`: an active member before others, then the previous one,
   * then a failed one, then by name.
   */
  #isBefore(a: HostMember, b: HostMember): boolean {
    const active = (host: HostMember) => host.cstate === HostState.active;
    if (active(a) !== active(b)) return active(a);
    const incumbent = this.#hosts.get(a.peer.uuid)?.peer.name;
    if (a.peer.name === incumbent || b.peer.name === incumbent) return a.peer.name === incumbent;
    // Serf lists the former name of a renamed host as left, which must not hide that the host has failed.
    if (a.cstate !== b.cstate) return a.cstate === HostState.failed;
    return a.peer.name < b.peer.name;
  }
}

/** The tags of this host's agent. @param storage the id of its storage, if known */
export function ownTags(
  standing: Standing,
  uuid: string,
  { apiPort, hostPort, isSigner = false, expired, version }: {
    readonly apiPort: number;
    readonly hostPort?: number | undefined;
    readonly isSigner?: boolean | undefined;
    readonly expired?: number | undefined;
    readonly version: string;
  },
  storage: string | undefined,
): Readonly<Record<string, string>> {
  if (standing === "nobody") return {};
  if (standing === "twin") return { [TAGS.twin]: uuid };
  return {
    [TAGS.uuid]: uuid,
    [TAGS.protocol]: String(CLUSTER_PROTOCOL),
    [TAGS.api]: String(apiPort),
    [TAGS.version]: version,
    [TAGS.capabilities]: capabilityTag(
      ownCapabilities({ isSecured: hostPort !== undefined }),
      releaseOf(String(CLUSTER_PROTOCOL), version),
    ),
    ...(hostPort !== undefined && { [TAGS.hosts]: String(hostPort) }),
    ...(expired !== undefined && { [TAGS.expired]: String(expired) }),
    ...(isSigner && { [TAGS.signer]: "1" }),
    ...(storage !== undefined && { [TAGS.storage]: storage }),
  };
}

/** The storages that the other hosts announce, active or not. */
export function toldStorages(members: readonly Member[], self: string): readonly ToldStorage[] {
  return members.flatMap(({ name, tags }) => {
    const [uuid, id] = [tags.get(TAGS.uuid), tags.get(TAGS.storage)];
    return uuid === undefined || uuid === self || id === undefined || !isUuid(id) ? [] : [{ host: name, id }];
  });
}

/**
 * Finds another live machine with this one's host UUID. The former name of a renamed agent, at the same
 * address, does not count.
 */
export function twinOf(members: Iterable<Member>, own: Member, uuid: string): Member | undefined {
  return Iterator.from(members).find(({ name, address, status, tags }) =>
    status === "alive" && tags.get(TAGS.uuid) === uuid && name !== own.name && address !== own.address
  );
}

/** What the first field of the tag `caps` is a hash of. */
function releaseOf(protocol = "", version = ""): string {
  return `${protocol} ${version}`;
}

function peerOf(uuid: string, { name, address, tags }: Member, capabilities: ReadonlySet<string>): Peer {
  const port = portOf(tags.get(TAGS.api));
  const hostPort = portOf(tags.get(TAGS.hosts));
  const storage = tags.get(TAGS.storage);
  const version = tags.get(TAGS.version);
  const expired = tags.get(TAGS.expired) ?? "";
  return {
    uuid,
    name,
    address,
    port: port ?? API_PORT,
    ...(hostPort !== undefined && { hostPort }),
    ...(tags.has(TAGS.signer) && { isSigner: true }),
    ...(/^\d{1,14}$/.test(expired) && { expired: Number(expired) }),
    capabilities,
    prototype: !tags.has(TAGS.protocol),
    ...(hasOldVirtxd(tags) && { isTooOld: true }),
    ...(tags.get(TAGS.api) === "0" && { closed: true }),
    ...(storage !== undefined && isUuid(storage) && { storage }),
    ...(version !== undefined && { version }),
  };
}

/** A virtxd of protocol 1 may set no version, and then inherits the tag of the one that ran before it. */
function hasOldVirtxd(tags: Member["tags"]): boolean {
  const protocol = tags.get(TAGS.protocol);
  const version = tags.get(TAGS.version);
  return protocol !== undefined && (protocol === "1" || version === undefined || isTooOld(version));
}

/** The port in a tag, or undefined if there is none. */
function portOf(tag: string | undefined): number | undefined {
  const port = Number(tag);
  return Number.isInteger(port) && port > 0 && port < 0x10000 ? port : undefined;
}

function sameHost(a: HostMember | undefined, b: HostMember | undefined): boolean {
  if (!a || !b) return a === b;
  return a.cstate === b.cstate && a.peer.name === b.peer.name && a.peer.address === b.peer.address &&
    a.peer.port === b.peer.port && a.peer.hostPort === b.peer.hostPort &&
    a.peer.isSigner === b.peer.isSigner && a.peer.prototype === b.peer.prototype &&
    a.peer.expired === b.peer.expired && a.peer.capabilities.size === b.peer.capabilities.size &&
    a.peer.capabilities.isSubsetOf(b.peer.capabilities) &&
    a.peer.storage === b.peer.storage && a.peer.version === b.peer.version &&
    a.peer.closed === b.peer.closed && a.peer.isTooOld === b.peer.isTooOld;
}
