// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ApiClient } from "../../../lib/http/client.ts";
import type { BatchStatus, OperationList } from "../../../lib/model/api.gen.ts";
import { until } from "../../../scripts/lab/until.ts";
import { replaced, runInProcess } from "../../support/cli_in_process.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { Listeners } from "../../../lib/api/listeners/listen.ts";

Deno.test("the server carries out a command on several VMs", async (t) => {
  await using host = await SecuredDaemon.start();
  using api = new ApiClient({ address: `unix:${host.socket}` });
  const env = { VIRTX_API_SERVER: `unix:${host.socket}`, HOME: host.root.path };
  const listeners = new Map<string, () => void>();
  using _signals = replaced(
    Deno,
    "addSignalListener",
    (signal, listener) => void listeners.set(signal, listener),
  );
  const must = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const batches = async (state: string): Promise<readonly string[]> =>
    ((await api.request("GET", `/operations?state=${state}`)).body as OperationList).items
      .filter(({ op }) => op === "VmBatch").map(({ id }) => id);
  const statusOf = async (id: string): Promise<BatchStatus> =>
    (await api.request("GET", `/batches/${id}`)).body as BatchStatus;
  const delayed = (): Promise<string> =>
    until(
      "a start delay",
      async () => {
        const [id] = await batches("running");
        return id && (await statusOf(id)).waitsfor === "a start delay" ? id : undefined;
      },
      60_000,
      20,
    );
  const requireOnlyDb = async (): Promise<void> => {
    await until(
      "the batch to end",
      async () => (await batches("running")).length === 0 || undefined,
      60_000,
      20,
    );
    assert.doesNotMatch(await must("vm list --selector state=running -o name"), /app/);
    await must("vm stop db --force");
  };
  const items = await Array.fromAsync(["app --start-order 2", "db --start-order 1"], async (flags) => ({
    uuid: (await must(`vm create -q --memory 64MiB --disk size=1MiB --name ${flags}`)).trim(),
  }));

  await t.step("in start order, and in reverse for a stop", async () => {
    assert.equal(await must("vm start app db"), "db: started\napp: started\n");
    assert.equal(await must("vm stop db app"), "app: stopped\ndb: stopped\n");
    assert.equal((await batches("completed")).length, 2);
    await must("vm update db --start-delay 1h");
  });

  for (const signal of ["SIGINT", "SIGTERM"]) {
    await t.step(`${signal} stops the rest`, async () => {
      const running = runInProcess("vm start app db", { env });
      await delayed();
      listeners.get(signal)?.();
      const { code, stderr } = await running;
      assert.equal(code, 130);
      assert.match(stderr, /^1 done, 1 not begun\.$/m);
      await requireOnlyDb();
    });
  }

  await t.step("the command fails if somebody cancels its batch", async () => {
    const running = runInProcess("vm start app db", { env });
    await api.request("DELETE", `/operations/${await delayed()}`);
    const { code, stderr } = await running;
    assert.notEqual(code, 0);
    assert.match(stderr, /^app: The batch was cancelled/m);
    await requireOnlyDb();
  });

  await t.step("a VM that its host refuses looks for another one", async () => {
    const name = (await must("host list -o name")).trim();
    await must("vm stop test --force");
    await must(`host drain ${name} --for upgrade`);
    const { stderr } = await runInProcess("vm start app db", { env });
    assert.match(stderr, /^db: .*maintenance.*Cannot migrate[^]*^app: .*maintenance.*Cannot migrate/m);
    await must(`host resume ${name}`);
  });

  await t.step("each promotion is checked by itself", async () => {
    const { body } = await api.request("POST", "/batches", {
      route: "POST /replicas/{uuid}/promote",
      items,
      ordered: true,
    });
    assert.deepEqual((body as BatchStatus).items.map(({ error }) => error?.status), [404, 404]);
  });

  await t.step("nothing more begins once the token is revoked", async () => {
    using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
    const token = await host.createToken("ci", "operator");
    const answer = fetch(`${host.url}/batches`, {
      client,
      method: "POST",
      headers: {
        authorization: `Bearer ${token}`,
        "content-type": "application/json",
        prefer: "respond-async",
      },
      body: JSON.stringify({ route: "POST /vms/{uuid}/runstate/boot", items, ordered: true }),
    });
    const { id } = await (await answer).json();
    await delayed();
    await must("token revoke ci");
    await requireOnlyDb();
    assert.match((await statusOf(id)).items.at(-1)?.error?.detail ?? "", /no longer valid/);
  });
});

Deno.test("Ctrl-C pauses a batch, and the answer decides what becomes of it", async () => {
  await using home = await TempDir.create();
  const signals = new Map<string, () => void>();
  using _signals = replaced(
    Deno,
    "addSignalListener",
    (signal, listener) => void signals.set(signal, listener),
  );
  for (const [answer, code, starts] of [["g", 0, 3], ["w", 130, 1], ["c", 130, 1], ["l", 130, 1]] as const) {
    const { app, vms, operations } = apiFixture();
    for (const name of ["a", "b", "c"]) await vms.create({ vmdef: { ...SMALL_VMDEF, name }, host: "" });
    const gate = Promise.withResolvers<void>();
    vms.gate = gate.promise;
    let wasPaused = false;
    const fetch: typeof app.fetch = async (request, connection) => {
      const mode = request.method === "PUT" && (await request.clone().json()).mode;
      const response = await app.fetch(request, connection);
      if (mode === "pause") wasPaused = true;
      else if (mode && wasPaused) gate.resolve();
      return response;
    };
    const listeners = await Listeners.open({ ...app, fetch }, [{ hostname: "127.0.0.1", port: 0 }]);
    await using _open = { [Symbol.asyncDispose]: async () => void await listeners.close(0) };
    const env = { VIRTX_API_SERVER: listeners.addresses[0] ?? "", HOME: home.path };
    const boots = (): number => operations.list({ limit: 9 }).filter(({ op }) => op === "VmBoot").length;
    const running = runInProcess("vm start a b c --parallel 1", { env, answer });
    await until("the first start", () => boots() || undefined, 60_000, 10);
    signals.get("SIGINT")?.();
    const ended = await running;
    await until(
      "the batch to end",
      () => !operations.list({ state: "running", limit: 1 })[0] || undefined,
      60_000,
      10,
    );
    assert.match(ended.stderr, /Stopped: 1 in progress, 2 not begun/);
    assert.deepEqual([ended.code, boots()], [code, starts], `${answer}: ${ended.stderr}`);
  }
});
