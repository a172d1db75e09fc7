// SPDX-License-Identifier: GPL-2.0-or-later
import { type DeviceStep, GRANT_MS } from "../access/oidc/device_step.ts";
import type { OidcClient } from "../model/api.gen.ts";
import { type Fields, looseFields } from "../std/fields.ts";
import { requestFor } from "./routes.ts";
import { Server } from "./server.ts";

/** Has a host send a step to the identity provider with the client secret. Returns the provider's answer. */
export type Relay = (
  client: OidcClient,
  step: DeviceStep,
  signal?: AbortSignal,
) => Promise<Fields<undefined>>;

/** @param authorities of the cluster, as PEM */
export function relayAt(endpoints: readonly string[], authorities: string): Relay {
  return async ({ issuer, client }, request, signal = new AbortController().signal) => {
    const timeoutMs = 2 * GRANT_MS; // the host gives up first, and tells why
    using server = new Server({ endpoints, signal, timeoutMs, headers: {}, credentials: { authorities } });
    const { method, path, body } = requestFor("POST /oidc/device", { body: { issuer, client, ...request } });
    return looseFields((await server.request(method, path, body)).body);
  };
}
