// SPDX-License-Identifier: GPL-2.0-or-later
/** What a vault may ask its source. Its key is no token: it opens only these operations. */
import type { Input, Operation } from "../../../api/pipeline/operation.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { BYTES_TYPE, respondAndFree, respondJson } from "../../../http/respond.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { REQUEST_HEADER, RequestProgress } from "../../../peers/incoming_requests.ts";
import { tooOldError } from "../../../peers/other_clusters.ts";
import * as z from "../../../wire/zod.ts";
import * as protocol from "../schema/vault_protocol.ts";
import type { StoredVault } from "../schema/vaults.ts";
import type { Vaults } from "../server/vault/vaults.ts";

type Declared<Body extends z.ZodType> = Pick<Operation<z.ZodObject, Body>, "id" | "path" | "summary"> & {
  readonly request: Body;
  /** Without it, the answer is binary. */
  readonly answer?: z.ZodType;
  /** Whether it comes many times for each disk. */
  readonly isOngoing?: boolean;
};

const BINARY = { type: BYTES_TYPE, schema: z.string().openapi({ format: "binary" }) };

const PROBE_PATH = "/requests/{uuid}";

/** A vault names no version, but only those before the previous release give their requests no IDs. */
function isFromOldVault({ headers }: Pick<Request, "headers">): boolean {
  return !headers.has(REQUEST_HEADER);
}

export function addVaultProtocolOperations({ endpoints }: RouteContext, load: () => Promise<Vaults>): void {
  const common = { access: "public", method: "post", tag: "Between clusters" } as const;
  const failures = ["conflict", "storage", "unavailable", "timeout"] as const;

  function add<Body extends z.ZodType>(
    { request, answer, isOngoing = false, path, ...operation }: Declared<Body>,
    handle: (vaults: Vaults, input: Input<z.ZodObject, Body>, vault: StoredVault) => Promise<object | void>,
  ): void {
    endpoints.add<z.ZodObject, Body>({
      ...common,
      ...operation,
      path: `/vault${path}`,
      readsOnly: true,
      body: { schema: request },
      headers: {
        [protocol.CREDENTIAL_HEADER]: {
          description: "The vault's ID, a dot, and its key",
          example: "ID.KEY",
        },
      },
      answers: { 200: { description: "Done", ...answer ? { schema: answer } : BINARY } },
      failures: [...failures, "unauthenticated", "not_found"],
    }, async (input) => {
      const credential = input.request.headers.get(protocol.CREDENTIAL_HEADER);
      if (credential === null) throw new VirtxError("unauthenticated", msg`This needs the key of a vault`);
      const vaults = await load();
      const vault = await vaults.invitations.authenticate(credential, isOngoing);
      input.exchange.note = `vault ${vault.name}`;
      // The question about a request has no ID of its own.
      const isTooOld = path !== PROBE_PATH && isFromOldVault(input.request);
      vaults.receipts.noteVersion(vault, isTooOld);
      if (isTooOld) throw tooOldError(msg`the vault`);
      const id = input.request.headers.get(REQUEST_HEADER);
      const result = await vaults.requestsOf(vault).arrive(id)
        .busyWith(() => endpoints.onStorage(msg`read the backups`, () => handle(vaults, input, vault)));
      const response = result instanceof Uint8Array
        ? respondAndFree(result as Uint8Array<ArrayBuffer>, BYTES_TYPE)
        : respondJson(200, result ?? {});
      response.headers.set(REQUEST_HEADER, id ?? "none");
      return response;
    });
  }

  endpoints.add({
    ...common,
    id: "VaultPair",
    path: "/vault/pair",
    summary: "Accept the invitation for a vault",
    body: { schema: protocol.Pairing },
    answers: { 200: { description: "The key can read backups", schema: protocol.Paired } },
    failures: [...failures, "denied"],
  }, async ({ body, exchange, request }) => {
    if (isFromOldVault(request)) throw tooOldError(msg`the vault`);
    const { invitations } = await load();
    const { id, name } = await endpoints.onStorage(msg`pair with a vault`, () => invitations.pair(body));
    exchange.note = `vault ${name}`;
    return respondJson(200, { id, authorities: invitations.authorities });
  });

  add({
    id: "VaultRequestAsk",
    path: PROBE_PATH,
    summary: "Say whether a request of a vault makes progress",
    request: protocol.Empty,
    answer: RequestProgress,
    isOngoing: true,
  }, (vaults, { uuid }, vault) => Promise.resolve({ idleMs: vaults.requestsOf(vault).idleMsOf(uuid) }));

  add({
    id: "VaultCatalog",
    path: "/catalog",
    summary: "List the backups for a vault",
    request: protocol.CatalogRequest,
    answer: protocol.Catalog,
  }, ({ exports }, { body }) => exports.catalog(body.after));

  add({
    id: "VaultDescribe",
    path: "/vms/{uuid}/backup",
    summary: "Describe a backup for a vault",
    request: protocol.BackupKey,
    answer: protocol.Description,
  }, ({ exports }, { uuid, body }) => exports.describe(uuid, body));

  add({
    id: "VaultExtents",
    path: "/vms/{uuid}/extents",
    summary: "List the data or the changes of a disk for a vault",
    request: protocol.ExtentsRequest,
    answer: protocol.Extents,
  }, ({ exports }, { uuid, body }) => exports.extents(uuid, body));

  add({
    id: "VaultData",
    path: "/vms/{uuid}/data",
    summary: "Read parts of a disk for a vault",
    request: protocol.ReadRequest,
    isOngoing: true,
  }, ({ exports }, { uuid, body }) => exports.read(uuid, body));

  add({
    id: "VaultState",
    path: "/vms/{uuid}/state",
    summary: "Read the domain XML, UEFI variables or TPM state for a vault",
    request: protocol.StateRequest,
  }, ({ exports }, { uuid, body }) => exports.state(uuid, body));

  add({
    id: "VaultReceipt",
    path: "/receipt",
    summary: "Say what a vault holds, which only lists, reports and problems show",
    request: protocol.Receipt,
    answer: protocol.Empty,
  }, ({ receipts }, { body }, vault) => receipts.keep(vault, body));
}
