// SPDX-License-Identifier: GPL-2.0-or-later
import type { Host, HostListFields, HostListItem } from "../model/api.gen.ts";
import { type Filled, filled } from "./read.ts";

const UNREPORTED = { storage: "", version: "", runs: "", gone: false, signer: false, unsigned: false };

/** A host in HostList and in events. */
export type HostItem = Filled<HostListFields, typeof UNREPORTED> & { readonly uuid: string };

export function hostItem({ uuid, fields }: HostListItem): HostItem {
  return { uuid, ...filled(fields, UNREPORTED) };
}

/** A host in HostGet. */
export type HostDetails = Filled<Host, typeof UNREPORTED>;

export function hostDetails(host: Host): HostDetails {
  return filled(host, UNREPORTED);
}

/**
 * A function that returns the name of a host by its UUID, or the beginning of the UUID if the host is
 * unknown.
 */
export function hostNames(hosts: readonly HostItem[]): (uuid: string) => string {
  const names = new Map(hosts.map(({ uuid, name }) => [uuid, name]));
  return (uuid) => names.get(uuid) ?? (uuid === "" ? "-" : `${uuid.slice(0, 8)}…`);
}
