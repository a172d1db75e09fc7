// SPDX-License-Identifier: GPL-2.0-or-later
import { bracketed } from "../../std/address.ts";

/** The URI of libvirt on the host with this IP address, as seen from other hosts. */
export function remoteUri(address: string, secured: boolean): string {
  return `qemu+${secured ? "tls" : "tcp"}://${bracketed(address)}/system`;
}

/** The directory of libvirt's sockets. */
export function socketDirectory(uri: string): string {
  const socket = new URL(uri).searchParams.get("socket");
  return socket === null ? "/run/libvirt" : socket.slice(0, socket.lastIndexOf("/"));
}

/** Where libvirt stores the definitions of domains. Undefined unless it is this host's system instance. */
export function definitionDirectory(uri: string): string | undefined {
  return /^qemu(\+unix)?:\/\/\/system$/.test(uri) ? "/etc/libvirt/qemu" : undefined;
}

/** The file with the pid of a domain's QEMU. It only exists while QEMU runs. */
export function pidFile(uri: string, domain: string): string {
  return `${socketDirectory(uri)}/qemu/${domain}.pid`;
}

/** The file in which libvirt keeps the state of an active domain. */
export function statusFile(uri: string, domain: string): string {
  return `${socketDirectory(uri)}/qemu/${domain}.xml`;
}

/**
 * With a file (test:///path), the test driver creates a new host for each connection. So there can only be
 * one.
 */
export function isPrivateTestHost(uri: string): boolean {
  return uri.startsWith("test:///") && uri !== "test:///default";
}
