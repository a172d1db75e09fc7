// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostState } from "../../lib/model/enums.ts";
import { errorMessage } from "../../lib/model/error.ts";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { ageRecords } from "./support/age_records.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const PATIENCE_MS = 180_000;
const CHAP = { user: "vms", password: "correct-horse-12" };
/** The name that open-iscsi has given to the second host. The first one has none. */
const KERNEL_NAME = "iqn.1993-08.org.debian:01:virt2";
const SMALL = "--cpu-model maximum --memory 64MiB";

Deno.test("an iSCSI disk is one VM's, and each host logs in under its own name", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  const [one, two] = [lab.host(1), lab.host(2)];
  const names = [`iqn.2008-11.org.linux-kvm:host-${one.record.uuid}`, KERNEL_NAME] as const;
  await Deno.mkdir(`${two.disk}/etc/iscsi`);
  await Deno.writeTextFile(`${two.disk}/etc/iscsi/initiatorname.iscsi`, `InitiatorName=${KERNEL_NAME}\n`);
  const luns = [{ number: 1, mib: 8 }, { number: 2, mib: 16 }];
  const target = await IscsiTarget.start(one, { luns, chap: CHAP, initiators: names });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const [url, wwn] = [target.url(1), target.worldWideName(1)];
  const step = dependentSteps(t);
  let vm = "";

  const refused = async (line: string, message: RegExp) => {
    const { code, stdout, stderr } = await cli.sh(line);
    assert.notEqual(code, 0, `${line}: ${stdout}`);
    assert.match(stderr.replace(/\s+/g, " "), message);
    assert.ok(!stderr.includes(CHAP.password));
  };
  /** Repeats a command until the hosts have heard of what it needs. */
  const eventually = async (line: string, output = /(?:)/) => {
    let last = "";
    await until(line, async () => {
      const { code, stdout, stderr } = await cli.sh(line);
      last = stdout + stderr;
      return code === 0 && output.test(stdout) || undefined;
    }, PATIENCE_MS).catch((error) => Promise.reject(new Error(`${errorMessage(error)}\n${last}`)));
  };
  const setSecret = (password: string) =>
    cli.must(`printf %s ${password} | virtx secret set san --portal ${target.portal} --user ${CHAP.user}`);
  const loggedIn = (name: string) =>
    until(`${name} alone to be logged in`, async () => {
      return (await target.initiators()).join() === name || undefined;
    }, PATIENCE_MS);
  const defined = async (n: number) =>
    /<iqn name='([^']*)'/.exec(await lab.host(n).exec(["virsh", "dumpxml", "--inactive", vm]))?.[1];
  const migrate = async (to: number) => {
    await cli.must(`virtx storage assign ${wwn} virt${to}`);
    await cli.must(`virtx vm migrate db --host virt${to}`);
    await cluster.agreed();
  };

  await step("a VM gets it only with the portal, the secret and the LUN allowed", async () => {
    const create = `virtx vm create --name db ${SMALL} --host virt1 -q --disk`;
    await refused(`${create} ${url.replace("//", `//vms%${CHAP.password}@`)}`, /must not contain a user/);
    await refused(`${create} ${url}`, /virtx storage allow iscsi:\/\/[\d.]+/);
    await cli.must(`virtx storage allow iscsi://${target.portal}`);
    await refused(`${create} ${url}`, /asks for a CHAP secret/);
    await setSecret("a-wrong-password");
    await refused(`${create} ${url}`, /refuses the CHAP secret "san"/);
    await setSecret(CHAP.password);
    await refused(`${create} ${target.url(7)}`, /the target has no LUN 7/);
    await refused(`${create} ${url.replace(":disks", ":other")}`, /has no such target/);
    await refused(`${create} ${url}`, new RegExp(`virtx storage allow ${wwn}`));
    await cli.must(`virtx storage allow ${wwn}`);
    vm = (await cli.must(`${create} ${url.replace(target.portal, "$&:3260")}`)).trim();
    await cli.must("virtx vm start db");
    await loggedIn(names[0]);
    assert.ok((await cli.must("virtx vm get db")).includes(url));
  });

  await step("a discovery and the list of storage tell who has it", async () => {
    await eventually(
      `virtx storage iscsi discover ${target.portal} --host virt2`,
      new RegExp(`/1 +8 ?MiB +${wwn} +yes +db\\n.*/2 +16 ?MiB +${target.worldWideName(2)} +no +-\\n`),
    );
    await eventually("virtx storage list", /:disks\/1 +ok +iscsi +8 ?MiB +- +1 +virt1, virt2 /);
    await eventually(`virtx storage get ${wwn}`, /:disks\/1/);
  });

  await step("another VM does not get it by another name of the portal", async () => {
    await cli.must("virtx storage allow iscsi://virt1");
    await ageRecords(one);
    const other = url.replace(target.portal, "virt1");
    await cli.must(`printf %s ${CHAP.password} | virtx secret set alias --portal virt1 --user ${CHAP.user}`);
    await refused(`virtx vm create --name thief ${SMALL} --host virt1 --disk ${other}`, /belongs to VM "db"/);
    await cli.must("virtx storage forbid iscsi://virt1");
  });

  await step("a copy of the VM that virsh has defined on another host does not start", async () => {
    const twin = crypto.randomUUID();
    const xml = (await one.exec(["virsh", "dumpxml", "--inactive", vm])).replaceAll(vm, twin);
    await two.exec(["virsh", "define", "/dev/stdin"], { stdin: xml.replace("<title>db<", "<title>twin<") });
    await eventually(`virtx vm get ${twin}`);
    await cluster.agreed();
    await refused(`virtx vm start ${twin}`, /belongs to VM "db" \(\S+\) of host virt1/);
    assert.equal((await two.status()).guests, 0);
    await cli.must(`virtx vm delete ${twin} --yes`);
  });

  await step("the guest sees that its LUN has grown", async () => {
    await cli.must("virtx vm pause db"); // tgtd takes a LUN away for a moment to resize it
    await target.change(1, { mib: 12 });
    await cli.must("virtx vm resume db");
    assert.match(await cli.must("virtx vm rescan db"), /8 ?MiB +12 ?MiB/);
    assert.match(await one.exec(["virsh", "domblkinfo", vm, "vda"]), /Capacity: +12582912\n/);
  });

  await step("it migrates live, and writes to its LUN as the other initiator", async () => {
    await migrate(2);
    await loggedIn(names[1]);
    assert.equal(await defined(2), names[1]);
    const write = 'qemu-io -d /machine/peripheral/ua-U_U_virtio__0/virtio-backend "write -P 90 4096 512"';
    await two.exec(["virsh", "qemu-monitor-command", vm, "--hmp", write]);
    assert.equal((await Deno.readFile(target.file(1)))[4_096], 90);
    await cli.must("virtx vm kill db --yes");
    await cluster.agreed();
  });

  await step(
    "it does not start on another LUN, on one that has shrunk, or with a silent portal",
    async () => {
      await target.change(1, { serial: "bad" });
      await refused("virtx vm start db", /is 60+bad \(12 MiB\) here, and was 60+1 \(12 MiB\)/);
      await target.change(1, { serial: "1", mib: 8 });
      await refused("virtx vm start db", /is 60+1 \(8 MiB\) here, and was 60+1 \(12 MiB\)/);
      await target.change(1, { mib: 12 });
      await using _hole = await target.blackhole();
      await refused("virtx vm start db", /portal [\d.]+:3260 does not answer within 3 s/);
      await eventually("virtx storage list", /:disks\/1 +does not answer on virt/);
      await cli.must("virtx vm update db --memory 96MiB"); // libvirt was not asked, so it does not hang
    },
  );

  await step("a cold migration and a take-over give it the name of its new host", async () => {
    await migrate(1);
    assert.equal(await defined(1), names[0]);
    await migrate(2);
    await two.crash();
    await until("virt1 to miss virt2", async () => {
      return await cluster.cstate(1, 2) !== HostState.active || undefined;
    }, PATIENCE_MS);
    await ageRecords(one);
    await one.exec(["rm", "-rf", "/vms/.virtxd/alive"]); // else virt2 would count as alive for 45 s
    await cli.must(`virtx storage assign ${wwn} virt1`);
    await target.change(1, { serial: "bad" });
    await refused("virtx vm register db --host virt1 --yes", /is 60+bad/);
    await target.change(1, { serial: "1" });
    await eventually("virtx vm register db --host virt1 --yes");
    assert.equal(await defined(1), names[0]);
  });
});
