// SPDX-License-Identifier: GPL-2.0-or-later
/** What QEMU's file locks are worth without a lease, once an NFSv4 server has expired them. */
import assert from "node:assert/strict";
import { delay } from "../../lib/std/delay.ts";
import { KernelGuest } from "../../scripts/kernel_guest/guest.ts";
import { until } from "../../scripts/lab/until.ts";
import { NfsServer } from "../long/support/nfs_server.ts";

const LEASE_S = 20, PATIENCE_MS = 600_000;
const QEMU = "qemu-io -f qcow2 -t none";

Deno.test("QEMU's locks on real NFSv4, when a host is cut off for longer than the server's lease", async (t) => {
  await using held = new AsyncDisposableStack();
  const server = held.use(await NfsServer.start(LEASE_S));
  const boot = async (name: string): Promise<KernelGuest> => {
    const guest = held.use(await KernelGuest.boot({ name, network: server.realm }));
    await guest.must(`mkdir -p /vms
      mount -i -t nfs4 -o vers=4.2,hard,addr=10.0.2.2,clientaddr=10.0.2.15 10.0.2.2:/vms /vms`);
    return guest;
  };
  const a = await boot("a"), b = await boot("b");

  /** Opens an image on a, as a guest does. Returns what writes to it, and tells the outcome. */
  const open = async (name: string): Promise<() => Promise<string>> => {
    await a.must(`qemu-img create -q -f qcow2 /vms/${name} 8M; mkfifo /run/${name}
      ${QEMU} /vms/${name} <>/run/${name} >/share/${name} 2>&1 &`);
    let count = 0;
    const write = async (): Promise<string> => {
      const at = count++;
      await a.must(`echo 'write -P 1 0 4k' >/run/${name}`);
      const outcome = async () =>
        (await Deno.readTextFile(`${a.share}/${name}`)).match(/wrote|write failed/g)?.[at];
      return await until(`a write to ${name}`, outcome, PATIENCE_MS, 1_000);
    };
    assert.equal(await write(), "wrote");
    return write;
  };
  const writeOnB = (name: string) => b.run(`${QEMU} -c 'write -P 2 0 4k' /vms/${name}`);
  const takeOver = async (name: string): Promise<void> => {
    await a.must("ip route add blackhole 10.0.2.2/32");
    await delay(2_000 * LEASE_S);
    await until(
      "the lock to expire",
      async () => (await writeOnB(name)).code === 0 || undefined,
      PATIENCE_MS,
      5_000,
    );
    await a.must("ip route del blackhole 10.0.2.2/32");
  };
  const [taken, untouched] = [await open("taken"), await open("untouched")];

  await t.step("a second writer is refused", async () => {
    assert.match((await writeOnB("taken")).stderr, /Failed to get "write" lock/);
  });
  await t.step("after a take-over, the old guest cannot write", async () => {
    await takeOver("taken");
    assert.deepEqual([await taken(), await taken()], ["write failed", "write failed"]);
    await b.must(`${QEMU} -c 'read -P 2 0 4k' /vms/taken`);
  });
  await t.step("neither can a guest that nobody took over", async () => {
    assert.equal(await untouched(), "write failed");
  });
  await t.step("with recover_lost_locks, the old guest overwrites the new one's data", async () => {
    await a.must("echo Y >/sys/module/nfs/parameters/recover_lost_locks");
    const write = await open("recovered");
    await takeOver("recovered");
    assert.equal(await write(), "wrote");
  });
});
