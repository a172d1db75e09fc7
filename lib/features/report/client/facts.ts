// SPDX-License-Identifier: GPL-2.0-or-later
import type { AnswerOf, InputOf, Route } from "../../../client/routes.ts";
import type { BackupList } from "../../../model/api.gen.ts";
import { isComplete } from "../../../model/storage/backup.ts";
import type { Facts, Known, LocalBackup } from "../model/facts.ts";

const PAGE_SIZE = 250;
/** The answers of a host that lacks the feature, or of one on which it is not set up. */
const ABSENT_CODES: readonly unknown[] = ["no_such_path", "not_found"];

export type Ask = <R extends Route>(route: R, input: InputOf<R>) => Promise<AnswerOf<R>>;

/** Asks the cluster. It does not fail: what has no answer is unknown. */
export async function gatherFacts(
  ask: Ask,
  known: Pick<Facts, "now" | "hosts" | "vms" | "incomplete">,
): Promise<Facts> {
  const [backups, targets, vaults, replicas, remotes, tokens, policy, sso] = await Promise.all([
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
      const paired = items.filter(({ role, state }) =>
        role === "vault" && state !== "invited" && state !== "expired"
      );
      return await Array.fromAsync(paired, async ({ name }) => ({
        name,
        held: await attempt(() => ask("GET /vaults/{name}/vms", { name })),
      }));
    }),
    attempt(async () => (await ask("GET /replicas", {})).items),
    attempt(async () => (await ask("GET /remotes", {})).items),
    attempt(async () => (await ask("GET /tokens", {})).items),
    attempt(() => ask("GET /login/policy", {})),
    attempt(() =>
      ask("GET /oidc", {}).catch((error) =>
        ABSENT_CODES.includes(error?.code) ? undefined : Promise.reject(error)
      )
    ),
  ]);
  return { ...known, backups, targets, vaults, replicas, remotes, tokens, policy, sso };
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
      items.push({ vm, pool, taken, test, isGood: isComplete(backup) && !backup.doubt });
    }
    for (const pool of page.missing ?? []) missing.add(pool);
    cursor = page.next;
  } while (cursor !== undefined);
  return { items, missing: [...missing] };
}

async function attempt<T>(read: () => Promise<T>): Promise<Known<T>> {
  try {
    return { value: await read() };
  } catch (error) {
    if (!(error instanceof Error && "code" in error)) throw error; // a defect, and no answer of a server
    return { unknown: error.message };
  }
}
