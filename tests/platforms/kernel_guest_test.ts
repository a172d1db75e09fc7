// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { KernelGuest } from "../../scripts/kernel_guest/guest.ts";

Deno.test("a kernel guest loads Debian's modules, runs this machine's Deno, and changes nothing here", async () => {
  await using guest = await KernelGuest.boot({ name: "one" });
  assert.equal(await guest.must("modprobe dm_mod; ls /dev/mapper"), "control\n");
  assert.equal(await guest.must(`'${Deno.execPath()}' eval 'console.log(Deno.hostname())'`), "one\n");
  assert.deepEqual(await guest.run("cat; exit 3", { stdin: "said" }), {
    code: 3,
    stdout: "said",
    stderr: "",
  });
  const file = `/etc/${crypto.randomUUID()}`;
  await guest.must(`touch ${file}`);
  await assert.rejects(Deno.stat(file), Deno.errors.NotFound);
});
