// SPDX-License-Identifier: GPL-2.0-or-later
/** Every kind of object obeys If-Match, and its old and new values reach the audit log. */
import assert from "node:assert/strict";
import { entityTag } from "../../../lib/api/pipeline/if_match.ts";
import { SOURCE_DEFAULTS } from "../../../lib/features/backups/model/vault.ts";
import { BACKUP_TARGETS, VAULTS } from "../../../lib/features/backups/server/objects.ts";
import { DEFAULT_SETTINGS } from "../../../lib/features/replication/model/settings.ts";
import { REPLICATIONS } from "../../../lib/features/replication/schema/objects.ts";
import { MappingSources } from "../../../lib/host/mapping_sources.ts";
import { Mappings } from "../../../lib/host/mappings.ts";
import type { AuditEntry } from "../../../lib/model/api.gen.ts";
import { lunId } from "../../../lib/model/storage/pool.ts";
import { ClusterObjects, type ObjectKind, tagOf } from "../../../lib/registry/cluster_objects.ts";
import { lunSettings } from "../../../lib/registry/lun_record.ts";
import { VOLUME_POOLS } from "../../../lib/registry/volume_pool_record.ts";
import { until } from "../../../scripts/lab/until.ts";
import openapi from "../../fixtures/api/openapi.json" with { type: "json" };
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { BMC_PASSWORD, BMC_USER, emptyMachine, RedfishBmc } from "../../support/bmc.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { localTree } from "../../support/local_tree.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { SealedHosts } from "../registry/support/sealed_hosts.ts";

/** The PUTs without If-Match, by the reason. */
const UNCONDITIONAL = {
  "they set one value, which depends on nothing that was read":
    "DeviceAllow LogLevelSet HaFreeze CaHoldersSet BackupUpdate",
  "they need the value that they replace": "AccountPassword AccountAuthenticator",
  "they are steps, not objects": "VmRegister UploadPut StackLockRenew CaBackupRecord BatchControl",
};

interface Described {
  readonly operationId: string;
  readonly "x-virtx-access": string;
  readonly parameters?: readonly object[];
}

Deno.test("every PUT takes If-Match, and so does the DELETE beside it", () => {
  const obeys = ({ parameters = [] }: Described): boolean =>
    parameters.some((one) => Object(one).name === "If-Match");
  const lacking = Object.values<Partial<Record<string, Described>>>(openapi.paths).flatMap((path) => {
    if (path.put === undefined || path.put["x-virtx-access"] === "peer") return [];
    return [path.put, path.delete].find((one) => one && !obeys(one))?.operationId ?? [];
  });
  assert.deepEqual(lacking.sort(), Object.values(UNCONDITIONAL).flatMap((ids) => ids.split(" ")).sort());
});

interface Case {
  /** Where it is changed, and unless `read` is given, read. */
  readonly path: string;
  readonly read?: string;
  /** The body of its nth version. Version 1 creates it. */
  readonly version: (n: number) => object;
  /** Where it is deleted, if not at its path. Null if it cannot be. */
  readonly remove?: string | null;
}

// The HA policy needs leases: see tests/long/audit_test.ts.
Deno.test("of two administrators who have read an object, only one changes it", async (t) => {
  await using daemon = await SecuredDaemon.start();
  using client = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket } });
  const send = async (method: string, path: string, body?: object, etag?: string) => {
    const headers = { "content-type": "application/json", ...etag && { "if-match": etag } };
    const response = await fetch(`http://localhost${path}`, {
      client,
      method,
      headers,
      ...body && { body: JSON.stringify(body) },
    });
    const text = await response.text();
    return {
      status: response.status,
      text,
      etag: response.headers.get("etag") ?? "",
      id: response.headers.get("x-request-id"),
    };
  };
  const must = async (...request: Parameters<typeof send>): ReturnType<typeof send> => {
    const answer = await send(...request);
    assert.ok(answer.status < 300, `${request[0]} ${request[1]}: ${answer.text}`);
    return answer;
  };
  const json = async (path: string) => JSON.parse((await must("GET", path)).text);
  const entryOf = (id: string | null): Promise<AuditEntry> =>
    until(
      "its audit entry",
      async () =>
        (await json("/audit?limit=20")).items.find((one: AuditEntry) => one.request === id && one.status),
      60_000,
      20,
    );

  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  for (
    const line of [
      "network create lan --subnet 198.51.100.0/24",
      "vm create web --memory 64MiB --disk size=1MiB --net lan",
      "snapshot create web one",
      "token create ci --role operator",
      "user invite ada --role operator",
      "team create blue",
      "notify create ops smtp://127.0.0.1:9 --to a@example.org",
      "remote invite b --address 127.0.0.1:9",
    ]
  ) {
    const { code, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, stderr);
  }
  const { uuid: vm, fields: { host } } = (await json("/vms?name=web")).items[0];
  await using bmc = await RedfishBmc.start([emptyMachine(host)]);

  // Creating these takes a LUN, a repository and a second cluster, so another host has stored them.
  await using hosts = await SealedHosts.create(daemon.authority);
  await using other = await hosts.start(crypto.randomUUID(), { kind: "object" });
  const store = <Spec>(kind: ObjectKind<Spec>, name: string, spec: NoInfer<Spec>): Promise<Spec> =>
    new ClusterObjects(kind, { tree: localTree(daemon.root.path), seal: other.seal }).change(
      name,
      () => spec,
    );
  const limits = { keep: {}, timezone: "UTC", bandwidth: 0, appendonly: false, verifydays: 30 };
  await store(BACKUP_TARGETS, "far", {
    ...limits,
    name: "far",
    url: daemon.root.at("far"),
    id: "0".repeat(64),
  });
  const source = {
    ...SOURCE_DEFAULTS,
    every: 0,
    quota: 0,
    address: "127.0.0.1:9",
    authorities: "",
    added: 0,
  };
  await store(VAULTS, "berlin", {
    name: "berlin",
    id: crypto.randomUUID(),
    source: { ...source, host, pool: "/vms" },
  });
  const remote = (await json("/objects/remotes/b")).spec.id;
  await store(REPLICATIONS, vm, {
    vm,
    name: "web",
    remote,
    role: "source",
    generation: 1,
    settings: DEFAULT_SETTINGS,
    isArmed: false,
  });

  const job = (n: number): object => ({
    selector: { name: "none" },
    schedule: `0${n}:30`,
    keep: { last: 1 },
  });
  const issuer = "https://127.0.0.1:9/main";
  const provider = {
    issuer,
    keys: `${issuer}/keys`,
    claim: "groups",
    roles: { viewer: [], operator: [], admin: ["ops"] },
  };
  await must("PUT", "/oidc", { ...provider, client: "virtx" });
  const cases: Readonly<Record<string, Case>> = {
    "host-settings": {
      path: `/hosts/${host}/settings`,
      read: `/objects/host-settings/${host}`,
      version: (n) => ({ failuredomain: `rack${n}` }),
      remove: null,
    },
    snapshots: {
      path: `/vms/${vm}/snapshots?name=one`,
      read: `/vms/${vm}/snapshots`,
      version: (n) => ({ description: `version ${n}` }),
    },
    presets: {
      path: "/defaults/presets/small",
      read: "/defaults",
      version: (n) => ({ flags: { cpus: [`${n}`] } }),
    },
    notify: {
      path: "/notify/targets/ops",
      read: "/objects/notify/ops",
      version: (n) => ({ to: [`a${n}@example.org`] }),
    },
    "backup-jobs": {
      path: "/backup-jobs/daily",
      read: "/objects/backup-jobs/daily",
      version: (n: number) => ({ ...job(n), pool: "/vms" }),
    },
    "snapshot-jobs": { path: "/snapshot-jobs/daily", read: "/objects/snapshot-jobs/daily", version: job },
    "backup-targets": {
      path: "/backup-targets/far/settings",
      read: "/objects/backup-targets/far",
      version: (bandwidth) => ({ bandwidth }),
      remove: "/backup-targets/far",
    },
    networks: { path: "/networks/dmz", version: (n) => ({ subnet: "203.0.113.0/24", mtu: 1_300 + n }) },
    firewalls: {
      path: "/firewalls/db",
      version: (n) => ({ rules: [{ direction: "in", protocol: "tcp", ports: [`${n}`] }] }),
    },
    "address-sets": { path: "/address-sets/office", version: (n) => ({ addresses: [`10.${n}.0.0/16`] }) },
    "port-forwards": {
      path: "/port-forwards/www",
      version: (n) => ({ network: "lan", protocol: "tcp", ports: `2000${n}`, vm }),
    },
    replications: {
      path: `/vms/${vm}/replication`,
      read: `/objects/replications/${vm}`,
      version: (keep) => ({ keep }),
      remove: `/replicas/${vm}?force=true`,
    },
    remotes: { path: "/remotes/b", read: "/objects/remotes/b", version: (quota) => ({ quota }) },
    vaults: { path: "/vaults/berlin", read: "/objects/vaults/berlin", version: (quota) => ({ quota }) },
    tokens: { path: "/tokens/ci", version: (n) => ({ scope: { name: `web${n}*` } }) },
    teams: { path: "/teams/blue", version: (vms) => ({ scope: { limits: { vms } } }) },
    users: { path: "/users/ada", version: (n) => ({ scope: { name: `web${n}*` } }) },
    "oidc groups": {
      path: "/oidc/groups/blue",
      read: "/oidc",
      version: (n) => ({ role: "operator", scope: { name: `web${n}*` } }),
    },
    oidc: { path: "/oidc", version: (n) => ({ ...provider, client: `virtx${n}` }) },
    secrets: {
      path: "/secrets/san",
      version: (n) => ({ value: "correct-horse-16", chap: { portal: "127.0.0.1:9", user: `user${n}` } }),
    },
    "fence-devices": {
      path: `/hosts/${host}/fence-device`,
      version: (n) => ({
        address: bmc.address,
        fingerprint: bmc.fingerprint,
        user: BMC_USER,
        password: BMC_PASSWORD,
        poweron: n > 1,
      }),
    },
  };
  const served = Object.keys(openapi.paths).flatMap((path) => /^\/objects\/([\w-]+)$/.exec(path)?.[1] ?? []);
  // Nobody writes the mutes as a whole: a request only adds or removes those of its own problems.
  assert.deepEqual(
    served.filter((kind) => !(kind in cases)),
    [VOLUME_POOLS.name, "mutes"],
    "each kind needs a case",
  );
  assert.notEqual((await must("GET", `/objects/host-settings/${host}`)).etag, "", "before its first change");

  for (const [kind, { path, read = path, version, remove = path }] of Object.entries(cases)) {
    await t.step(kind, async () => {
      const dryRun = `${path}${path.includes("?") ? "&" : "?"}dry_run=true`;
      await must("PUT", path, version(1));
      const { etag: seen } = await must("GET", read);
      await must("PUT", dryRun, version(2), seen);
      const both = await Promise.all([2, 3].map((n) => send("PUT", path, version(n), seen)));
      const [won, lost] = both.sort((a, b) => a.status - b.status);
      assert.ok(won && won.status < 300 && lost?.status === 412, JSON.stringify(both));
      const { before, after } = await entryOf(won.id);
      assert.ok(before && after);
      assert.notDeepEqual(before, after);
      assert.equal((await entryOf(lost.id)).after, undefined);

      const { etag: current } = await must("GET", read);
      assert.equal((await send("PUT", dryRun, version(4), seen)).status, 412);
      if (remove === null) return;
      assert.equal((await send("DELETE", remove, undefined, seen)).status, 412);
      assert.deepEqual((await entryOf((await must("DELETE", remove, undefined, current)).id)).before, after);
      assert.ok(
        [404, 412].includes((await send("PUT", path, version(4), current)).status),
        "it stays deleted",
      );
    });
  }

  await t.step("volume-pools, which can only be forgotten", async () => {
    await store(VOLUME_POOLS, "fast", { name: "fast", lun: `naa.${"6".repeat(32)}`, ready: false });
    const path = `/storage/${VOLUME_POOLS.naming?.keyOf("fast")}`;
    assert.equal((await send("DELETE", path, undefined, '"earlier"')).status, 412);
    await must(
      "DELETE",
      `${path}?dry_run=true`,
      undefined,
      (await must("GET", "/objects/volume-pools/fast")).etag,
    );
  });

  await t.step("the host of a LUN, which need not be listed", async () => {
    const path = `/storage/${lunId("600a01")}/host`;
    const unassigned = entityTag(tagOf(lunSettings({})));
    await must("PUT", `${path}?dry_run=true`, { host }, unassigned);
    const { before, after } = await entryOf((await must("PUT", path, { host }, unassigned)).id);
    assert.deepEqual([before?.host, after?.host], [undefined, host]);
    assert.equal((await send("PUT", `${path}?dry_run=true`, { host }, unassigned)).status, 412);
    assert.equal((await send("DELETE", path, undefined, unassigned)).status, 412);
    await must("DELETE", path, undefined, entityTag(tagOf(lunSettings({ host }))));
  });

  await t.step("no password or digest has reached the log", async () => {
    const { text } = await must("GET", "/audit?limit=1000");
    assert.doesNotMatch(text, new RegExp(`${BMC_PASSWORD}|correct-horse|"(hash|digest)":"[0-9a-f]`));
  });
});

// The daemon above has no device or directory that it could map.
Deno.test("resource mappings obey the ETag of their list", async () => {
  await using dir = await TempDir.create();
  const mappings = new Mappings({
    file: dir.at("mappings.json"),
    sources: new MappingSources({ findKernelFile: () => "1", kernelNames: () => ["idVendor"] }),
    monitor: { domains: () => [].values() },
    hypervisor: { liveXml: () => assert.fail("there is no guest") },
  });
  const { call } = apiFixture({ mappings: () => Promise.resolve(mappings) });
  const path = `/hosts/${HERE}/mappings`;
  const read = async (): Promise<Record<string, string>> => ({
    "if-match": `${(await call("GET", path)).headers.get("etag")}`,
  });
  await mappings.set({ name: "scanner", kind: "usb", source: "1-1" });
  const seen = await read();
  const both = await Promise.all(
    ["1-2", "1-3"].map((source) => call("POST", path, { name: "dongle", kind: "usb", source }, seen)),
  );
  assert.deepEqual(both.map(({ status }) => status).sort(), [204, 412]);
  assert.equal((await call("DELETE", `${path}?name=dongle`, undefined, seen)).status, 412);
  assert.equal((await call("DELETE", `${path}?name=dongle`, undefined, await read())).status, 204);
});
