// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { GuestProfile } from "../../../lib/libvirt/apparmor.ts";
import { TempDir } from "../../support/temp_dir.ts";

const OVERLAY = "/vms/ds/a/disk.layer-0123abcd.qcow2", BASE = "/vms/ds/a/disk.qcow2";

Deno.test("a commit lifts only the denials of its own files, also if /vms is a symlink", async () => {
  await using dir = await TempDir.create();
  for (const root of ["", "/mnt"]) {
    const denial = `  deny "${root}${BASE}" w,\n`;
    const own = `  "${root}${OVERLAY}" rwk,\n  "${root}${BASE}" rk,\n`;
    const shared = `  deny "${root}/vms/ds/images/a/disk.qcow2" w,\n  deny "${root}/vms/ds/a/cd.iso" w,\n`;
    await Deno.writeTextFile(dir.at("libvirt-1.files"), own + denial + shared);
    const profile = new GuestProfile("1", dir.path);
    assert.ok(await profile.exists());
    const lifted = await profile.liftWriteDenials(OVERLAY, [BASE]);
    assert.equal(await Deno.readTextFile(dir.at("libvirt-1.files")), own + shared);
    await profile.restore(lifted);
    assert.equal(await Deno.readTextFile(dir.at("libvirt-1.files")), denial + own + shared);
  }
});

Deno.test("a guest without an AppArmor profile gets none", async () => {
  await using dir = await TempDir.create();
  const profile = new GuestProfile("1", dir.path);
  await profile.restore(await profile.liftWriteDenials(OVERLAY, [BASE]));
  assert.ok(!await profile.exists());
  assert.deepEqual(await Array.fromAsync(Deno.readDir(dir.path)), []);
});
