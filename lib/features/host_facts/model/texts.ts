// SPDX-License-Identifier: GPL-2.0-or-later
/** Wording that the CLI and the web UI share. */
import type { HostDisk, HostFacts, HostNic } from "../../../model/api.gen.ts";

export const OUTDATED_ADVICE = "Migrate or restart them. A reboot inside the guest keeps the old QEMU.";

/** The cluster address comes first. */
export function addressesOf({ address, nics = [] }: HostFacts): readonly string[] {
  const others = nics.flatMap(({ addresses }) => addresses.map((cidr) => cidr.replace(/\/.*/, "")));
  return [...new Set([...address ? [address] : [], ...others])];
}

export function linkText({ up, speed }: HostNic): string {
  if (!up) return "down";
  if (speed === undefined) return "up";
  return speed < 1_000 ? `up, ${speed} Mbit/s` : `up, ${speed / 1_000} Gbit/s`;
}

export function diskType({ rotational }: HostDisk): string {
  return rotational ? "HDD" : "SSD";
}

/** The QEMU of an outdated VM. */
export function runningVersion(version: string | undefined, { qemu: installed }: HostFacts): string {
  if (version === undefined) return "unknown";
  return version === installed ? `${version}, earlier build` : version;
}
