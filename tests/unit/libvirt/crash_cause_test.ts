// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { causeInKernelLog, causeInQemuLog } from "../../../lib/libvirt/crash_cause.ts";

const END = "2027-01-04 10:00:01.000+0000: shutting down, reason=crashed";
const START = "2027-01-04 10:00:02.000+0000: starting up libvirt version: 9.0.0";
const ASSERTION = "qemu-system-x86_64: ../block/io.c:2: bdrv_drain: Assertion `bs->in_flight' failed.";

Deno.test("causeInQemuLog takes QEMU's last line before its end, also if the VM has started again", () => {
  assert.equal(causeInQemuLog([ASSERTION, END, START, "-name guest=web"].join("\n")), ASSERTION);
  const signal = "qemu-system-x86_64: terminating on signal 15 from pid 7 (bash)";
  assert.equal(causeInQemuLog(`2027-01-04T10:00:00.1Z ${signal}\n${END}\n`), signal);
});

Deno.test("causeInQemuLog blames neither an earlier run nor a harmless line", () => {
  assert.equal(causeInQemuLog([ASSERTION, END, START, "char device redirected", END].join("\n")), undefined);
  assert.equal(causeInQemuLog(ASSERTION), undefined);
  assert.equal(causeInQemuLog(""), undefined);
});

Deno.test("causeInKernelLog finds a segfault and the OOM killer by the process ID", () => {
  const segfault = "qemu-system-x86[22585]: segfault at 40 ip 000055df28fd5455 error 4";
  const killed = "Out of memory: Killed process 310 (qemu-system-x86) total-vm:9000kB";
  const log = [segfault, killed].map((line) => `2027-01-04T10:00:00+0000 virt1 kernel: ${line}`).join("\n");
  assert.equal(causeInKernelLog(log, 22585), segfault);
  assert.equal(causeInKernelLog(log, 310), killed);
  assert.equal(causeInKernelLog(log, 31), undefined);
});
