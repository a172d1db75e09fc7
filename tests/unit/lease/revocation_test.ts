// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Sanlock } from "../../../lib/lease/sanlock.ts";
import { LOCKSPACE } from "../../../lib/model/lease.ts";
import { SANLOCK } from "../../../lib/setup/sanlock_daemon.ts";
import { must } from "../../../scripts/command.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("sanlock's own program accepts a revoked host lease, and a join ends the revocation", async () => {
  await using directory = await TempDir.create("/var/tmp"); // a tmpfs may lack O_DIRECT
  const path = directory.at(LOCKSPACE);
  await Deno.writeFile(path, new Uint8Array(1 << 20));
  const direct = (verb: string, id: number, name = "virt") =>
    [SANLOCK, "direct", verb, "-s", `${LOCKSPACE}:${id}:${path}:0`, "-o", "1", "-e", name] as const;
  await must(direct("init", 0));
  await Promise.all([2, 3].map((id) => must(direct("acquire_id", id))));
  const engine = new Sanlock();
  const leases = () => engine.hostLeases(path, 1, 4);
  const [two, three] = await leases();
  assert.ok(two && three);
  assert.deepEqual([two.id, two.generation, two.ioTimeoutS, two.proof, three.id], [2, 1, 1, undefined, 3]);

  for (const earlier of [{ ...two, stamp: two.stamp - 1n }, { ...two, generation: 0 }]) {
    assert.equal(await engine.revoke(path, earlier, "fence"), false);
  }
  assert.equal(await engine.revoke(path, two, "fence"), true);
  assert.deepEqual(await leases(), [{ ...two, stamp: 0n, proof: "fence" }, three]);
  assert.match(await must(direct("read_leader", 2)), /^read_leader done 0\n[^]*^timestamp 0$/m);

  await must(direct("acquire_id", 2));
  assert.deepEqual((await leases()).map(({ generation, proof }) => [generation, proof])[0], [2, undefined]);

  const bytes = await Deno.readFile(path);
  bytes[2 * 512 + 110] = 1;
  await Deno.writeFile(path, bytes);
  await assert.rejects(engine.revoke(path, three, "fence"), /wrong checksum/);
});
