// SPDX-License-Identifier: GPL-2.0-or-later
/** Puts the parts of the feature together. A host loads this when it first needs an account. */
import type { AccessControl } from "../../../access/access_control.ts";
import type { FeatureHost } from "../../../daemon/feature.ts";
import type { CurrentCredentials } from "../../../pki/current_credentials.ts";
import type { ClusterSecrets } from "../../../secrets/cluster_secrets.ts";
import { FactorCheck } from "./factors.ts";
import { LOGINS } from "./login_record.ts";
import { LoginRecords, type LoginRecordsOptions } from "./login_records.ts";
import { Logins } from "./logins.ts";
import { OwnFactors } from "./own_factors.ts";
import { SessionTokens } from "./session_tokens.ts";
import { LoginThrottle } from "./throttle.ts";
import { Users } from "./users.ts";
import { WrongCodeWatch } from "./wrong_codes.ts";

export interface Accounts {
  readonly users: Users;
  readonly logins: Logins;
  readonly factors: OwnFactors;
  readonly records: Pick<LoginRecords, "receive">;
  readonly tokens: SessionTokens;
  readonly upkeep: () => Promise<void>;
}

/** What only a secured host has. */
export interface SecuredCore {
  readonly access: AccessControl;
  readonly secrets: ClusterSecrets;
  readonly credentials: CurrentCredentials;
}

export function openAccounts(
  { core, context: { clock, health, log, directories } }: FeatureHost,
  { access, secrets, credentials }: SecuredCore,
  exchange: LoginRecordsOptions["exchange"],
): Accounts {
  const { hostUuid, inventory } = core;
  const records = new LoginRecords({
    objects: core.kinds.of(LOGINS),
    file: directories.stateFile(hostUuid, "logins.json"),
    isStorageHung: () => core.files.refusal() !== undefined,
    exchange,
    log,
  });
  const tokens = new SessionTokens({ access, credentials, clock });
  const throttle = new LoginThrottle(clock, health);
  const clusterUuid = credentials.current.cluster;
  const hostNames = (): readonly string[] => Array.from(inventory.hosts(), ({ def }) => def.name);
  const check = new FactorCheck({ access, secrets, records, throttle, hostUuid, hostNames, clock });
  const common = { access, writer: secrets.writer, records, clock };
  const users = new Users(common);
  const wrongCodes = new WrongCodeWatch(records, health);
  return {
    users,
    logins: new Logins({ ...common, check, tokens, clusterUuid }),
    factors: new OwnFactors({ ...common, check }),
    records,
    tokens,
    upkeep: async () => {
      throttle.review();
      await wrongCodes.review(users.all);
      await records.flush();
    },
  };
}
