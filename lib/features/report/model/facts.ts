// SPDX-License-Identifier: GPL-2.0-or-later
import type {
  Backup,
  BackupTarget,
  LoginPolicy,
  OffsiteBackup,
  Oidc,
  Remote,
  Replica,
  Token,
  UserAccount,
  Vault,
  VaultVmList,
} from "../../../model/api.gen.ts";

/** An answer, or why there is none. */
export type Known<T> = { readonly value: T } | { readonly unknown: string };

/** What the cluster has said. Times are UTC milliseconds. */
export interface Facts {
  readonly now: number;
  readonly hosts: readonly string[];
  readonly vms: readonly { readonly uuid: string; readonly name: string }[];
  /** Why VMs may be missing from the list. */
  readonly incomplete?: string | undefined;
  readonly backups: Known<{ readonly items: readonly LocalBackup[]; readonly missing: readonly string[] }>;
  /** Why the other hosts may have backups that are not in that list. */
  readonly unlisted?: string | undefined;
  readonly targets: Known<
    readonly { readonly target: BackupTarget; readonly backups: Known<readonly OffsiteBackup[]> }[]
  >;
  /** Those that pull from this cluster. One that has not accepted its invitation holds nothing. */
  readonly vaults: Known<readonly { readonly vault: Vault; readonly held: Known<VaultVmList> | undefined }[]>;
  readonly replicas: Known<readonly Replica[]>;
  readonly remotes: Known<readonly Remote[]>;
  readonly tokens: Known<readonly Token[]>;
  /** The open invitations for hosts. */
  readonly joinTokens: Known<readonly { readonly expires: number }[]>;
  /** Whether the hosts authenticate nobody. */
  readonly isUnsecured: boolean;
  readonly users: Known<readonly UserAccount[]>;
  readonly policy: Known<LoginPolicy>;
  /** Its value is undefined without SSO. */
  readonly sso: Known<Oidc | undefined>;
}

/** What the report needs of a backup in a pool. There may be a great many. */
export interface LocalBackup extends Pick<Backup, "vm" | "pool" | "taken" | "test"> {
  /** Whether it is neither damaged nor suspect. */
  readonly isTrusted: boolean;
  /** The paths of the disks and files of its VM that are not in it. */
  readonly lacks: readonly string[];
  /** Those of them that have `skip_backup`. */
  readonly skipped: readonly string[];
}

export function valueOf<T>(known: Known<T>): T | undefined {
  return "value" in known ? known.value : undefined;
}
