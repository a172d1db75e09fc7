// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { OidcClient } from "../model/api.gen.ts";
import type { Mode } from "../model/dry_run.ts";
import type { ClusterSecrets } from "./cluster_secrets.ts";
import type { SecretService } from "./secret_service.ts";

/** No name from a user has a colon. */
const PREFIX = "oidc:";

/**
 * The client secret for the identity provider, among the cluster's secrets. Its name binds it to one issuer
 * and client, so a change of the settings never sends it to another provider.
 */
export class OidcSecret {
  readonly #stored: Pick<ClusterSecrets, "items" | "reveal">;
  readonly #service: Pick<SecretService, "set" | "delete">;

  constructor(
    stored: Pick<ClusterSecrets, "items" | "reveal">,
    service: Pick<SecretService, "set" | "delete">,
  ) {
    this.#stored = stored;
    this.#service = service;
  }

  has(client: OidcClient): boolean {
    return this.#stored.items.some(({ name }) => name === nameOf(client));
  }

  /** Undefined for a public client. @throws VirtxError unavailable if this host cannot decrypt it */
  async reveal(client: OidcClient): Promise<string | undefined> {
    return (await this.#stored.reveal((items) => items.find(({ name }) => name === nameOf(client))))?.value;
  }

  async set(client: OidcClient, value: string, by: string, mode?: Mode): Promise<void> {
    await this.#service.set(nameOf(client), {}, value, by, mode);
  }

  /** Deletes the secrets of all clients but this one. */
  async keepOnly(client: OidcClient | undefined): Promise<void> {
    const kept = client && nameOf(client);
    for (const { name } of this.#stored.items) {
      if (name.startsWith(PREFIX) && name !== kept) await this.#service.delete(name, true);
    }
  }
}

function nameOf({ issuer, client }: OidcClient): string {
  return PREFIX + createHash("sha256").update(JSON.stringify([issuer, client])).digest("hex").slice(0, 32);
}
