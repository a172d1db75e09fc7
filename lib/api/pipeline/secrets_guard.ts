// SPDX-License-Identifier: GPL-2.0-or-later
/** Takes the secrets of VMs out of the answers for those who may not change them. */
import { respond } from "../../http/respond.ts";
import { type HidesSecrets, secretsHiddenFrom, withoutSecrets } from "../privacy/hidden_secrets.ts";
import type { Exchange } from "./exchange.ts";

/** The operations that only read, and answer with definitions or tags. Each says who needs them whole. */
export const SHOWING_SECRETS: ReadonlyMap<string, "owners" | "operators"> = new Map([
  ["VmGet", "owners"],
  ["VmList", "owners"],
  ["SnapshotDefinition", "owners"],
  ["BackupList", "owners"],
  ["VmBackupList", "owners"],
  ["TrashList", "owners"],
  // The result of a backup or restore has a definition.
  ["OperationGet", "owners"],
  ["OperationList", "owners"],
  ["BatchGet", "owners"],
  // Clients create VMs from templates and presets.
  ["ImageList", "operators"],
  ["DefaultsGet", "operators"],
]);

/** Answers a request with placeholders for the secrets that its sender may not read. */
export function hidingSecrets(
  operation: string,
  exchange: Exchange,
  handler: () => Response | Promise<Response>,
): Response | Promise<Response> {
  const { principal } = exchange;
  const readers = SHOWING_SECRETS.get(operation);
  if (readers === undefined || principal?.kind !== "user") return handler();
  const hides = readers === "operators" && principal.role !== "viewer"
    ? undefined
    : secretsHiddenFrom(principal);
  if (hides === undefined) return handler();
  // This host's list is too long to be read again, so its handler hides them. Others do not know the scope.
  const hide = (response: Response): Response | Promise<Response> =>
    operation === "VmList" && exchange.forwardedTo === undefined ? response : filtered(response, hides);
  const answer = handler();
  return answer instanceof Promise ? answer.then(hide) : hide(answer);
}

async function filtered(response: Response, hides: HidesSecrets): Promise<Response> {
  if (!response.ok || response.body === null) return response;
  const whole = await response.text();
  const body = withoutSecrets(whole, hides);
  const shown = respond(response.status, body, response.headers.get("content-type") ?? "");
  for (const [name, value] of response.headers) if (name !== "content-length") shown.headers.set(name, value);
  // It is a digest of the whole, against which guesses could be tested.
  if (body !== whole) shown.headers.delete("etag");
  return shown;
}
