// SPDX-License-Identifier: GPL-2.0-or-later
import { type ChapSecrets, noChapSecrets } from "../model/storage/chap.ts";
import { requestTpmKey, sendSecretKey } from "../peers/http_renewal.ts";
import { Registry } from "../registry/registry.ts";
import { ChapLogins } from "../secrets/chap_logins.ts";
import { ClusterSecrets } from "../secrets/cluster_secrets.ts";
import { OidcSecret } from "../secrets/oidc_secret.ts";
import { SecretService, type SecretServiceOptions } from "../secrets/secret_service.ts";
import { tpmCipher } from "../secrets/tpm_cipher.ts";
import type { AccessControl } from "../access/access_control.ts";
import type { Ca } from "./ca.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";

/** The secrets of the cluster. */
export interface Secrets {
  /** For disks. */
  readonly chap: ChapSecrets;
  /** For the API. Undefined if this host is not secured. */
  readonly service: SecretService | undefined;
  /** For single sign-on. Likewise. */
  readonly oidc?: OidcSecret;
  /** For fence devices and cloud-init. Likewise. */
  readonly stored: ClusterSecrets | undefined;
}

/** Constructs what keeps the cluster's secrets. It does nothing until the cluster has one. */
export function openSecrets(
  held: AsyncDisposableStack,
  { credentials, directories, clock, health, log }: StartContext,
  { hostUuid, hypervisor, inventory, peers, storage, tree }: LocalHost & OtherHosts & SharedStorage,
  access: AccessControl | undefined,
  search: SecretServiceOptions["search"],
  ca: Ca | undefined,
): Secrets {
  if (credentials === undefined || access === undefined || ca === undefined) {
    return { chap: noChapSecrets, service: undefined, stored: undefined };
  }
  const secrets = held.use(
    new ClusterSecrets({
      list: access.list,
      credentials,
      authority: ca.authority,
      keyFile: `${directories.pki}/secrets.key`,
      sendKey: (key) => sendSecretKey({ signers: ca.signers, client: peers }, key),
      health,
      log,
    }),
  );
  storage.tpm.cipher = tpmCipher(
    secrets,
    async () =>
      await ca.authority.read()
        ? await secrets.writer.addTpmKey()
        : await requestTpmKey({ signers: ca.signers, client: peers }),
  );
  const registry = new Registry({ tree, hostUuid });
  const isOut = (host: string) => credentials.isOut(host);
  const service = new SecretService({ secrets, inventory, registry, search, isOut, clock, log });
  const oidc = new OidcSecret(secrets, service);
  access.logins.useSecret((settings) => oidc.reveal(settings));
  return {
    chap: held.use(new ChapLogins({ secrets, libvirt: hypervisor.secrets, log })),
    service,
    oidc,
    stored: secrets,
  };
}
