// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Initiator } from "../../../lib/iscsi/initiator.ts";

const LOGIN = { target: "iqn.2026-01.test:disks", initiator: "iqn.2026-01.test:host" };

/** A portal that accepts connections, and never answers. */
function silentPortal(): { readonly portal: string } & Disposable {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return { portal: `127.0.0.1:${listener.addr.port}`, [Symbol.dispose]: () => listener.close() };
}

Deno.test("the process that waits for a silent target is ended at the deadline", async () => {
  using silent = silentPortal();
  await assert.rejects(new Initiator(["sleep", "1000"], 50).ask({ ...LOGIN, portal: silent.portal }), {
    code: "storage_unavailable",
    message: /accepts connections, but has not answered/,
  });
});

Deno.test("a crash of libiscsi is an error of that request", async () => {
  using silent = silentPortal();
  const crashing = new Initiator(["sh", "-c", "kill -KILL $$"], 600_000);
  await assert.rejects(crashing.ask({ ...LOGIN, portal: silent.portal }), /has failed \(SIGKILL\)/);
});

Deno.test("names that no target may have are left out", async () => {
  using silent = silentPortal();
  const answer = JSON.stringify({ targets: ["iqn.b", "iqn.a/../1", "<x>", "iqn.b"], luns: [] });
  const { targets } = await new Initiator(["echo", answer], 600_000).ask({ ...LOGIN, portal: silent.portal });
  assert.deepEqual(targets, ["iqn.b"]);
});
