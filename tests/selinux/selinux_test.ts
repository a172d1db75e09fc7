// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TestLab } from "../lab/support/test_lab.ts";
import { Desk } from "../long/support/desk.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { selfExtractingExecutable } from "../support/self_extracting.ts";

const DENIALS = "dmesg | grep 'avc: *denied' || true";
/** Denials about our program or our files. */
const OURS = /comm="deno"|"\/vms|virtx|tcontext=\S+:(root|default|initrc\w*|s?virt_image|virt_content)_t:/;
/** libvirt's own pipe to its I/O helper gets the label of the guest's images. */
const LIBVIRTS_PIPE = /dev="pipefs"/;

/** Debian's policy denies libvirt its mount namespaces, so that no guest starts, with or without virtxd. */
const WITHOUT_NAMESPACES = "echo 'namespaces = []' >>/etc/libvirt/qemu.conf; systemctl restart libvirtd";

const GUEST_JOBS = [
  "snapshot create web one",
  "vm backup web",
  "vm clone web clone --start",
  "snapshot revert web one --yes",
  "backup restore web --name restored --start",
];

Deno.test("virtxd works on an emulated Debian 13 that enforces SELinux", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, real: true, platform: "selinux", certified: false });
  const desk = new Desk(lab.host());
  const dependent = dependentSteps(t);
  const explain = async (cause: unknown): Promise<never> =>
    assert.fail(`${cause}\nDenials:\n${await desk.must(DENIALS)}`);
  const step = (name: string, task: () => Promise<void>): Promise<void> =>
    dependent(name, () => task().catch(explain));
  await desk.host.install(await selfExtractingExecutable(), "/usr/local/bin/virtxd");
  // The kernel would leave denials out of its log.
  await desk.must(`sysctl kernel.printk_ratelimit=0; setenforce 1; dmesg --clear`);

  await step("the launcher names the boolean that the runtime needs", async () => {
    const { code, stderr } = await desk.host.run(["virtxd", "--version"]);
    assert.match(stderr, /execmem.*\n.*setsebool -P allow_execmem on\n$/);
    assert.equal(code, 77);
    await desk.must("setsebool allow_execmem on"); // -P would compile the policy, which takes minutes
  });

  await step("install says how to label the storage, and the label ends that advice", async () => {
    const output = await desk.must("virtxd install 2>&1");
    const [, type, paths, relabel] = /semanage fcontext -a -t (\S+) '(\S+)' && (.*)/.exec(output) ??
      assert.fail(output);
    // This is what semanage writes, after minutes of checking the policy.
    await desk.must(`echo '${paths} system_u:object_r:${type}:s0' \\
      >/etc/selinux/default/contexts/files/file_contexts.local; ${relabel}`);
    assert.doesNotMatch(await desk.must("virtxd doctor 2>&1 || true"), /semanage/);
  });

  await step("a confined guest is started, snapshotted, backed up, cloned and restored", async () => {
    await desk.must(WITHOUT_NAMESPACES);
    await desk.must("virtx vm create --name web --memory 64MiB --disk size=8MiB --start");
    for (const job of GUEST_JOBS) await desk.must(`virtx ${job}`);
    const labels = await desk.must("ps --no-headers -o label -C qemu-system-x86");
    assert.equal(new Set(labels.match(/:svirt_t:\S+/g)).size, 3, labels);
    assert.equal(await desk.must("getenforce"), "Enforcing");
  });

  // The policy does not let libvirt save a guest's memory, not even for virsh save.
  await step("a memory snapshot is taken and reverted in permissive mode", async () => {
    await desk.must(`setenforce 0
      virtx snapshot create web two --memory
      virtx snapshot revert web two --yes`);
  });

  await step("no denial is about our program or files", async () => {
    const denials = (await desk.must(DENIALS)).split("\n");
    assert.ok(denials.some((line) => line.includes("svirt_t")), "QEMU's harmless denials are not in the log");
    assert.deepEqual(denials.filter((line) => OURS.test(line) && !LIBVIRTS_PIPE.test(line)), []);
  });
});
