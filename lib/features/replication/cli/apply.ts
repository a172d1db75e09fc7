// SPDX-License-Identifier: GPL-2.0-or-later
import { type Fields, type Kind, requireNone, type Site } from "../../../cli/apply/kind.ts";
import { namedObject } from "../../../cli/apply/objects.ts";
import { parseDuration, sizeOf } from "../../../cli/output/units.ts";
import { poolPath } from "../../../client/pools.ts";
import { type BodyOf, requestFor } from "../../../client/routes.ts";
import { ignoring } from "../../../model/error.ts";
import { intervalText } from "../client/replicas.ts";
import { DEFAULT_SETTINGS } from "../model/settings.ts";

/** The replication of the VM with the same name. Remotes have keys, and so are in no file. */
const REPLICATION = namedObject("replication", {
  async list({ cluster }) {
    // Only administrators see replicas, and older hosts have none.
    const listing = cluster.call("GET /replicas").catch(ignoring("denied", "not_found", "unimplemented"));
    const { items = [] } = await listing ?? {};
    return items.filter(({ role }) => role === "source").map((item) => ({
      ...item,
      every: intervalText(item.every),
    }));
  },
  complete(fields) {
    const { remote, every, bandwidth, pools, ...rest } = {
      remote: undefined,
      ...DEFAULT_SETTINGS,
      ...fields,
    };
    if (typeof remote !== "string") {
      requireNone([{ field: "remote", message: "must be the name of a remote" }]);
    }
    return {
      ...rest,
      remote,
      every: intervalText(secondsOf(every)),
      bandwidth: typeof bandwidth === "string" ? sizeOf(bandwidth, "bandwidth") : bandwidth,
      pools: Object.fromEntries(
        Object.entries(pools).map(([from, to]) => [poolPath(from), poolPath(String(to))]),
      ),
    };
  },
  async write(name, fields, site) {
    const body = { ...fields, every: secondsOf(fields.every) } as BodyOf<"PUT /vms/{uuid}/replication">;
    return requestFor("PUT /vms/{uuid}/replication", { uuid: await uuidOf(name, site), body });
  },
  async remove(name, { cluster }) {
    const { items } = await cluster.call("GET /replicas");
    const uuid = items.find((item) => item.name === name && item.role === "source")?.uuid ?? "";
    return requestFor("DELETE /replicas/{uuid}", { uuid });
  },
});

function secondsOf(every: Fields[string]): number {
  return Math.ceil(parseDuration(String(every), "every") / 1_000);
}

async function uuidOf(name: string, { newVms, directory }: Site): Promise<string> {
  const uuid = newVms.get(name) ?? (await directory.exactVm(name))?.uuid;
  if (uuid === undefined) {
    requireNone([{ field: "name", message: `must be a VM, but "${name}" was not found` }]);
  }
  return uuid ?? "";
}

export const KINDS: readonly Kind[] = [{
  name: REPLICATION.name,
  put: "/vms/{uuid}/replication",
  open(site) {
    const objects = REPLICATION.open(site);
    return {
      ...objects,
      async plan(name, fields) {
        const step = { ...await objects.plan(name, fields), needs: [{ id: `vm/${name}`, field: "name" }] };
        // The cluster cannot judge a VM that does not exist yet.
        return site.newVms.has(name) ? { ...step, check: undefined } : step;
      },
    };
  },
}];
