// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { DomainState } from "../../../lib/libvirt/bindings/constants.ts";
import { findQemu } from "../../../lib/libvirt/calls/qemu_process.ts";
import { ForcedEnds } from "../../../lib/libvirt/forced_ends.ts";
import { until } from "../../../scripts/lab/until.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("a guest whose QEMU is gone stays off while libvirt lags, but never hides a new QEMU", async () => {
  await using dir = await TempDir.create();
  const { running, paused, shutdown, shutoff } = DomainState;
  const uuid = crypto.randomUUID(), pidFile = dir.at("pid");
  const ends = new ForcedEnds({ patienceMs: 1_000, nameOf: String, log: silentLogger });
  const shown = (state: typeof DomainState[keyof typeof DomainState]) =>
    ends.correct(uuid, { state, reason: 0 }).state;
  for (const catchUp of [() => shown(shutoff), () => ends.forget(uuid)]) {
    ends.noteGone(uuid, pidFile);
    assert.deepEqual([running, paused, shutdown].map(shown), [shutoff, shutoff, shutoff]);
    catchUp();
    assert.equal(shown(paused), paused);
  }

  // Started by virsh, and the event was lost.
  ends.noteGone(uuid, pidFile);
  const args = ["-uuid", uuid, "-pidfile", pidFile, "-machine", "none", "-display", "none", "-nodefaults"];
  await using _qemu = new Deno.Command("qemu-system-x86_64", { args, stderr: "null" }).spawn();
  await until("its QEMU", () => findQemu(pidFile, uuid), 60_000);
  assert.equal(shown(running), running);
});
