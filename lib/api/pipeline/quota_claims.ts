// SPDX-License-Identifier: GPL-2.0-or-later
/** What requests that are under way will add to a quota. Checks count that from their beginning. */
import { HEADERS } from "../../http/headers.ts";
import type { User } from "../../model/access/principal.ts";
import type { VmAmounts } from "../../model/access/vm_scope.ts";
import { KeyedMutex } from "../../std/mutex.ts";
import type { Exchange } from "./exchange.ts";

export type Amounts = { readonly [What in keyof VmAmounts]-?: number };

export type Claim =
  /** What a VM is to have. The UUID of a new one is chosen with its claim; see `newVmOf`. */
  | {
    readonly kind: "vm";
    readonly uuid: string;
    readonly isNew: boolean;
    readonly name: string;
    readonly after: Amounts;
  }
  /** An upload at its full size. */
  | { readonly kind: "file"; readonly path: string; readonly sizeMiB: number }
  | { readonly kind: "snapshot"; readonly uuid: string; readonly sizeMiB: number }
  | ExclusiveClaim;

/** The size of these is only known afterwards. Each may take all that is left, so one runs at a time. */
export interface ExclusiveClaim {
  readonly kind: "backup" | "image";
  /** Only a repetition of the request has the same. Undefined without an Idempotency-Key. */
  readonly request?: string | undefined;
  /** What was left of the disk quota. */
  readonly leftMiB: number;
}

/** A request that the quota has room for. */
export interface Admitted {
  readonly claim: Claim;
  readonly answer: () => Response | Promise<Response>;
}

/** Checks a request against the claims of others. It may be called again. @throws VirtxError */
export type Admission = (claims: readonly Claim[]) => Promise<Admitted>;

export type ClaimingExchange = Pick<Exchange, "readsOnly" | "tracked">;

/** Keeps a team's claims where all hosts see them, until its changes have ended and are known. */
export type TeamClaims = (team: string, exchange: ClaimingExchange, admit: Admission) => Promise<Response>;

interface LocalClaim {
  readonly holder: string;
  readonly claim: Claim;
  /** Set once the request is answered. */
  operation?: string | undefined;
}

/**
 * Without a team, a claim only counts on this host, and only until its request is answered. That of a backup
 * lasts as long as its operation.
 */
export class QuotaClaims {
  readonly #turns = new KeyedMutex();
  readonly #open = new Set<LocalClaim>();

  /** @param isRunning false also if the operation's host does not answer, so that it stops nobody */
  constructor(
    private readonly ofTeams: TeamClaims | undefined,
    private readonly isRunning: (operation: string) => Promise<boolean>,
  ) {}

  /** The claims on this host that count for a user. A snapshot counts for all who have its VM. */
  local(user: string): readonly Claim[] {
    return [...this.#open].flatMap(({ holder, claim }) =>
      holder === user || claim.kind === "snapshot" ? [claim] : []
    );
  }

  /** Admits one request of a quota at a time, and answers it. */
  async answer(
    { name, group, team }: Pick<User, "name" | "group" | "team">,
    exchange: ClaimingExchange,
    admit: Admission,
    isBackup = false,
  ): Promise<Response> {
    if (team !== undefined && this.ofTeams) return await this.ofTeams(team, exchange, admit);
    // The members of an SSO group each have their own uploads, but share their backups.
    const owner = group === undefined ? `token ${name}` : `group ${group}`;
    const holder = isBackup ? `backups of ${owner}` : name;
    const { open, answer } = await this.#turns.run(holder, async () => {
      const backups = isBackup ? await this.#running(holder) : [];
      const { claim, answer } = await admit([...this.local(name), ...backups]);
      const open: LocalClaim = { holder, claim };
      if (!exchange.readsOnly) this.#open.add(open);
      return { open, answer };
    });
    // Others need not wait for it: it may write disks for an hour, or wait for a storage that hangs.
    let response: Response | undefined;
    try {
      return response = await answer();
    } finally {
      // A backup outlives an early answer, and a timeout too.
      open.operation = response?.headers.get(HEADERS.operation) ?? exchange.tracked;
      if (!isBackup || open.operation === undefined || response?.status === 201) this.#open.delete(open);
    }
  }

  /** The claims of a holder, after dropping those whose operations have ended. */
  async #running(holder: string): Promise<readonly Claim[]> {
    const own = (): readonly LocalClaim[] => [...this.#open].filter((open) => open.holder === holder);
    for (const open of own()) {
      if (open.operation !== undefined && !await this.isRunning(open.operation)) this.#open.delete(open);
    }
    return own().map(({ claim }) => claim);
  }
}
