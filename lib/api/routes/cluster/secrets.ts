// SPDX-License-Identifier: GPL-2.0-or-later
import { invalidRequest } from "../../../http/body.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { SECRETS } from "../../../model/access/kinds.ts";
import { VirtxError } from "../../../model/error.ts";
import { canonicalPortal, peerText } from "../../../model/access/secret.ts";
import type { SecretService } from "../../../secrets/secret_service.ts";
import {
  CloudInitSecretSchema,
  SECRET_KEY_PATH,
  SecretKeySchema,
  SecretListSchema,
  SecretSetOptionsSchema,
  TPM_KEY_PATH,
} from "../../../wire/secrets.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { IF_NONE_MATCH } from "../../pipeline/if_match.ts";
import { addObjectChange, ETAG, tagged } from "../../pipeline/object_change.ts";

/** The part of {@link SecretService} that the API uses. */
export type SecretUseCases = Pick<
  SecretService,
  "list" | "get" | "matches" | "set" | "delete" | "addReader" | "addTpmKey"
>;

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

const DeleteQuery = z.strictObject({
  force: z.enum(["true", "false"]).optional().openapi({ description: "Even if VMs need it" }),
});

/** Operations on the secrets of the cluster. None of them tells a value. */
export function addSecretOperations(
  endpoints: Endpoints,
  o: {
    /** Undefined if the cluster is not secured. */
    readonly secrets: SecretUseCases | undefined;
    /** See addTokenOperations. */
    readonly signer: () => string | undefined;
    /** Learns what that host has changed. */
    readonly catchUp: () => Promise<void>;
  },
): void {
  const { signer: at, catchUp } = o;
  const path = "/secrets/{name}";
  const failures = ["conflict", "unimplemented", "storage", "unavailable", "timeout"] as const;
  const required = (what: string): SecretUseCases => {
    if (o.secrets) return o.secrets;
    throw new VirtxError(
      "unimplemented",
      `Cannot ${what}: this cluster is not secured, so it cannot store secrets; run virtx cluster ` +
        "secure, or virtxd install --web on a single host",
    );
  };

  endpoints.add({
    id: "SecretList",
    access: "admin",
    method: "get",
    path: "/secrets",
    tag: "Storage",
    summary: "List the secrets, without their values",
    answers: { 200: { description: "What each is for, and which VMs use it", schema: SecretListSchema } },
    failures: ["conflict", "storage", "unavailable"],
  }, async () => respondJson(200, await o.secrets?.list() ?? { items: [], lacking: [] }));

  const SecretSchema = SecretListSchema.shape.items.element.omit({ vms: true }).openapi("Secret");
  endpoints.add({
    id: "SecretGet",
    access: "admin",
    method: "get",
    path,
    tag: "Storage",
    summary: "Get a secret, without its value",
    answers: { 200: { description: "What it is for", schema: SecretSchema, headers: ETAG } },
    failures: ["not_found", ...failures],
  }, async ({ name }) => {
    const secret = await required("read a secret").get(checked(name));
    const { chap, cloud_init, changed, by } = secret;
    return tagged(secret, { name, chap, cloud_init, changed, by });
  });

  endpoints.add(
    {
      id: "SecretCompare",
      access: "admin",
      method: "post",
      path: `${path}/compare`,
      tag: "Storage",
      summary: "Check whether a secret has a value",
      body: {
        schema: z.strictObject({
          value: CloudInitSecretSchema.shape.value.openapi({ description: "As it would be set" }),
        }),
        example: { value: "correct-horse-16" },
      },
      readsOnly: true,
      answers: {
        200: {
          description: "The result",
          schema: z.object({ matches: z.boolean() }).openapi("SecretComparison"),
        },
      },
      failures: ["not_found", ...failures],
    },
    async ({ name, body }) =>
      respondJson(200, { matches: await required("compare a secret").matches(checked(name), body.value) }),
  );

  addObjectChange(
    endpoints,
    {
      id: "SecretSet",
      access: "admin",
      method: "put",
      path,
      tag: "Storage",
      summary: "Make or replace a CHAP secret",
      description:
        "All iSCSI disks at its portal, or at its target there, log in with it from their next start " +
        "or migration on. It is stored encrypted, and cannot be read back.",
      body: {
        schema: SecretSetOptionsSchema,
        example: { value: "correct-horse-16", chap: { portal: "192.0.2.5:3260", user: "virtx" } },
      },
      answers: {
        204: {
          description: "It is stored",
          headers: { Warning: "Which hosts lack it, and which guests keep the earlier value" },
        },
      },
      at,
      catchUp,
      target: ({ name, body }) => `${name} for ${peerText(body.chap)}`,
      headers: IF_NONE_MATCH,
      failures,
      kind: SECRETS,
    },
    ({ name, body: { value, chap } }, mode, user) =>
      required("set a secret").set(checked(name), bindingOf(chap), value, user, mode),
  );

  addObjectChange(
    endpoints,
    {
      id: "SecretSetCloudInit",
      access: "admin",
      method: "put",
      path: `${path}/cloud-init`,
      tag: "Storage",
      summary: "Make or replace a secret for cloud-init",
      description:
        "A VM that names it as cloud_init_secret gets it as vendor-data at each start. It is stored encrypted, " +
        "and cannot be read back, except in such a guest and in its seed.",
      body: { schema: CloudInitSecretSchema, example: { value: "#cloud-config\npassword: correct-horse\n" } },
      answers: { 204: { description: "It is stored", headers: { Warning: "As for SecretSet" } } },
      at,
      catchUp,
      headers: IF_NONE_MATCH,
      failures,
      kind: SECRETS,
    },
    ({ name, body: { value } }, mode, user) =>
      required("set a secret").set(checked(name), { cloud_init: true }, value, user, mode),
  );

  addObjectChange(
    endpoints,
    {
      id: "SecretDelete",
      access: "admin",
      method: "delete",
      path,
      tag: "Storage",
      summary: "Delete a secret",
      description: "Running guests keep its value.",
      query: DeleteQuery,
      answers: { 204: { description: "The cluster does not have it any more" } },
      at,
      catchUp,
      failures: ["not_found", ...failures],
      kind: SECRETS,
    },
    ({ name, query }, mode) =>
      required("delete a secret").delete(checked(name), query.force === "true", mode),
  );

  endpoints.add({
    id: "SecretKeyAdd",
    access: "peer",
    method: "put",
    path: SECRET_KEY_PATH,
    tag: "Between hosts",
    summary: "Have the secrets encrypted to the key of the host that asks",
    body: { schema: SecretKeySchema },
    answers: { 204: { description: "The access list has them for this key" } },
    failures: ["denied", ...failures],
  }, async ({ body: { key }, exchange: { connection: { principal } } }) => {
    const secrets = required("take a key");
    // The certificate of the connection names the host. No header does.
    if (principal?.kind !== "host") throw new VirtxError("denied", "Only a host can send its key");
    await secrets.addReader(principal.uuid, key);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "TpmKeyAdd",
    access: "peer",
    method: "put",
    path: TPM_KEY_PATH,
    tag: "Between hosts",
    summary: "Have the key for TPM state created",
    answers: { 204: { description: "The secrets include it" } },
    failures,
  }, async () => {
    await required("create a key").addTpmKey();
    return respondEmpty(204);
  });
}

function bindingOf(chap: z.output<typeof SecretSetOptionsSchema>["chap"]) {
  return {
    chap: { ...chap, portal: canonicalPortal(chap.portal) ?? "", target: chap.target?.toLowerCase() },
  };
}

/** @throws VirtxError invalid */
function checked(name: string): string {
  if (NAME.test(name)) return name;
  throw invalidRequest([{ field: "name", message: "must have up to 64 letters, digits, and . _ -" }]);
}
