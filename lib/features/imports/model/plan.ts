// SPDX-License-Identifier: GPL-2.0-or-later
import type { ImportRecord } from "../../../model/api.gen.ts";
import { isTransferPath } from "../../../model/storage/ova.ts";

/** In a plan's map of networks, it leaves the NICs out. */
export const NO_NETWORK = "none";
export const SHUTDOWN_TIMEOUT_S = 600;

export function isVsphere(source: string): boolean {
  return !source.startsWith("/");
}

/** `https://HOST[:PORT]`, or a directory. Undefined if the text is neither. */
export function canonicalSource(text: string): string | undefined {
  if (!isVsphere(text)) {
    const directory = text.replace(/\/+$/, "");
    return isTransferPath(directory) ? directory : undefined;
  }
  const url = URL.parse(text);
  const isServer = url?.protocol === "https:" && !url.username && !url.password &&
    /^\/((sdk|ui)(\/.*)?)?$/.test(url.pathname);
  return isServer ? url.origin : undefined;
}

export function isFinished({ step }: Pick<ImportRecord, "step">): boolean {
  return step === "imported" || step === "reverted";
}

/** Names of networks and datastores may be those of Object's own properties. */
export function lookUp<T>(map: Readonly<Record<string, T>>, name: string): T | undefined {
  return Object.hasOwn(map, name) ? map[name] : undefined;
}
