// SPDX-License-Identifier: GPL-2.0-or-later
import { AccessControl } from "../access/access_control.ts";
import { AuthorityFile } from "../pki/authority_file.ts";
import { poolKeys } from "../secrets/pool_keys.ts";
import type { SecretServiceOptions } from "../secrets/secret_service.ts";
import { type Ca, openCa } from "./ca.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import { openSecrets, type Secrets } from "./secrets.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";

/** Decides who has access to the cluster. */
export interface Access {
  /** Undefined if this host is not secured. */
  readonly access: AccessControl | undefined;
  /** Likewise. */
  readonly ca: Ca | undefined;
  readonly secrets: Secrets;
}

/** Reads who has access to the cluster, and keeps that up to date. */
export async function openAccess(
  held: AsyncDisposableStack,
  context: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage,
  search: SecretServiceOptions["search"],
): Promise<Access> {
  const { credentials, directories, clock, health, log, fault } = context;
  const { hostUuid, tree, storage } = parts;
  const access = credentials && held.use(
    await AccessControl.open({
      tree,
      memory: directories.stateFile(hostUuid, "access.json"),
      credentials,
      authority: new AuthorityFile(directories.pki),
      clock,
      onDevices: (patterns) => storage.devices.allowed.follow(patterns),
      health,
      log,
      fault,
    }),
  );
  const ca = credentials && access && openCa(context, parts, credentials, access);
  await step(`can ${new AuthorityFile(directories.pki).path} be read?`, () => ca?.announce());
  const secrets = openSecrets(held, context, parts, access, search, ca);
  storage.iscsi.useSecrets(secrets.chap);
  storage.network.useKeys(
    secrets.stored && secrets.service && poolKeys(secrets.stored, secrets.service, parts.hypervisor.secrets),
  );
  return { access, ca, secrets };
}
