// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { parsePoolUrl } from "../../../model/network_pool.ts";
import { poolId } from "../../../model/storage/pool.ts";
import { nameOf } from "../../../model/access/principal.ts";
import { byName } from "../../../std/by_name.ts";
import { delay } from "../../../std/delay.ts";
import { type HostVerdict, PoolCheckSchema } from "../../../wire/pool_checks.ts";
import type { PoolListJson } from "../../../wire/storage.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { collect, type NetworkPoolUseCases, type PoolLookup } from "./storage.ts";

const AdditionSchema = z.strictObject({
  url: z.string().max(4_096).openapi({ description: "PROTOCOL://USER@HOST[:PORT][,HOST…]/POOL" }),
  key: z.string().max(4_096).openapi({ description: "The user's key in base64, or a keyring with it" }),
}).openapi("NetworkPoolAddition");

/** The logins of network pools are secrets, which only a CA holder changes. */
export interface SecretRouting {
  readonly signer: () => string | undefined;
  readonly catchUp: () => Promise<void>;
}

/** The other operations on pools are for network pools, too. */
export function addNetworkPoolOperations(
  endpoints: Endpoints,
  o: PoolLookup & SecretRouting & { readonly networkPools: NetworkPoolUseCases },
): void {
  endpoints.add({
    id: "StorageAddNetwork",
    access: "admin",
    method: "post",
    path: "/network-pools",
    tag: "Storage",
    summary: "Add a network pool, or replace its login",
    description:
      "The login is tried first. The key is stored encrypted, and cannot be read back. A VM then gets " +
      "a volume by a managed, thin disk with a size and the path PROTOCOL://POOL/NAME.",
    body: { schema: AdditionSchema, example: { url: "rbd://virtx@127.0.0.1/vms", key: "A".repeat(40) } },
    answers: {
      200: {
        description: "It is a pool, with the verdict of each host",
        schema: PoolCheckSchema,
        headers: { Warning: "As for SecretSet" },
      },
    },
    at: o.signer,
    catchUp: o.catchUp,
    failures: ["not_found", "conflict", "unimplemented", "storage", "unavailable", "timeout"],
    dryRun: ({ body: { url, key } }) => o.networkPools.add(url, key, "", DRY_RUN),
  }, async ({ body: { url, key }, exchange }) => {
    const warning = await o.networkPools.add(url, key, exchange.principal ? nameOf(exchange.principal) : "");
    const { path } = parsePoolUrl(url);
    let hosts = networkVerdicts(o, await collect(o, exchange), path);
    // Other hosts take a few seconds to learn of it and to connect.
    for (let left = 4; left > 0 && hosts.some(({ verdict }) => verdict === "failed"); left--) {
      await delay(1_000);
      hosts = networkVerdicts(o, await collect(o, exchange), path);
    }
    return addWarning(respondJson(200, { uuid: poolId(path), path, hosts }), warning);
  });
}

/** The path of the network pool with this id, if there is one. */
export function networkPoolAt({ networkPools }: PoolLookup, id: string): string | undefined {
  return networkPools?.paths.find((path) => poolId(path) === id);
}

/** Whether each host reaches a network pool. */
export function networkVerdicts({ inventory }: PoolLookup, list: PoolListJson, path: string): HostVerdict[] {
  const seen = list.network.find((pool) => pool.path === path)?.hosts ?? [];
  return [
    ...seen.map(({ host, health, reason, warnings = [] }): HostVerdict => ({
      host,
      name: inventory.host(host)?.def.name ?? host,
      verdict: health === "ok" ? "ok" : "failed",
      problems: health === "ok" ? [] : [reason],
      warnings,
    })),
    ...list.missing.map(({ host, name, reason }): HostVerdict => ({
      host,
      name,
      verdict: "unknown",
      problems: [reason],
      warnings: [],
    })),
  ].sort(byName);
}
