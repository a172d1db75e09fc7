// SPDX-License-Identifier: GPL-2.0-or-later
import { warningIn } from "../http/warning.ts";
import type { FenceDevice } from "../model/fence.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** Longer than a slow device takes, and than the server watches a host. */
const timeoutMs = 300_000;

/** The body of FenceDeviceSet. */
export type FenceDeviceOptions = Omit<FenceDevice, "host" | "system"> & {
  readonly system: string | undefined;
  readonly password: string;
};

/** Gives the user's word that a host is off. */
export async function confirmDead(server: Server, host: string, signal: AbortSignal): Promise<void> {
  await server.request("POST", `/hosts/${host}/confirm-dead`, undefined, { timeoutMs, signal });
}

export async function listFenceDevices(server: Server): Promise<readonly FenceDevice[]> {
  const list = fieldsOf((await server.request("GET", "/fence-devices")).body, "the fence devices");
  return list.list("items").map((item) => ({
    host: item.text("host"),
    address: item.text("address"),
    user: item.text("user"),
    system: item.text("system"),
    fingerprint: item.textOr("fingerprint", undefined),
    authority: item.textOr("authority", undefined),
    poweron: item.raw("poweron") === true,
  }));
}

/** Returns a warning, or an empty text. */
export async function setFenceDevice(
  server: Server,
  host: string,
  device: FenceDeviceOptions,
): Promise<string> {
  return warningIn((await server.request("PUT", pathOf(host), device, { timeoutMs })).headers);
}

export async function removeFenceDevice(server: Server, host: string): Promise<void> {
  await server.request("DELETE", pathOf(host), undefined, { timeoutMs });
}

/**
 * Returns what the device of a host says of the power: on, off, changing, or a word of a later version.
 * @param from the host that is to ask it
 */
export async function testFenceDevice(server: Server, host: string, from: string): Promise<string> {
  const { body } = await server.request("POST", `${pathOf(host)}/test?from=${from}`, undefined, {
    timeoutMs,
  });
  return fieldsOf(body, "the test").text("power");
}

function pathOf(host: string): string {
  return `/hosts/${host}/fence-device`;
}
