// SPDX-License-Identifier: GPL-2.0-or-later
/** The address of a directory on an NFS server. */
import { isBelow } from "../paths.ts";
import { poolNameProblem } from "./pool.ts";

export interface NfsExport {
  /** A name, an IPv4 address, or an IPv6 address in brackets. */
  readonly server: string;
  /** Absolute, and without a slash at its end unless it is the root. */
  readonly directory: string;
}

export const NFS_EXAMPLE = "nas:/volume1/backups";

const ADDRESS = /^(?:nfs:\/\/([^/]+?):?|([^/]+):(?!\/\/))(\/.*)$/s;
const SERVER = /^(?:[A-Za-z0-9][\w.-]{0,252}|\[[0-9A-Fa-f:.]{2,45}\])$/;
/** Neither a unit file nor mount(8) gives these a meaning. */
const DIRECTORY = /^[\p{L}\p{M}\p{N}_./+@=:~,() -]{1,1000}(?<! )$/u;

/** Whether a text is meant as the address of a share, and not as a path or the URL of a Ceph pool. */
export function looksLikeShare(text: string): boolean {
  return ADDRESS.test(text) || /^(nfs:|smb:|cifs:|\\\\|\/\/)/.test(text);
}

/** Reads SERVER:/DIRECTORY or nfs://SERVER/DIRECTORY. A text says what is wrong, to follow a field's name. */
export function parseNfsExport(text: string): NfsExport | string {
  if (/^(smb:\/\/|cifs:\/\/|\\\\|\/\/)/.test(text)) {
    return `is an SMB share; turn on NFS at the NAS, and give an address such as ${NFS_EXAMPLE}`;
  }
  const match = ADDRESS.exec(text);
  if (match === null) return `must be a server and a directory, such as ${NFS_EXAMPLE}`;
  const server = match[1] ?? match[2] ?? "";
  if (!SERVER.test(server)) return "must begin with a host name or an IP address, without a user or port";
  const names = (match[3] ?? "").split("/").filter((name) => name !== "");
  const directory = `/${names.join("/")}`;
  if (!DIRECTORY.test(directory) || names.some((name) => name === "." || name === "..")) {
    return "must have a plain directory, without quotes, control characters, . or .., and any of % $ \\ ; #";
  }
  return { server: server.toLowerCase(), directory };
}

/** As mount(8) takes and lists it. */
export function nfsSource({ server, directory }: NfsExport): string {
  return `${server}:${directory}`;
}

/** Whether one directory of a server is the other, or contains it. */
export function directoriesOverlap(a: NfsExport, b: NfsExport): boolean {
  const contains = ({ directory: outer }: NfsExport, { directory: inner }: NfsExport): boolean =>
    outer === "/" || outer === inner || isBelow(inner, outer);
  return contains(a, b) || contains(b, a);
}

/** The name of its pool if the user gives none: that of the directory. */
export function defaultPoolName({ directory }: NfsExport): string {
  const name = (directory.split("/").at(-1) ?? "").replaceAll(/[^\w.-]+/g, "-").replace(/^[_.-]+/, "")
    .slice(0, 40);
  return poolNameProblem(name) === undefined ? name : "nas";
}
