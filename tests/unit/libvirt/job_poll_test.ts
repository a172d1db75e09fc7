// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { patientPoll } from "../../../lib/libvirt/calls/job_poll.ts";
import { type ErrorKind, VirtxError } from "../../../lib/model/error.ts";

const failing = (kind: ErrorKind) => () => Promise.reject(new VirtxError(kind, kind));

Deno.test("a block job's poll waits for a busy libvirt, but not forever or for a lost one", async () => {
  assert.equal(await patientPoll({ connected: true }, () => Promise.resolve(1))(), 1);
  for (const kind of ["unavailable", "timeout"] as const) {
    assert.equal(await patientPoll({ connected: true }, failing(kind))(), undefined);
    await assert.rejects(patientPoll({ connected: true }, failing(kind), 0), { kind });
    await assert.rejects(patientPoll({ connected: false }, failing(kind)), { kind });
  }
  await assert.rejects(patientPoll({ connected: true }, failing("refused")), { kind: "refused" });
});
