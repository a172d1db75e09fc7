// SPDX-License-Identifier: GPL-2.0-or-later
import { randomBytes } from "node:crypto";
import type { Mode } from "../../../../model/dry_run.ts";
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { apiAddressOf, fingerprintText, isDigestOf } from "../../../../peers/other_clusters.ts";
import { pemBlocks } from "../../../../pki/pem.ts";
import { RateLimit } from "../../../../std/rate_limit.ts";
import { sha256 } from "../../../../std/sha256.ts";
import { INVITATION_PREFIX } from "../../model/vault.ts";
import type { StoredVault } from "../../schema/vaults.ts";
import type { VaultSite } from "./site.ts";

const INVITATION_MS = 3_600_000;

/** The source's side: it knows only the digest of each vault's key, and nothing by which to reach a vault. */
export class Invitations {
  readonly #site: VaultSite;
  /** Strangers must not be able to keep the storage busy. */
  readonly #rereads = new RateLimit(5, 1_000);

  constructor(site: VaultSite) {
    this.#site = site;
  }

  /** This cluster's CAs, as PEM. @throws VirtxError unimplemented: it has none */
  get authorities(): string {
    const { credentials } = this.#site;
    if (credentials === undefined) throw unsecured();
    return credentials.current.trusted;
  }

  /** For a vault that exists, the invitation replaces its key once it is accepted. */
  async invite(
    name: string,
    address: string | undefined,
    mode?: Mode,
  ): Promise<{ readonly token: string; readonly address: string; readonly expires: number }> {
    const { vaults, hostUuid, clock } = this.#site;
    const [ca = ""] = pemBlocks(this.authorities);
    const reachable = address ?? apiAddressOf(this.#site, hostUuid, "--address");
    const secret = randomBytes(32).toString("hex");
    const invitation = { digest: sha256(secret), expires: clock() + INVITATION_MS };
    await vaults.change(name, (now) => {
      if (now?.source) {
        throw new VirtxError("duplicate", msg`"${name}" is a source of this server; choose another name`);
      }
      return { id: crypto.randomUUID(), ...now, name, invitation };
    }, mode);
    const token = INVITATION_PREFIX + secret + fingerprintText(ca);
    return { token, address: reachable, expires: invitation.expires };
  }

  /** Answers the vault that was invited. It may repeat its request. @throws VirtxError denied */
  async pair({ secret, key }: { readonly secret: string; readonly key: string }): Promise<StoredVault> {
    const { vaults, clock, log } = this.#site;
    const keyDigest = sha256(key);
    const isInvited = (vault: StoredVault | undefined): vault is StoredVault =>
      isDigestOf(secret, vault?.invitation?.digest) && clock() < (vault?.invitation?.expires ?? 0);
    const refusal = new VirtxError(
      "denied",
      msg`The token is unknown, used or expired; get a new invitation`,
    );
    const all = await this.#known();
    const vault = all.find((one) => one.keyDigest === keyDigest) ?? all.find(isInvited);
    if (vault === undefined) throw refusal;
    await vaults.change(vault.name, (now) => {
      if (now?.keyDigest === keyDigest) return now;
      if (!isInvited(now)) throw refusal;
      return { ...now, invitation: undefined, keyDigest };
    });
    log.info("a vault has accepted its invitation", { vault: vault.name });
    return vault;
  }

  /**
   * The vault whose credential this is.
   * @param isOngoing whether the request continues a copy, for which the cached vault is recent enough
   * @throws VirtxError unauthenticated
   */
  async authenticate(credential: string, isOngoing: boolean): Promise<StoredVault> {
    const { vaults } = this.#site;
    const [id, key = ""] = credential.split(".");
    const fits = (vault: StoredVault | undefined): boolean =>
      vault?.id === id && isDigestOf(key, vault?.keyDigest);
    const cached = vaults.cached.values().find(fits);
    const vault = cached
      ? isOngoing ? cached : await vaults.of(cached.name)
      : (await this.#known()).find(fits);
    if (vault && fits(vault)) return vault;
    throw new VirtxError("unauthenticated", msg`The key is unknown, or was revoked`);
  }

  async #known(): Promise<readonly StoredVault[]> {
    const { vaults } = this.#site;
    return [...(this.#rereads.exceeded() ? vaults.cached : await vaults.all(() => undefined)).values()];
  }
}

export function unsecured(): VirtxError {
  return new VirtxError(
    "unimplemented",
    msg`A vault and its source each need a CA; run virtxd install --web`,
  );
}
