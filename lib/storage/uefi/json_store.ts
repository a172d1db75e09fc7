// SPDX-License-Identifier: GPL-2.0-or-later
/** The file of QEMU's uefi-vars device, which libvirt calls a varstore (QEMU's qapi/uefi.json). */
import { Buffer } from "node:buffer";
import * as z from "zod";
import { parseIfJson } from "../../std/json.ts";

/** Unknown fields are kept, such as the time and digest of an authenticated variable. */
const JsonStore = z.looseObject({
  variables: z.array(
    z.looseObject({ name: z.string(), guid: z.string(), attr: z.number(), data: z.string() }),
  ),
});

export interface UefiVariable {
  readonly name: string;
  readonly guid: string;
  readonly attributes: number;
  readonly data: Buffer;
}

/** Whether a file begins like such a store. QEMU and virt-fw-vars write one of these keys first. */
export function isJsonStore(start: Uint8Array): boolean {
  return /^\s*\{\s*"(version|variables)"/.test(String.fromCharCode(...start.subarray(0, 64)));
}

/** Undefined if the file is no such store, or is damaged. */
export function readJsonStore(file: Uint8Array): readonly UefiVariable[] | undefined {
  return JsonStore.safeParse(parseIfJson(new TextDecoder().decode(file))).data?.variables
    .map(({ name, guid, attr, data }) => ({ name, guid, attributes: attr, data: Buffer.from(data, "hex") }));
}

/** Adds or replaces variables in a store that {@link readJsonStore} can read. */
export function withJsonVariables(
  file: Uint8Array,
  changed: readonly UefiVariable[],
): Uint8Array<ArrayBuffer> {
  const store = JsonStore.parse(parseIfJson(new TextDecoder().decode(file)));
  const variables = new Map(store.variables.map((one) => [one.guid + one.name, one]));
  for (const { name, guid, attributes, data } of changed) {
    const before = variables.get(guid + name);
    variables.set(guid + name, { ...before, name, guid, attr: attributes, data: data.toString("hex") });
  }
  return new TextEncoder().encode(JSON.stringify({ ...store, variables: [...variables.values()] }));
}
