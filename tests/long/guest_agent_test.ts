// SPDX-License-Identifier: GPL-2.0-or-later
/** Debian's qemu-guest-agent in a real guest. */
import assert from "node:assert/strict";
import { CliHost, DESK } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

const PASSWORD = "canary-0f-the-guest";

Deno.test("the agent of a guest tells and does what it is asked, and cannot hold its host up", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await using guest = await ServingGuest.start(one);
  const { uuid } = guest;
  const address = one.host.address.replace(/\d+$/, "99");

  await step("any host tells its address, name and system", async () => {
    await guest.run(`ip address replace ${address}/24 dev eth0`);
    await two.shows(
      "virtx vm guest get web1",
      new RegExp(`answers.*Guest of the lab.*eth0 +52:54:\\S+ +${address}\\n`, "s"),
    );
    await two.shows("virtx vm get web1", new RegExp(`^Addresses +${address}$`, "m"));
  });

  await step("any host finds it by its address", async () => {
    const network = address.replace(/\d+$/, "");
    await two.shows(`virtx vm list --ip ${network}`, new RegExp(`^web1 .* ${address}`, "m"));
    assert.equal(await two.must(`virtx vm list --ip ${network}9 -o name`), "");
  });

  await step("a key lets its owner log in, until it is removed", async () => {
    await two.must(`ssh-keygen -q -t ed25519 -N '' -f key && virtx vm guest ssh-key web1 key.pub`);
    // ssh asks nobody here, and keeps the host key on the desk.
    const options = `-oStrictHostKeyChecking=accept-new -oBatchMode=yes -oUserKnownHostsFile=${DESK}/known`;
    await two.must(
      `mkdir bin && printf '#!/bin/sh\\nexec /usr/bin/ssh ${options} "$@"\\n' > bin/ssh && chmod +x bin/ssh`,
    );
    const ssh = (command: string) =>
      two.sh(`PATH=${DESK}/bin:$PATH virtx vm ssh web1 -u root -i key -- '${command}'`);
    const { code, stdout, stderr } = await ssh("hostname; exit 7");
    assert.deepEqual([code, stdout], [7, "guest\n"], stderr);
    assert.match(await two.must("cat known"), /ssh-ed25519/);
    await two.must(`ssh-keygen -F virtx-${uuid} -f known`);
    await two.must("virtx vm guest ssh-key web1 key.pub --remove");
    assert.match((await ssh("hostname")).stderr, /Permission denied/);
    // The line that cloud-init writes for root.
    await two.must(`echo "no-pty,command=\\"exit 142\\" $(cat key.pub)" | virtx vm guest ssh-key web1 -`);
    assert.match((await two.sh("virtx vm guest ssh-key web1 key.pub")).stderr, /forced command/);
    await two.must("virtx vm guest ssh-key web1 key.pub --remove && virtx vm guest ssh-key web1 key.pub");
    assert.equal((await ssh("true")).code, 0);
  });

  await step("the default account is that of cloud-init", async () => {
    await two.must("virtx vm update web1 --user me");
    assert.match((await two.sh(`PATH=${DESK}/bin:$PATH virtx vm ssh web1 -i key -- true`)).stderr, /^me@/m);
    assert.match((await two.sh("virtx vm guest ssh-key web1 key.pub")).stderr, /'me'/);
    assert.match(await two.must("echo other | virtx vm guest password web1"), /\bme\b/);
    await two.must("virtx vm update web1 --user none");
  });

  await step("a password is set, and is nowhere on the hosts", async () => {
    await two.must(`echo ${PASSWORD} | virtx vm guest password web1`);
    // In capitals, because the host keeps what the guest prints.
    assert.equal(await guest.run("tr a-z A-Z < /run/chpasswd"), `root:${PASSWORD}`.toUpperCase());
    for (const n of cluster.numbers) {
      assert.ok(!cluster.daemon(n).process.output.includes(PASSWORD));
      const { stdout } = await cluster.host(n).run([
        "grep",
        "-rl",
        PASSWORD,
        "/var/lib/virtxd",
        "/var/log",
        "/vms/xml",
      ]);
      assert.equal(stdout, "");
    }
  });

  await step("its clock is set", async () => {
    await guest.run("date -s 2001-01-01");
    await two.must("virtx vm guest set-time web1");
    assert.ok(Math.abs(Number(await guest.run("date +%s")) - Date.now() / 1_000) < 120);
  });

  await step("it is asked to trim", async () => {
    assert.match(await two.must("virtx vm guest trim web1"), /are trimmed/);
  });

  await step("an agent that hangs is named, and the VM can be changed meanwhile", async () => {
    await guest.run("kill -STOP $(pidof qemu-ga)");
    const asked = Array.from(
      { length: 8 },
      () => cluster.daemon(1).json<{ noagent: string }>("GET", `/vms/${uuid}/guest`),
    );
    await two.must("virtx vm update web1 --description busy --apply now-or-refuse");
    for (const { noagent } of await Promise.all(asked)) assert.match(noagent, /no agent answers/);
    assert.match((await two.sh("virtx vm guest set-time web1")).stderr, /no agent answers/);
    assert.doesNotMatch(cluster.daemon(1).process.output, /does not answer about/);
    await guest.run("kill -CONT $(pidof qemu-ga)");
    await two.shows("virtx vm guest get web1", /Agent +answers/);
  });

  await step(
    "a VM without a channel, a balloon and a tablet is told so, and gets them by modernize alone",
    async () => {
      const remove =
        '/<channel/,/<.channel>/d; /<input type=.tablet/,/<.input>/d; /<memballoon/,/<.memballoon>/c<memballoon model="none"/>';
      await one.must(
        `virtx vm kill web1 --yes && virsh dumpxml ${uuid} | sed '${remove}' | virsh define /dev/stdin`,
      );
      await one.must(
        "virtx vm update web1 --os windows && virtx vm update web1 --os linux && virtx vm start web1",
      );
      assert.match(await two.must("virtx vm guest get web1"), /no channel for an agent; virtx vm modernize/);
      assert.match(await two.must("virtx vm update web1 --memory 256MiB"), /no balloon; virtx vm modernize/);
      assert.match(
        await two.must("virtx vm modernize web1"),
        /a balloon.*a channel.*a tablet.*at its next start/,
      );
      assert.equal((await guest.pending()).length, 4);
      await two.must("virtx vm kill web1 --yes && virtx vm start web1");
      await one.must(`virsh dumpxml ${uuid} | grep -F org.qemu.guest_agent.0`);
      assert.deepEqual(await guest.pending(), []);
    },
  );
});
