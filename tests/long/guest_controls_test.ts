// SPDX-License-Identifier: GPL-2.0-or-later
/** What somebody at a machine could do to it, on a real guest. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

/** Linux's code of the key F2, as the bytes of an input event have it: type 1, code 60, pressed. */
const F2_PRESSED = /0001 003c 0001/;
const CD = "/vms/ds/a.iso";

Deno.test("a guest is signalled, has its CD ejected, and is booted once from elsewhere", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await one.must(`truncate -s 1M ${CD}`);
  await using guest = await ServingGuest.start(
    one,
    `--net bridge=br0,mtu=1400,queues=2 --disk path=${CD},bus=virtio-scsi`,
  );

  await step("it has its MTU and its queues", async () => {
    assert.equal(await guest.run("cat /sys/class/net/eth1/mtu"), "1400");
    assert.deepEqual(await guest.pending(), []);
  });

  await step("it gets keys and an interrupt", async () => {
    await guest.run("for d in /dev/input/event*; do cat $d >> /run/keys & done > /dev/null 2>&1");
    await two.must("virtx vm send-key web1 ctrl-f2 && virtx vm reset web1 --nmi --yes");
    await guest.shows("od -An -v -tx2 -w24 /run/keys", F2_PRESSED);
    await guest.shows("grep NMI: /proc/interrupts", /NMI: +1 /);
  });

  await step("a CD that it has locked is only ejected by force", async () => {
    // Linux locks the drive while it is open.
    await guest.run("exec 9</dev/sr0; sleep 600 >/dev/null 2>&1 &");
    const { stderr } = await one.sh("virtx vm update web1 --cdrom none");
    assert.match(stderr, /the guest has locked the drive.*--force-eject/);
    assert.match(await one.must(`virsh domblklist ${guest.uuid}`), /a\.iso/);
    await one.must("virtx vm update web1 --cdrom none --force-eject");
    assert.doesNotMatch(await one.must(`virsh domblklist ${guest.uuid}`), /a\.iso/);
  });

  await step("its agent shuts it down although it ignores its button", async () => {
    await guest.run(
      "echo ignore > /run/button; echo poweroff -f > /sbin/shutdown; sed -i '1i#!/bin/sh' /sbin/shutdown; chmod +x /sbin/shutdown",
    );
    await two.must("virtx vm stop web1 --timeout 2m");
  });

  await step("it boots from its CD this once, and is off after a reset", async () => {
    assert.match((await two.sh("virtx vm start web1 --boot cdrom")).stderr, /it has no CD/);
    await one.must(`virtx vm update web1 --cdrom ${CD}`);
    const definition = `virsh dumpxml --inactive ${guest.uuid} | grep -E 'boot order|on_reboot|<disk'`;
    const before = await one.must(definition);
    await two.must("virtx vm start web1 --boot cdrom");
    assert.match(await one.must(`virsh dumpxml ${guest.uuid}`), /a\.iso(?:(?!<\/disk).)*<boot order='1'/s);
    // To QEMU, this is the same as a reboot by the guest. It may end before it answers.
    await one.sh(`virsh reset ${guest.uuid}`);
    await two.shows("virtx vm get web1 --state", /off/);
    assert.equal(await one.must(definition), before);
  });
});
