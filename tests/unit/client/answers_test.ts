// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import fc from "fast-check";
import { readAuditList } from "../../../lib/client/audit.ts";
import { fieldsOf } from "../../../lib/client/fields.ts";
import { readHost, readHostItem } from "../../../lib/client/hosts.ts";
import { readImport } from "../../../lib/client/imports.ts";
import { readMigration, readVerdict } from "../../../lib/client/migrations.ts";
import { readOidc, readOidcClient } from "../../../lib/client/oidc.ts";
import { readOperation } from "../../../lib/client/operations.ts";
import { readRecertification } from "../../../lib/client/recertification.ts";
import { readPoolList } from "../../../lib/client/storage.ts";
import { readNewToken, readToken } from "../../../lib/client/tokens.ts";
import { readRestored, readTrashItem } from "../../../lib/client/trash.ts";
import { readVm, readVmItem } from "../../../lib/client/vms.ts";
import type { Fields } from "../../../lib/std/fields.ts";
import { type OpenApiDocument, valid } from "../../support/openapi_arbitrary.ts";

/** Reads an object of the answer. */
const each = (read: (fields: Fields) => unknown) => (body: unknown) => read(fieldsOf(body, "the answer"));
const items = (read: (fields: Fields) => unknown) => each((list) => list.list("items").map(read));

/** The readers of the client, by the schemas of the answers that they read. */
const READERS: Readonly<Record<string, (body: unknown) => unknown>> = {
  AuditList: each(readAuditList),
  Host: readHost,
  HostList: items(readHostItem),
  ImportVerdict: readImport,
  MigrationInfo: readMigration,
  MigrationVerdict: each(readVerdict),
  IssuedToken: readNewToken,
  Oidc: readOidc,
  OidcClient: readOidcClient,
  OperationList: items(readOperation),
  PoolList: each(readPoolList),
  Recertification: readRecertification,
  RestoredVm: each(readRestored),
  TokenList: items(readToken),
  TrashList: items(readTrashItem),
  Vm: readVm,
  VmList: items(readVmItem),
};

Deno.test("the client reads every answer that the OpenAPI document allows", async (t) => {
  const url = new URL("../../fixtures/api/openapi.json", import.meta.url);
  const document: OpenApiDocument = JSON.parse(await Deno.readTextFile(url));
  for (const [name, read] of Object.entries(READERS)) {
    await t.step(name, () => {
      const schema = document.components.schemas[name];
      assert.ok(schema);
      fc.assert(fc.property(valid(document, schema), (body) => void read(body)), { numRuns: 50 });
    });
  }
});
