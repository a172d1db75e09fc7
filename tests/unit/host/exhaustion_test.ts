// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { reportExhaustion } from "../../../lib/host/exhaustion.ts";
import { messageAt } from "../../../lib/model/message.ts";
import { remedyInCluster } from "../../../lib/model/remedies/problem_remedies.ts";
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
      [],
    );
    return health.conditions.map(({ code, reason }) => `${code}: ${reason}`).join();
  };
  assert.match(await look({ memory: 100 }), /^host_memory_low: .* only 100 MiB/);
  assert.match(await look({ connections: 900 }), /^conntrack_full: .* 900 of at most 1000/);
  assert.match(await look({ bytes: 2 ** 20 }), /^host_disk_full: .* 1 MiB in \/var\/log$/);
  assert.match(await look({ inodes: 3 }), /^host_disk_full: .* 3 inodes in \/var\/log$/);
  assert.equal(await look({}), "");
});

Deno.test("a host that is low on memory names the guest whose end would free the most", async () => {
  const guest = (name: string, residentMiB: number, more = {}) => ({
    name,
    residentMiB,
    vcpus: 1,
    memoryMiB: 4_096,
    hugepages: false,
    active: true,
    mhzUsed: 0,
    ...more,
  });
  const remedyWith = async (...vms: ReturnType<typeof guest>[]): Promise<string> => {
    const health = new Health();
    const libc = { findKernelFile: () => undefined, fileSystem: () => Promise.resolve(undefined) };
    const host = hostEntry({ resources: agedHost("a", 100).resources });
    await reportExhaustion({ libc, health, directories: [] }, host, vms);
    return remedyInCluster("host_memory_low", messageAt(health.conditions[0] ?? {}, "remedy"), true).text;
  };
  const others = [guest("huge", 3_000, { hugepages: true }), guest("off", 3_000, { active: false })];
  assert.match(
    await remedyWith(guest("web", 500), guest("db", 2_048), ...others),
    /^The largest guest is VM "db" with 2 GiB in use: .* virtx vm update db --memory SIZE, .* migrate VMs/,
  );
  assert.equal(await remedyWith(...others), "End the processes that take the memory");
});
