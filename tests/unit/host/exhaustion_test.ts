// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { reportExhaustion } from "../../../lib/host/exhaustion.ts";
import { agedHost } from "../../support/placement.ts";
import { hostEntry } from "../../support/vm_info.ts";

Deno.test("a host warns while it runs out of memory, tracked connections, disk space or inodes", async () => {
  const health = new Health();
  const look = async (
    { memory = 4_000, connections = 899, bytes = 2 ** 29, inodes = 500 },
  ): Promise<string> => {
    const facts = {
      capacity: 2 ** 30,
      available: bytes,
      readOnly: false,
      inodes: { total: 1_000, free: inodes },
    };
    const libc = {
      findKernelFile: (path: string) => path.endsWith("_max") ? "1000\n" : `${connections}\n`,
      fileSystem: () => Promise.resolve(facts),
    };
    await reportExhaustion(
      { libc, health, directories: ["/var/log"] },
      hostEntry({ resources: agedHost("a", memory).resources }),
    );
    return health.conditions.map(({ code, reason }) => `${code}: ${reason}`).join();
  };
  assert.match(await look({ memory: 100 }), /^host_memory_low: .* only 100 MiB/);
  assert.match(await look({ connections: 900 }), /^conntrack_full: .* 900 of at most 1000/);
  assert.match(await look({ bytes: 2 ** 20 }), /^host_disk_full: .* 1 MiB in \/var\/log$/);
  assert.match(await look({ inodes: 3 }), /^host_disk_full: .* 3 inodes in \/var\/log$/);
  assert.equal(await look({}), "");
});
