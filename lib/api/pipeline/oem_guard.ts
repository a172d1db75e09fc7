// SPDX-License-Identifier: GPL-2.0-or-later
/** OEM strings are how a guest gets its credentials, so only those who may change a VM read them. */
import { respond } from "../../http/respond.ts";
import type { Principal, User } from "../../model/access/principal.ts";
import { isInScope } from "../../model/access/vm_scope.ts";
import { HIDDEN_OEM } from "../../model/hardware.ts";
import type { Vmdef } from "../../model/vm.ts";

/** The operations that only read, and answer with definitions. Each says who needs them whole. */
export const SHOWING_DEFINITIONS: ReadonlyMap<string, "owners" | "operators"> = new Map([
  ["VmGet", "owners"],
  ["SnapshotDefinition", "owners"],
  ["BackupList", "owners"],
  ["VmBackupList", "owners"],
  ["ImageList", "operators"], // they create VMs from templates
]);

/** Answers a request with placeholders for the OEM strings that its sender may not read. */
export function hidingOemStrings(
  operation: string,
  user: Principal | undefined,
  handler: () => Response | Promise<Response>,
): Response | Promise<Response> {
  const readers = SHOWING_DEFINITIONS.get(operation);
  if (readers === undefined || user?.kind !== "user") return handler();
  const readsAll = user.role !== "viewer" && (user.scope === undefined || readers === "operators");
  return readsAll ? handler() : filtered(handler, user);
}

async function filtered(
  handler: () => Response | Promise<Response>,
  { role, scope = {} }: User,
): Promise<Response> {
  const response = await handler();
  if (!response.ok || response.body === null) return response;
  const text = await response.text();
  const hide = (_key: string, value: Partial<Vmdef> | null): unknown => {
    const oem = value?.smbios?.oem;
    if (
      !oem || role !== "viewer" && isInScope({ name: value.name ?? "", custom: value.custom ?? [] }, scope)
    ) return value;
    return { ...value, smbios: { ...value.smbios, oem: oem.map(() => HIDDEN_OEM) } };
  };
  const body = text.includes('"oem"') ? JSON.stringify(JSON.parse(text, hide)) : text;
  const shown = respond(response.status, body, response.headers.get("content-type") ?? "");
  for (const [name, value] of response.headers) if (name !== "content-length") shown.headers.set(name, value);
  return shown;
}
