// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { OwnAddress } from "../posix/this_machine.ts";

/** Bridges that programs make for guests and containers. Their addresses are the same on every host. */
const INTERNAL = /^(virbr|docker|podman|cni|lxcbr|lxdbr|incusbr|vtx\.)/;

/**
 * Chooses the address of this host in the cluster: the given one, or else the only one of the interface with
 * the default route, or of the machine.
 * @param routes the text of /proc/net/route
 * @throws VirtxError invalid if it is not one of this machine, or if there are several
 */
export function chooseAddress(
  given: string | undefined,
  addresses: readonly OwnAddress[],
  routes: string,
): string {
  const all = addresses.map(({ address, device }) => `${address} (${device})`).join(", ") || "none";
  if (given !== undefined) {
    if (addresses.some(({ address }) => address === given)) return given;
    throw new VirtxError("invalid", `${given} is not an address of this host, which has ${all}`);
  }
  const outward = defaultDevice(routes);
  const isIpv4 = ({ address }: OwnAddress) => !address.includes(":");
  const candidates = addresses.filter((own) =>
    isIpv4(own) && (outward === undefined ? !INTERNAL.test(own.device) : own.device === outward)
  );
  const [only, ...others] = candidates;
  if (only !== undefined && others.length === 0) return only.address;
  throw new VirtxError(
    "invalid",
    `Cannot choose an address for the cluster: this host has ${all}`,
  );
}

/** The interface with the default route of the lowest metric, or undefined if there is none. */
function defaultDevice(routes: string): string | undefined {
  const found = routes.split("\n").slice(1).map((line) => line.trim().split(/\s+/))
    .filter(([, destination, , , , , , mask]) => destination === "00000000" && mask === "00000000")
    .toSorted((a, b) => Number(a[6]) - Number(b[6]));
  return found[0]?.[0];
}
