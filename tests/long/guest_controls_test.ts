// SPDX-License-Identifier: GPL-2.0-or-later
/** What somebody at a machine could do to it, and what its firmware has: on real guests. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { installGuestImage } from "../lab/support/lab_daemon.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { GuestConsole } from "../../scripts/lab/guest_console.ts";
import { GUEST_MS } from "../lab/support/ask_guest.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

/** Linux's code of the key F2, as the bytes of an input event have it: type 1, code 60, pressed. */
const F2_PRESSED = /0001 003c 0001/;

Deno.test("a guest is found, signalled, booted once from elsewhere, and has a TPM", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await using guest = await ServingGuest.start(one, "--tpm --net bridge=br0,mtu=1400,queues=2");
  const state = "virtx vm get web1 --state";

  await step("it has its TPM, its MTU and its queues", async () => {
    assert.equal(
      await guest.run("cat /sys/class/tpm/tpm0/tpm_version_major /sys/class/net/eth1/mtu"),
      "2 1400",
    );
    assert.deepEqual(await guest.pending(), []);
  });

  await step("any host finds it by its address", async () => {
    await guest.run("ip address replace 192.0.2.77/24 dev eth0");
    await two.shows("virtx vm list --ip 192.0.2.", /^web1 .* 192\.0\.2\.77/m);
    assert.equal(await two.must("virtx vm list --ip 192.0.2.7 -o name"), "");
  });

  await step("it gets keys and an interrupt", async () => {
    await guest.run("for d in /dev/input/event*; do cat $d >> /run/keys & done > /dev/null 2>&1");
    await two.must("virtx vm send-key web1 ctrl-f2 && virtx vm reset web1 --nmi --yes");
    await guest.shows("od -An -v -tx2 -w24 /run/keys", F2_PRESSED);
    await guest.shows("grep NMI: /proc/interrupts", /NMI: +1 /);
  });

  await step("a reset boots it again", async () => {
    await two.must("virtx vm reset web1 --yes");
    await guest.follow(one.host);
    assert.match(await guest.run("ls /run/keys"), /No such file/);
  });

  await step("its agent shuts it down although it ignores its button", async () => {
    await guest.run(
      "echo ignore > /run/button; echo poweroff -f > /sbin/shutdown; sed -i '1i#!/bin/sh' /sbin/shutdown; chmod +x /sbin/shutdown",
    );
    await two.must("virtx vm stop web1 --timeout 2m");
  });

  await step("it boots from its CD this once, and is off when it reboots", async () => {
    assert.match((await two.sh("virtx vm start web1 --boot cdrom")).stderr, /it has no CD/);
    await one.must("truncate -s 1M /vms/ds/a.iso && virtx vm update web1 --cdrom /vms/ds/a.iso");
    const definition = `virsh dumpxml --inactive ${guest.uuid} | grep -E 'boot order|on_reboot|<disk'`;
    const before = await one.must(definition);
    await two.must("virtx vm start web1 --boot cdrom");
    assert.match(await one.must(`virsh dumpxml ${guest.uuid}`), /a\.iso(?:(?!<\/disk).)*<boot order='1'/s);
    await guest.follow(one.host); // the CD has nothing to boot
    await guest.run("(sleep 2; reboot -f) > /dev/null 2>&1 &");
    await two.shows(state, /off/);
    assert.equal(await one.must(definition), before);
  });

  await step("a guest that does not listen is stopped by force when its time is over", async () => {
    await two.must("virtx vm start web1");
    await guest.follow(one.host);
    await guest.run("echo ignore > /run/button");
    assert.match(await two.must("virtx vm stop web1 --force-after 3s"), /stopped by force/);
  });

  await step("Secure Boot refuses a system without a signature, also after a migration", async () => {
    await installGuestImage(one.host, "/vms/ds/safe.qcow2");
    const flags = "--cpu-model maximum --memory 256MiB --disk path=/vms/ds/safe.qcow2 --secure-boot --tpm";
    const uuid = (await one.must(`virtx vm create -q --name safe --host virt1 ${flags} --start`)).trim();
    await two.must("virtx vm migrate safe --host virt2");
    await using terminal = await GuestConsole.open(two.host, uuid);
    await two.must("virtx vm reset safe --yes");
    await terminal.expect(/Access Denied|Security Violation/, GUEST_MS);
    await two.must("virtx vm kill safe --yes && virtx vm clone safe safe2");
    for (const name of ["safe", "safe2"]) {
      assert.match(await one.must(`virtx vm get ${name}`), /^Firmware +uefi, Secure Boot, TPM 2\.0$/m);
    }
    const variables = await one.must("sha256sum $(find /vms -name '*.fd' -o -name '*.nvram') | cut -c -64");
    assert.match(variables, /^(\w+)\n\1\n$/);
  });
});
