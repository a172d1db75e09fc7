// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { layOutVms } from "../../../support/imports/many_vms.ts";

const VMS = 2_000;

Deno.test("planning stops when its client has gone", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root, ["--socket", root.at("api.sock")]);
  const server = await daemon.ready();
  using overSocket = Deno.createHttpClient({ proxy: { transport: "unix", path: root.at("api.sock") } });
  layOutVms(root.at("ds/many"), VMS);
  const source = "/vms/ds/many";
  const ids = Array.from({ length: VMS / 2 }, (_, at) => 101 + 2 * at);
  // A read moves an access time that is older than the file's last change, also with relatime.
  const path = (id: number) => root.at(`ds/many/${id}/a.vmx`);
  const readFiles = () => ids.filter((id) => Number(Deno.statSync(path(id)).atime) > 0).length;
  const vms = ids.map((id) => ({ id: `${id}/a.vmx`, name: `vm${id}` }));

  const plan = { source, networks: { "VM Network": "none" }, vms };
  for (
    const [name, route, body, transport] of [
      ["a survey", "import-surveys", { source }, {}],
      ["a dry run", "imports?dry_run=true", plan, {}],
      ["a dry run on the unix socket", "imports?dry_run=true", plan, { client: overSocket }],
    ] as const
  ) {
    await t.step(name, async () => {
      for (const id of ids) Deno.utimeSync(path(id), 0, 1);
      const client = new AbortController();
      const answer = fetch(`${server}/${route}`, {
        ...transport,
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(body),
        signal: client.signal,
      });
      await until("the first VM", () => Promise.resolve(readFiles() > 0 || undefined), 120_000, 20);
      client.abort();
      await assert.rejects(answer, { name: "AbortError" });
      await until("the last VM", async () => {
        const before = readFiles();
        await delay(2_000);
        return readFiles() === before || undefined;
      }, 300_000);
      assert.ok(readFiles() < ids.length, `all ${ids.length} files were read`);
      assert.deepEqual(daemon.lines.filter(({ level }) => level === "error"), []);
    });
  }
});
