// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The first host has no virtxd. It does by sanlock's own client what the prototype does (on-disk-format.md),
 * since the prototype's daemon needs a sanlock that Debian does not have yet.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { DiskManagement } from "../../lib/model/enums.ts";
import { LabDaemon } from "../lab/support/lab_daemon.ts";
import { untilHeld } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { disk, LEASED, SMALL_VMDEF } from "../support/vmdef_examples.ts";

/** $1 is the host's UUID. It takes the id that virtxd would choose first. */
const JOIN = `umask 006
mkdir -m 2771 /vms/lock && chgrp sanlock /vms/lock && : >/vms/lock/__VIRTX__DISKS__
sanlock client init -s __VIRTX__DISKS__:0:/vms/lock/__VIRTX__DISKS__:0
sanlock client add_lockspace -s __VIRTX__DISKS__:1:/vms/lock/__VIRTX__DISKS__:0
mkdir -p /vms/xml/$1 && printf 1 >/vms/xml/$1/lockid`;

/** $1 is the key, $2 the VM. */
const MAKE_LEASE = `umask 006
mkdir -m 2771 /vms/lock/$1 && : >/vms/lock/$1/$1
sanlock client init -r __VIRTX__DISKS__:$1:/vms/lock/$1/$1:0
printf %s $2 | dd of=/vms/lock/$1/$1 bs=512 seek=2002 conv=notrunc,sync,fsync status=none`;

const keyOf = (name: string) => createHash("md5").update(name).digest("hex");
const resource = (key: string) => `__VIRTX__DISKS__:${key}:/vms/lock/${key}/${key}:0`;

Deno.test("virtxd and hosts of the prototype respect each other's leases", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  const [prototype, ours] = [lab.host(1), lab.host(2)];
  const sh = (script: string, ...args: readonly string[]) =>
    prototype.exec(["sh", "-ec", script, "sh", ...args], { timeoutMs: 240_000 });
  await sh(JOIN, prototype.record.uuid);
  await using daemon = await LabDaemon.start(ours);
  const create = async (name: string) => {
    await sh('truncate --size=8M "/vms/ds/$1.raw"', name);
    const vmdef = {
      ...SMALL_VMDEF,
      ...LEASED,
      name,
      osdisk: disk(`/vms/ds/${name}.raw`, { man: DiskManagement.managed }),
    };
    return await daemon.json<string>("POST", "/vms", { vmdef, host: ours.record.uuid });
  };
  const boot = (vm: string) => daemon.json("POST", `/vms/${vm}/runstate/boot`);
  const takes = async (key: string) =>
    /^taken$/m.test(await sh('sanlock client command -r "$1" -c /bin/echo taken || true', resource(key)));

  await t.step(
    "virtxd joins its lockspace, and makes leases that it can read and must wait for",
    async () => {
      const [vm, key] = [await create("ours"), keyOf("ours.raw")];
      await boot(vm);
      await untilHeld(ours, [vm, key]);
      assert.equal(await takes(key), false);
      const value = await sh("dd if=/vms/lock/$1/$1 bs=512 skip=2002 count=1 status=none", key);
      assert.equal(value.split("\0")[0], vm);
      assert.equal(await sh("stat -c '%G %a' /vms/lock/$1/$1", key), "sanlock 660\n");
      await daemon.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
      await untilHeld(ours, []);
      assert.equal(await takes(key), true);
    },
  );

  await t.step("a disk whose lease it holds is neither started nor deleted", async () => {
    const [vm, key] = [await create("theirs"), keyOf("theirs.raw")];
    await sh(MAKE_LEASE, key, vm);
    const hold = ["client", "command", "-r", resource(key), "-c", "/bin/sleep", "600"];
    await prototype.startDaemon("holder", ["/usr/sbin/sanlock", ...hold]);
    await untilHeld(prototype, [key]);
    const refusal = {
      code: "lease_held",
      message: new RegExp(`host ${prototype.record.uuid} holds lease ${key}`),
    };
    await assert.rejects(boot(vm), refusal);
    await assert.rejects(daemon.json("DELETE", `/vms/${vm}`, { deletestorage: true }), refusal);
    await sh("test -e /vms/ds/theirs.raw");
    await prototype.stopDaemon("holder");
    await untilHeld(prototype, []);
    await boot(vm);
    await untilHeld(ours, [vm, key]);
  });
});
