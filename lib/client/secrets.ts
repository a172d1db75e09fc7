// SPDX-License-Identifier: GPL-2.0-or-later
import { warningIn } from "../http/warning.ts";
import type { ChapBinding, SecretInfo } from "../model/secret.ts";
import type { Fields } from "../std/fields.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** Longer than the server waits for the hosts to get a new secret. */
const CHANGE_MS = 120_000;

/** A secret, as in SecretList. */
export interface SecretItem extends SecretInfo {
  /** The names of the VMs whose disks log in with it. */
  readonly vms: readonly string[];
}

/** All secrets, and the names of the hosts that cannot decrypt them yet. */
export async function listSecrets(
  server: Server,
): Promise<{ readonly items: readonly SecretItem[]; readonly lacking: readonly string[] }> {
  const list = fieldsOf((await server.request("GET", "/secrets")).body, "the list of secrets");
  return { items: list.list("items").map(readSecretItem), lacking: list.texts("lacking") };
}

/** Makes or replaces a secret. Returns a warning, or an empty text. */
export async function setSecret(
  server: Server,
  name: string,
  chap: ChapBinding,
  value: string,
): Promise<string> {
  const { headers } = await server.request("PUT", pathOf(name), { value, chap }, { timeoutMs: CHANGE_MS });
  return warningIn(headers);
}

/** Makes or replaces a secret for cloud-init. Returns a warning, or an empty text. */
export async function setCloudInitSecret(server: Server, name: string, value: string): Promise<string> {
  const { headers } = await server.request("PUT", `${pathOf(name)}/cloud-init`, { value }, {
    timeoutMs: CHANGE_MS,
  });
  return warningIn(headers);
}

/** @param force whether it is also deleted if VMs need it */
export async function deleteSecret(server: Server, name: string, force: boolean): Promise<void> {
  await server.request("DELETE", pathOf(name) + (force ? "?force=true" : ""), undefined, {
    timeoutMs: CHANGE_MS,
  });
}

function pathOf(name: string): string {
  return `/secrets/${encodeURIComponent(name)}`;
}

function readSecretItem(fields: Fields): SecretItem {
  const chap = fields.raw("chap") === undefined ? undefined : fields.object("chap");
  return {
    name: fields.text("name"),
    chap: chap &&
      { portal: chap.text("portal"), target: chap.textOr("target", undefined), user: chap.text("user") },
    ...(fields.flagOr("cloud_init", false) && { cloud_init: true }),
    changed: fields.number("changed"),
    by: fields.text("by"),
    vms: fields.texts("vms"),
  };
}
