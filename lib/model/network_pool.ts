// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "./error.ts";

/**
 * Network pools: storage that QEMU reaches by its own client, with one key for the pool. A pool has the path
 * `PROTOCOL://POOL`, and its volumes have `PROTOCOL://POOL/NAME`.
 */

/** libvirt's type of secret, by libvirt's name of the protocol. */
export const SECRET_TYPES: ReadonlyMap<string, "ceph"> = new Map([["rbd", "ceph"]]);

/** Begins the name of a pool's cluster secret. No user's secret has a colon. */
export const POOL_SECRET = "pool:";
/** Begins the usage of the libvirt secret of a pool. */
export const POOL_USAGE = "virtxd-pool-";

const NAME = /^[A-Za-z0-9][\w.-]{0,95}$/;
const NAME_RULE = "1 to 96 letters, digits and . _ -, the first a letter or digit";
const SERVER = /^(?:([a-z0-9][a-z0-9.-]{0,252})|\[([0-9a-f.]*:[0-9a-f:.]{1,44})\])(?::([1-9]\d{0,4}))?$/i;
const SERVERS_MAX = 9;

export interface NetworkPool {
  readonly path: string;
  /** Each as `HOST[:PORT]`. */
  readonly servers: readonly string[];
  readonly user: string;
  /** What the storage called itself when it was added. No other storage is used in its place. */
  readonly id?: string | undefined;
}

export interface NetworkAddress {
  readonly protocol: string;
  readonly pool: string;
  readonly poolPath: string;
  /** Empty for the path of a pool. */
  readonly name: string;
}

/** Splits the path of a network pool or of a volume, valid or not. */
export function networkAddress(path: string): NetworkAddress {
  const [, protocol = "", pool = "", name = ""] = /^(\w+):\/\/([^/]*)\/?(.*)$/s.exec(path) ?? [];
  return { protocol, pool, poolPath: `${protocol}://${pool}`, name };
}

/** Why a VM cannot have a volume with this path, or undefined if it can. */
export function networkVolumeProblem(path: string): string | undefined {
  const { protocol, pool, name } = networkAddress(path);
  if (!NAME.test(pool) || !NAME.test(name)) return `must be ${protocol}://POOL/NAME, each with ${NAME_RULE}`;
  return /\.(qcow2|raw|iso)$/.test(name)
    ? "must not have a file extension: a volume is always raw"
    : undefined;
}

/** The usage of the libvirt secret for a pool or its volumes. It is the same on all hosts. */
export function poolUsage(path: string): string {
  const { protocol, pool } = networkAddress(path);
  return `${POOL_USAGE}${protocol}-${pool}`;
}

/** Reads `HOST[:PORT]`. Undefined if it is invalid. */
export function parseServer(
  text: string,
): { readonly name: string; readonly port: string | undefined } | undefined {
  const [, host, ipv6, port] = SERVER.exec(text) ?? [], name = host ?? ipv6;
  return name === undefined || Number(port) > 65_535 ? undefined : { name, port };
}

/**
 * Reads `PROTOCOL://USER@SERVER,SERVER/POOL`.
 * @throws VirtxError invalid. It never quotes the URL, into which somebody may have typed the key
 */
export function parsePoolUrl(url: string): NetworkPool {
  const refuse = (why: string): VirtxError => new VirtxError("invalid", `The URL of a pool ${why}`);
  const { protocol } = networkAddress(url);
  if (!SECRET_TYPES.has(protocol)) {
    throw refuse(`must begin with ${[...SECRET_TYPES.keys()].join(":// or ")}://`);
  }
  const [, user, hosts = "", pool = ""] = /^\w+:\/\/(?:client\.)?([^@]*)@([^/]*)\/(.*?)\/?$/s.exec(url) ?? [];
  const servers = hosts.split(",");
  if (user === undefined) throw refuse(`must be ${protocol}://USER@HOST[:PORT][,HOST…]/POOL`);
  if (user.includes(":")) throw refuse("must not contain the key");
  if (!NAME.test(user) || !NAME.test(pool)) throw refuse(`needs a user and a pool of ${NAME_RULE}`);
  if (servers.length > SERVERS_MAX || !servers.every(parseServer)) {
    throw refuse(`needs 1 to ${SERVERS_MAX} servers as HOST[:PORT], with IPv6 addresses in brackets`);
  }
  return { path: `${protocol}://${pool}`, servers, user };
}

export function poolUrl({ path, servers, user }: NetworkPool): string {
  return path.replace("//", `//${user}@${servers.join()}/`);
}

/** Reads a key in base64, alone or in a keyring with one entry. @throws VirtxError invalid */
export function parsePoolKey(text: string): string {
  const [key = text.trim(), other] = Array.from(
    text.matchAll(/^[ \t]*key[ \t]*=[ \t]*(\S+)/gm),
    ([, key]) => key,
  );
  if (other !== undefined) {
    throw new VirtxError("invalid", "The keyring has several keys; give only that of the user");
  }
  if (key.length % 4 === 0 && /^[A-Za-z0-9+/]{16,256}={0,2}$/.test(key)) return key;
  throw new VirtxError("invalid", "The key must be base64, or a keyring that has it");
}
