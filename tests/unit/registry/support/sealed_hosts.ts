// SPDX-License-Identifier: GPL-2.0-or-later
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { type Authority, foundAuthority } from "../../../../lib/pki/authority.ts";
import { CurrentCredentials } from "../../../../lib/pki/current_credentials.ts";
import { RecordSeal, type RecordSealOptions } from "../../../../lib/registry/record_seal.ts";
import { SeenNumbers } from "../../../../lib/registry/seen_numbers.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { CLUSTER, securedHost } from "../../pki/support/credentials.ts";

/** What one host signs and checks records with. */
export interface SealedHost extends AsyncDisposable {
  readonly seal: RecordSeal;
  readonly credentials: CurrentCredentials;
}

/**
 * The hosts of a secure cluster. Each remembers on its own which records it has seen, also over a restart.
 */
export class SealedHosts implements AsyncDisposable {
  private constructor(readonly dir: TempDir, readonly authority: Authority) {}

  static async create(authority?: Authority): Promise<SealedHosts> {
    return new SealedHosts(await TempDir.create(), authority ?? await foundAuthority(CLUSTER, Date.now()));
  }

  async start(
    host: string,
    { certified = Date.now(), ...options }:
      & Partial<Pick<RecordSealOptions, "kind" | "clock" | "isRequired">>
      & { /** UTC milliseconds. */ readonly certified?: number } = {},
  ): Promise<SealedHost> {
    const { credentials } = await securedHost({ authority: this.authority, host, now: certified });
    const current = new CurrentCredentials(credentials);
    const seen = await SeenNumbers.open(this.dir.at(`${host}.json`), silentLogger);
    seen.keep();
    const seal = new RecordSeal({
      kind: "definition",
      clock: Date.now,
      isRequired: () => true,
      ...options,
      credentials: current,
      seen,
    });
    return { seal, credentials: current, [Symbol.asyncDispose]: () => seen[Symbol.asyncDispose]() };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.dir[Symbol.asyncDispose]();
  }
}
