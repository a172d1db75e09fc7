// SPDX-License-Identifier: GPL-2.0-or-later
import type { AnswerOf, InputOf, Route } from "../../../client/routes.ts";
import type { BackupList } from "../../../model/api.gen.ts";
import { isTrusted, judgeBackup, lackedPaths } from "../../../model/storage/backup_verdict.ts";
import type { Facts, Known, LocalBackup } from "../model/facts.ts";
import { unlistedBackups } from "../model/unlisted_backups.ts";

const PAGE_SIZE = 250;

export type Ask = <R extends Route>(route: R, input: InputOf<R>) => Promise<AnswerOf<R>>;

/** Asks the cluster. It does not fail: what has no answer is unknown. */
export async function gatherFacts(
  ask: Ask,
  known: Pick<Facts, "now" | "hosts" | "vms" | "incomplete">,
): Promise<Facts> {
  const [backups, targets, vaults, replicas, remotes, tokenList, users, policy, sso] = await Promise.all([
    attempt(() => localBackups(ask)),
    attempt(async () =>
      await Array.fromAsync((await ask("GET /backup-targets", {})).items, async (target) => ({
        target,
        backups: await attempt(async () =>
          (await ask("GET /backup-targets/{name}/backups", { name: target.name })).items
        ),
      }))
    ),
    attempt(async () => {
      const { items } = await ask("GET /vaults", {});
      return await Array.fromAsync(items.filter(({ role }) => role === "vault"), async (vault) => ({
        vault,
        held: vault.state === "invited" || vault.state === "expired"
          ? undefined
          : await attempt(() => ask("GET /vaults/{name}/vms", { name: vault.name })),
      }));
    }),
    attempt(async () => (await ask("GET /replicas", { query: { confirm: true } })).items),
    attempt(async () => (await ask("GET /remotes", {})).items),
    attempt(() => ask("GET /tokens", {}).catch(unless("unimplemented"))),
    attempt(async () => (await ask("GET /users", {}).catch(unless("unimplemented")))?.items ?? []),
    attempt(() => ask("GET /login/policy", {})),
    attempt(() => ask("GET /oidc", {}).catch(unless("not_found", "unimplemented"))),
  ]);
  const isUnsecured = "value" in tokenList && tokenList.value === undefined;
  const joinTokens = isUnsecured
    ? { value: [] }
    : await attempt(async () => (await ask("GET /cluster/invitations", {})).items);
  const tokens = "value" in tokenList ? { value: tokenList.value?.items ?? [] } : tokenList;
  const logins = { tokens, joinTokens, isUnsecured, users, policy, sso };
  const unlisted = known.hosts.length > 1 && "value" in backups
    ? unlistedBackups(await attempt(() => ask("GET /storage", {})), backups.value, known.hosts.length)
    : undefined;
  return { ...known, backups, unlisted, targets, vaults, replicas, remotes, ...logins };
}

/** Ignores the answers of a host that lacks a feature, or on which it is not set up. */
function unless(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.includes(Object(error).code)) throw error;
    return undefined;
  };
}

async function localBackups(
  ask: Ask,
): Promise<{ readonly items: readonly LocalBackup[]; readonly missing: readonly string[] }> {
  const items: LocalBackup[] = [];
  const missing = new Set<string>();
  let cursor: string | undefined;
  do {
    const page: BackupList = await ask("GET /backups", {
      query: { partial: true, limit: PAGE_SIZE, cursor },
    });
    for (const backup of page.items) {
      const { vm, pool, taken, test } = backup;
      const verdict = judgeBackup(backup);
      items.push({
        vm,
        pool,
        taken,
        test,
        isTrusted: isTrusted(verdict.state),
        lacks: lackedPaths(verdict),
        skipped: verdict.skipped,
      });
    }
    for (const pool of page.missing ?? []) missing.add(pool);
    cursor = page.next;
  } while (cursor !== undefined);
  return { items, missing: [...missing] };
}

export async function attempt<T>(read: () => Promise<T>): Promise<Known<T>> {
  try {
    return { value: await read() };
  } catch (error) {
    if (!(error instanceof Error && "code" in error)) throw error; // a defect, and no answer of a server
    return { unknown: error.message };
  }
}
