// SPDX-License-Identifier: GPL-2.0-or-later
/** A real daemon would reboot this machine, so a proxy answers for it. long/drain_test.ts has real hosts. */
import assert from "node:assert/strict";
import { DEFAULT_DRAIN, newDrain } from "../../../lib/model/cluster/drain.ts";
import { replaced, runInProcess } from "../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../support/daemon_process.ts";

Deno.test("no further host is rebooted once cluster reboot is interrupted", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const upstream = await daemon.ready();
  const host = String((await daemon.line("monitoring")).host);
  const drain = { ...newDrain(DEFAULT_DRAIN, "local", 1), guests: [] };
  const reboot = {
    ...{ id: crypto.randomUUID(), state: "running", problem: "", coordinator: host, by: "local" },
    ...{ started: 1, ended: 0, expires: 2, options: DEFAULT_DRAIN, endmaintenance: false },
    hosts: [
      { host, name: "one", state: "draining" },
      { host: crypto.randomUUID(), name: "two", state: "waiting" },
    ],
  };
  const listeners = new Map<string, () => void>();
  using _signals = replaced(
    Deno,
    "addSignalListener",
    (signal, listener) => void listeners.set(signal, listener),
  );

  let changes: string[] = [];
  let onRequest = (_line: string): void => {};
  await using proxy = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async ({ method, url }) => {
      const { pathname, search } = new URL(url);
      const line = `${method} ${pathname.replace(host, "HOST")}${search}`;
      if (method !== "GET" && search === "") changes.push(line);
      onRequest(line);
      if (method === "DELETE") return new Response(null, { status: 204 });
      if (pathname === "/cluster/reboot") return Response.json(reboot);
      if (pathname.endsWith("/drain")) return Response.json(drain);
      return await fetch(upstream + pathname + search, { headers: { "accept-encoding": "identity" } });
    },
  );
  const env = { VIRTX_API_SERVER: `http://127.0.0.1:${proxy.addr.port}`, HOME: root.path };
  const interrupted = async (flags: string, signal: string, during: string): Promise<string> => {
    changes = [];
    onRequest = (line) => line === during && listeners.get(signal)?.();
    const { code, stderr } = await runInProcess(`cluster reboot ${flags}`, { env });
    assert.equal(code, 130, stderr);
    return stderr;
  };

  for (const signal of ["SIGINT", "SIGTERM"]) {
    for (const during of ["POST /cluster/reboot", "GET /hosts/HOST/drain"]) {
      await t.step(`${signal} during ${during}`, async () => {
        assert.match(await interrupted("--yes", signal, during), /cancelled: no further host begins/);
        assert.deepEqual(changes, ["POST /cluster/reboot", "DELETE /cluster/reboot"]);
      });
    }
  }

  await t.step("the last host is left to complete it", async () => {
    reboot.hosts.pop();
    await interrupted("--yes", "SIGTERM", "GET /hosts/HOST/drain");
    assert.deepEqual(changes, ["POST /cluster/reboot"]);
  });
});
