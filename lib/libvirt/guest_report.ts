// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads what a guest says of itself, within limits, and without characters that would harm a terminal. */
import type { GuestInterface } from "../model/api.gen.ts";
import type { AgentReport } from "../model/guest.ts";
import { UNPRINTABLE } from "../model/rules.ts";
import { isIP } from "../std/node_network.ts";
import type { TypedParameters } from "./bindings/typed_params.ts";

const TEXT_MAX = 255, ITEMS_MAX = 64, ADDRESSES_MAX = 16;

const MAC = /^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/;
/** Loopback, link-local, unspecified and IPv4-mapped addresses (RFC 6890), however they are written. */
const UNREACHABLE = /^(127\.|169\.254\.|0\.|0*:|fe[89ab][0-9a-f]:)/;

/** The parameters of virDomainGetGuestInfo. */
export function readAgentReport(told: Pick<TypedParameters, "string" | "number">): AgentReport {
  const text = (name: string) => printable(told.string(name) ?? "");
  const mib = (name: string) =>
    Math.min(Math.floor((told.number(name) ?? 0) / 2 ** 20), Number.MAX_SAFE_INTEGER);
  const items = (list: string) =>
    Array.from(
      { length: Math.min(ITEMS_MAX, told.number(`${list}.count`) ?? 0) },
      (_, at) => `${list}.${at}`,
    );
  return {
    hostname: text("hostname"),
    os: text("os.pretty-name") || text("os.name"),
    kernel: text("os.kernel-release"),
    users: items("user").map((user) => text(`${user}.name`)),
    filesystems: items("fs").map((fs) => ({
      mountpoint: text(`${fs}.mountpoint`),
      type: text(`${fs}.fstype`),
      total: mib(`${fs}.total-bytes`),
      used: Math.min(mib(`${fs}.used-bytes`), mib(`${fs}.total-bytes`)),
      devices: items(`${fs}.disk`).map((disk) => ({
        target: text(`${disk}.alias`),
        serial: text(`${disk}.serial`),
      })),
    })),
    interfaces: checkedInterfaces(
      items("if").map((card) => ({
        name: text(`${card}.name`),
        mac: text(`${card}.hwaddr`),
        addresses: items(`${card}.addr`).map((address) => text(`${address}.addr`)),
      })),
    ),
  };
}

/** Leaves out what is no address that others could use, and interfaces that have none. */
export function checkedInterfaces(found: readonly GuestInterface[]): readonly GuestInterface[] {
  return found.slice(0, ITEMS_MAX).map(({ name, mac, addresses }) => ({
    name,
    mac: MAC.test(mac.toLowerCase()) ? mac.toLowerCase() : "",
    addresses: addresses.map((address) => address.toLowerCase())
      .filter((address) => /^[0-9a-f.:]+$/.test(address) && isIP(address) !== 0 && !UNREACHABLE.test(address))
      .slice(0, ADDRESSES_MAX),
  })).filter(({ addresses }) => addresses.length > 0);
}

function printable(text: string): string {
  return text.slice(0, TEXT_MAX).toWellFormed().replace(UNPRINTABLE, "\ufffd");
}
