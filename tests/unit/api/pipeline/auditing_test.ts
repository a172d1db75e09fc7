// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { AuditTrail } from "../../../../lib/access/audit_trail.ts";
import type { Admission } from "../../../../lib/cluster/admission.ts";
import { Auditing } from "../../../../lib/api/pipeline/auditing.ts";
import type { AccessUseCases } from "../../../../lib/api/routes/cluster/tokens.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { Metrics } from "../../../../lib/diagnostics/metrics.ts";
import type { Principal, User } from "../../../../lib/model/access/principal.ts";
import { Operations } from "../../../../lib/vm/operations/operations.ts";
import type { AuditEntry, AuditList } from "../../../../lib/wire/audit.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { type ApiFixture, apiFixture, HERE } from "../../../support/api_fixture.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const CI: User = { kind: "user", name: "ci", role: "operator" };
const BOSS: User = { kind: "user", name: "boss", role: "admin" };
const access = {
  userOf: (token: string) => [CI, BOSS].find(({ name }) => name === token),
  learn: () => undefined,
  list: { current: { number: 1 } },
} as unknown as AccessUseCases;

interface Audited extends ApiFixture {
  readonly health: Health;
  readonly metrics: Metrics;
  readonly trail: AuditTrail;
  readonly operations: Operations;
  /** Sends a request from the network with a token. */
  ask(token: string, method: string, path: string, body?: unknown): Promise<Response>;
  /** The entries, the oldest first, each as one line. */
  told(): Promise<readonly string[]>;
}

async function audited(
  test: (api: Audited) => Promise<void>,
  { required = false, admission }: { readonly required?: boolean; readonly admission?: Admission } = {},
): Promise<void> {
  await using directory = await TempDir.create();
  await using trail = await AuditTrail.open({ directory: `${directory.path}/audit`, clock: Date.now });
  const operations = new Operations({ host: HERE, clock: Date.now, log: silentLogger });
  const health = new Health();
  const metrics = new Metrics();
  using auditing = new Auditing({ trail, required, operations, health, metrics, log: silentLogger });
  const api = apiFixture({ operations, access, audit: { trail, auditing }, admission });
  const from = (principal?: Principal) => ({ loopback: false, principal, client: () => "192.0.2.7" });
  const ask: Audited["ask"] = async (token, method, path, body) =>
    await api.app.fetch(
      new Request(`https://virt1:8080${path}`, {
        method,
        headers: {
          authorization: `Bearer ${token}`,
          "content-type": "application/json",
          "x-request-id": "r",
        },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      }),
      from(),
    );
  const told = async () => {
    const entries = (await Array.fromAsync(trail.entries())).reverse();
    return entries.map(({ who = "?", operation = "?", target, status = "begins", note }) =>
      [who, operation, target && "on a VM", status, note].filter(Boolean).join(" ")
    );
  };
  await test({ ...api, health, metrics, trail, operations, ask, told });
}

Deno.test("a change is recorded before it is carried out and when it is answered, a read is not", () =>
  audited(async ({ ask, told, vms }) => {
    let before: readonly string[] = [];
    const create = vms.create.bind(vms);
    vms.create = async (...args) => {
      before = await told();
      return await create(...args);
    };
    const uuid = await (await ask("ci", "POST", "/vms", { vmdef: SMALL_VMDEF, host: "" })).json();
    assert.deepEqual(before, ["ci VmCreate begins"]);
    await ask("ci", "GET", `/vms/${uuid}`);
    await ask("ci", "POST", "/vms?dry_run=true", { vmdef: SMALL_VMDEF, host: "" });
    await ask("ci", "POST", `/vms/${uuid}/runstate/pause`);
    await until("the last entry", async () => (await told()).length === 4 || undefined, 60_000);
    const [, , third, fourth] = await told();
    assert.deepEqual((await told()).slice(0, 2), ["ci VmCreate begins", "ci VmCreate 201"]);
    assert.equal(third, "ci VmPause on a VM begins");
    assert.match(fourth ?? "", /^ci VmPause on a VM 422 .*"small" is in state/);
  }));

Deno.test("a dry run of what only admins may do is recorded as one", () =>
  audited(async ({ ask, told }) => {
    assert.equal((await ask("boss", "PUT", "/loglevel?dry_run=true", { level: "debug" })).status, 204);
    await until("the entry", async () => (await told()).length > 0 || undefined, 60_000);
    assert.match((await told()).join("\n"), /^boss LogLevelSet 204 .*a dry run.*$/);
  }));

Deno.test("the first read with a token from an address is recorded, unless another entry has told of it", () =>
  audited(async ({ app, ask, told, trail }) => {
    const read = async (token: string, from: string) => {
      const headers = { authorization: `Bearer ${token}` };
      const connection = { loopback: false, principal: undefined, client: () => from };
      assert.equal((await app.fetch(new Request("https://virt1/vms", { headers }), connection)).status, 200);
    };
    for (let n = 0; n < 3; n++) {
      for (const from of ["192.0.2.7", "192.0.2.8"]) await read("ci", from);
    }
    await ask("boss", "PUT", "/loglevel", { level: "info" });
    await read("boss", "192.0.2.7");
    await until("the last entry", async () => (await told()).length >= 4 || undefined, 60_000);
    const first = "ci VmList 200 the first request with this token from there in an hour";
    assert.deepEqual(await told(), [first, first, "boss LogLevelSet begins", "boss LogLevelSet 204"]);
    const addresses = await Array.fromAsync(trail.entries(), ({ from }) => from);
    assert.deepEqual(addresses.slice(2), ["192.0.2.8", "192.0.2.7"]);
  }));

Deno.test("the trail has the names of tokens", () =>
  audited(async ({ ask, trail }) => {
    await ask("boss", "POST", "/tokens", { name: "ada", role: "viewer", expires: Date.now() + 3_600_000 });
    await ask("boss", "DELETE", "/tokens/ada");
    const targets = await Array.fromAsync(trail.entries(), ({ target }) => target);
    assert.deepEqual(new Set(targets), new Set(["ada"]));
  }));

Deno.test("refused requests are recorded, but a flood of strangers is only counted", () =>
  audited(async ({ ask, told }) => {
    const path = `/vms/${HERE}/register`;
    assert.equal((await ask("ci", "PUT", path)).status, 403);
    await until("the entry", async () => (await told()).length === 1 || undefined, 60_000);
    assert.match((await told())[0] ?? "", /^ci VmRegister on a VM 403 .*needs the admin role/);
    for (let n = 0; n < 200; n++) assert.equal((await ask("nobody", "GET", "/vms")).status, 401);
    await ask("ci", "PUT", path);
    await until(
      "the last entry",
      async () => /\d+ more requests without valid/.test((await told()).at(-1) ?? "") || undefined,
      60_000,
    );
    assert.ok((await told()).length < 50, `${(await told()).length} entries`);
  }));

Deno.test("nobody fills the trail with requests that change nothing", async () => {
  const keys = { tlsKey: "", signingKey: "", qemuKey: "", proofs: { tls: "", signing: "", qemu: "" } };
  const certificate = { host: HERE, names: [], addresses: ["192.0.2.7"], ...keys };
  const invited = "1".repeat(32);
  const admission = {
    admit: ({ secret }: { secret: string }) =>
      secret === invited
        ? Promise.resolve({})
        : Promise.reject(new VirtxError("denied", "The join token is not from this cluster")),
  } as unknown as Admission;
  await audited(async ({ app, ask, told }) => {
    const join = async (secret: string) =>
      (await ask("nobody", "POST", "/cluster/hosts", { secret, name: "x", certificate })).status;
    const headers = { authorization: "Bearer ci", connection: "upgrade", upgrade: "websocket" };
    const connection = { loopback: false, principal: undefined, client: () => "192.0.2.7" };
    for (let n = 0; n < 100; n++) {
      assert.equal(await join("0".repeat(32)), 403);
      assert.equal((await ask("ci", "POST", "/loglevel")).status, 405);
      assert.equal((await app.fetch(new Request("https://virt1/vms", { headers }), connection)).status, 200);
    }
    assert.equal(await join(invited), 200);
    const last = async () => (await told()).at(-1) ?? "";
    await until(
      "the host that joined",
      async () => (await last()).startsWith("? HostJoin 200") || undefined,
      60_000,
    );
    assert.match(await last(), /^\? HostJoin 200 \d+ more requests .*; \d+ more requests /);
    assert.ok((await told()).length < 50, `${(await told()).length} entries`);
  }, { admission });
});

Deno.test("a change that continues after its answer has an entry at its end", () =>
  audited(async ({ app, told, vms }) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const create = vms.create.bind(vms);
    vms.create = async (...args) => {
      await promise;
      return await create(...args);
    };
    const request = new Request("https://virt1:8080/vms", {
      method: "POST",
      headers: { authorization: "Bearer ci", "content-type": "application/json", prefer: "respond-async" },
      body: JSON.stringify({ vmdef: SMALL_VMDEF, host: "" }),
    });
    const connection = { loopback: false, principal: undefined, client: () => "192.0.2.7" };
    assert.equal((await app.fetch(request, connection)).status, 202);
    resolve();
    await until("the last entry", async () => (await told()).length === 3 || undefined, 60_000);
    assert.deepEqual(await told(), ["ci VmCreate begins", "ci VmCreate 202", "ci VmCreate begins completed"]);
  }));

for (const required of [false, true]) {
  Deno.test(`without a trail ${required ? "nothing is changed, if it is required" : "changes go on, and health says so"}`, () =>
    audited(async ({ ask, health, trail, inventory }) => {
      trail.append = () => Promise.reject(new Error("the disk is full"));
      const response = await ask("ci", "POST", "/vms", { vmdef: SMALL_VMDEF, host: "" });
      assert.equal(response.status, required ? 503 : 201);
      if (required) assert.equal((await response.json()).code, "audit_unavailable");
      assert.deepEqual(health.conditions.map(({ reason, blocking }) => [reason, blocking]), [
        ["the disk is full", required],
      ]);
      assert.equal([...inventory.vms()].length, required ? 0 : 1);
    }, { required }));
}

Deno.test("entries that cannot be written are counted, also when the trail works again", () =>
  audited(async ({ ask, metrics, trail }) => {
    const failures = () => /^virtxd_audit_write_failures_total (.*)$/m.exec(metrics.text())?.[1];
    const create = async () => (await ask("ci", "POST", "/vms", { vmdef: SMALL_VMDEF, host: "" })).status;
    const append = trail.append.bind(trail);
    assert.equal(failures(), "0");
    // Only the entry before the change fails, which is waited for.
    trail.append = (event) => event.status ? append(event) : Promise.reject(new Error("the disk is full"));
    assert.deepEqual([await create(), await create(), failures()], [503, 503, "2"]);
    trail.append = append;
    assert.deepEqual([await create(), failures()], [201, "2"]);
  }, { required: true }));

Deno.test("only administrators read the trail, with filters and pages", () =>
  audited(async ({ ask, trail }) => {
    for (const operation of ["VmBoot", "VmDelete", "VmBoot"]) {
      await trail.append({ request: "", who: "ci", operation });
    }
    const read = async (query: string) =>
      await (await ask("boss", "GET", `/audit${query}`)).json() as AuditList;
    const numbers = ({ items }: { items: readonly AuditEntry[] }) => items.map(({ n }) => n);
    assert.equal((await ask("ci", "GET", "/audit")).status, 403);
    const all = await read("?operation=VmBoot&who=ci");
    assert.deepEqual([numbers(all), all.host, all.flaw], [[3, 1], HERE, undefined]);
    assert.deepEqual(numbers(await read("?who=ci&limit=1&before=3")), [2]);
    assert.equal((await read("?check=true")).flaw, undefined);
  }));

Deno.test("what a host does by itself is recorded, except the runs of jobs that succeed", () =>
  audited(async ({ operations, told }) => {
    const run = (op: string, by: string, work = () => Promise.resolve()) =>
      operations.run({ id: crypto.randomUUID(), op, vm: HERE, by }, work).done;
    await run("VmBackup", "schedule");
    await run("VmBoot", "ha");
    await assert.rejects(
      run("VmBackup", "schedule", () => Promise.reject(new VirtxError("storage", "full"))),
    );
    await until("the last entry", async () => (await told()).length >= 2 || undefined, 60_000);
    assert.deepEqual(await told(), [
      "ha VmBoot on a VM begins completed",
      "schedule VmBackup on a VM begins failed: full",
    ]);
  }));
