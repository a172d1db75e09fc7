// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Listeners } from "../../../lib/api/listeners/listen.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { hostEntry, numberedUuid } from "../../support/vm_info.ts";

Deno.test("host list --memory finds the hosts that would take such a VM", async () => {
  await using home = await TempDir.create();
  const { app, call, inventory } = apiFixture();
  const { def, resources } = hostEntry();
  const hosts = [["cached", 0, 4_096], ["older", 4_096, undefined], ["reserved", 4_096, 0]] as const;
  for (const [at, [name, availablevms, headroom]] of hosts.entries()) {
    inventory.putHost(hostEntry({
      uuid: numberedUuid(1000 + at),
      def: { ...def, name },
      resources: {
        ...resources,
        memory: { ...resources.memory, availablevms },
        ...headroom !== undefined &&
          { memorybudget: { headroom, capacity: 8_192, reserve: 0, dormant: 0, available: 4_096 } },
      },
    }));
  }
  const listeners = await Listeners.open(app, [{ hostname: "127.0.0.1", port: 0 }]);
  await using _open = { [Symbol.asyncDispose]: async () => void await listeners.close(0) };
  const env = { VIRTX_API_SERVER: listeners.addresses[0] ?? "", HOME: home.path };
  const { stdout } = await runInProcess("host list --memory 4GiB -o template={name}:{memoryavailable}", {
    env,
  });
  assert.equal(stdout, "cached:0\nolder:4096\n");
  assert.doesNotMatch(await (await call("GET", "/hosts?memoryavailable=4096")).text(), /cached/);
});
