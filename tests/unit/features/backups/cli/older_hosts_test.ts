// SPDX-License-Identifier: GPL-2.0-or-later
/** Finding the deleted VMs of a name while hosts of 0.3 are in the cluster. */
import assert from "node:assert/strict";
import type { Cluster } from "../../../../../lib/client/cluster.ts";
import { earlierVms } from "../../../../../lib/features/backups/client/backup_owners.ts";
import { backupsFeature } from "../../../../../lib/features/backups/server.ts";
import { BACKUP_JOBS, BACKUP_TARGETS } from "../../../../../lib/features/backups/server/objects.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { apiFixture } from "../../../../support/api_fixture.ts";
import { hostEntry, numberedUuid } from "../../../../support/vm_info.ts";

const GONE = numberedUuid(1);
const OTHER_HOST = numberedUuid(2);

/** Looks for deleted VMs called web. One was backed up as web, and has trash entries with these names. */
async function search(server: "0.3" | "current", names: string[]) {
  const backup = { vm: GONE, name: "20260101-000000", taken: 1, vmdef: { name: "web" } };
  const entries = names.map((name, at) => ({ vm: GONE, name, deleted: 2 + at }));
  const trashQueries: object[] = [];
  const call = (route: string, { query = {} }: { query?: { vmname?: string } }) => {
    if (route === "GET /trash") trashQueries.push(query);
    if (server === "0.3" && Object.keys(query).some((key) => key !== "partial")) {
      return Promise.reject(new VirtxError("invalid", "unknown parameter"));
    }
    const trash = entries.filter(({ name }) => name === (query.vmname ?? name));
    return Promise.resolve({ items: route === "GET /trash" ? trash : [backup] });
  };
  const owners = await earlierVms({ call } as unknown as Cluster, { vms: [] }, "web");
  return { found: owners?.map(({ uuid }) => uuid), trashQueries };
}

Deno.test("a deleted VM goes by its last name in the trash, which an older host sends only once", async () => {
  for (const names of [[], ["web"], ["db", "web"], ["web", "db"]]) {
    const found = names.at(-1) === "db" ? [] : [GONE];
    assert.deepEqual(await search("0.3", names), { found, trashQueries: [{ vmname: "web" }, {}] });
    assert.deepEqual(await search("current", names), {
      found,
      trashQueries: [{ vmname: "web" }, { vm: GONE }],
    });
  }
});

Deno.test("remembered names are not used while a host does not announce renames", async () => {
  const capabilities = new Set(backupsFeature.capabilities);
  const searches: boolean[] = [];
  const backups = {
    page({ isCached }: { isCached: boolean }) {
      searches.push(isCached);
      return Promise.resolve({ items: [], missing: [] });
    },
    outOfSight: () => Promise.resolve([]),
  };
  const objects = { backupJobs: { kind: BACKUP_JOBS }, backupTargets: { kind: BACKUP_TARGETS } };
  const service = { backups: () => Promise.resolve(backups), objects };
  const peerOf = (host: string) => host === OTHER_HOST ? { capabilities } : undefined;
  const { call, inventory } = apiFixture({
    features: [(api) => backupsFeature.addRoutes?.({ ...api, peerOf } as never, service as never)],
  });
  inventory.putHost(hostEntry({ uuid: OTHER_HOST }));
  const list = async (query: string) => {
    const response = await call("GET", `/backups?deleted=true&vmname=web${query}`);
    assert.equal(response.status, 200, await response.text());
  };
  await list("&cached=true");
  await list("");
  capabilities.delete("backup_renames");
  await list("&cached=true");
  assert.deepEqual(searches, [true, false, false]);
});
