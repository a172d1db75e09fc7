// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { WriterDisk } from "../lab/support/writer_guest.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

const CHAP = { user: "vms", password: "correct-horse-12" };
const SMALL = "--cpu-model maximum --memory 64MiB --host virt1";

/** Something that is wrong with a LUN, what is said of it, and how it is mended. */
interface Fault {
  readonly name: string;
  readonly cause: () => Promise<unknown>;
  readonly said: RegExp;
  readonly mend: () => Promise<unknown>;
}

Deno.test("what is wrong with an iSCSI disk is told before libvirt is asked, also by a dry run", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  const [one, two] = [lab.host(1), lab.host(2)];
  const luns = [1, 2].map((number) => ({ number, mib: 8 }));
  const target = await IscsiTarget.start(one, { luns, chap: CHAP });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const step = dependentSteps(t);
  const refused = async (line: string, said: RegExp) => {
    const { code, stdout, stderr } = await cli.sh(line);
    assert.notEqual(code, 0, `${line}: ${stdout}`);
    assert.match((stdout + stderr).replace(/\s+/g, " "), said, `${line}: ${stdout}${stderr}`);
  };
  const setSecret = (password: string) =>
    cli.must(`printf %s ${password} | virtx secret set san --portal ${target.portal} --user ${CHAP.user}`);
  const admin = (line: string) => one.exec(["tgtadm", "--lld=iscsi", "--tid=1", ...line.split(" ")]);
  const guests = async () => [(await one.status()).guests, (await two.status()).guests];
  const MIGRATE = "virtx vm migrate db --host virt2";
  await setSecret(CHAP.password);
  await cli.must(`virtx storage allow 'iscsi://${target.portal}/*/*'`);
  const vm = (await cli.must(`virtx vm create --name db ${SMALL} --host virt1 -q --disk ${target.url(1)}`))
    .trim();

  await step(
    "a dry run knows that no host is named for the LUN, also after a restart of virtxd",
    async () => {
      await cluster.startDaemon(1);
      await cluster.complete();
      await refused(`${MIGRATE} --dry-run`, /belongs to host virt1 alone/);
    },
  );

  let hole: AsyncDisposable | undefined;
  const ofTarget: readonly Fault[] = [
    {
      name: "a wrong CHAP secret",
      cause: () => setSecret("a-wrong-password"),
      said: /refuses the CHAP secret "san"/,
      mend: () => setSecret(CHAP.password),
    },
    {
      name: "a target that is down",
      cause: () => target.kill(),
      said: /refuses connections/,
      mend: () => target.restart(),
    },
    {
      name: "a portal that drops packets",
      cause: async () => hole = await target.blackhole(),
      said: /does not answer within 3 s/,
      mend: async () => await hole?.[Symbol.asyncDispose](),
    },
    {
      name: "a target that hangs",
      cause: () => one.exec(["sh", "-c", "kill -STOP $(cat /run/tgtd.pid)"]),
      said: /accepts connections, but has not answered/,
      mend: () => target.restart(),
    },
  ];
  const ofLun: readonly Fault[] = [
    {
      name: "a LUN that is gone",
      cause: () => admin("--mode=logicalunit --op=delete --lun=1"),
      said: /the target has no LUN 1/,
      mend: () => target.restart(),
    },
    {
      name: "another LUN under the same name",
      cause: () => target.change(1, { serial: "bad" }),
      said: /is 60+bad \(8 MiB\) here, and was 60+1 \(8 MiB\) when the VM got it/,
      mend: () => target.change(1, { serial: "1" }),
    },
    {
      name: "a LUN that has shrunk",
      cause: () => target.change(1, { mib: 4 }),
      said: /is 60+1 \(4 MiB\) here, and was 60+1 \(8 MiB\)/,
      mend: () => target.change(1, { mib: 8 }),
    },
  ];
  for (const fault of [...ofTarget, ...ofLun]) {
    await step(fault.name, async () => {
      await fault.cause();
      for (const line of ["virtx vm start db", `${MIGRATE} --dry-run`, MIGRATE]) {
        await refused(line, fault.said);
      }
      if (ofTarget.includes(fault)) {
        await refused(
          `virtx vm create --name new ${SMALL} --host virt1 --disk ${target.url(2)} --dry-run`,
          fault.said,
        );
      }
      assert.deepEqual(await guests(), [0, 0]);
      await fault.mend();
    });
  }

  await step("a VM does not get its LUN again by another name of the portal", async () => {
    await cli.must("virtx storage allow 'iscsi://virt1/*/*'");
    await cli.must(`printf %s ${CHAP.password} | virtx secret set alias --portal virt1 --user ${CHAP.user}`);
    const disks = `--disk ${target.url(2)} --disk ${target.url(2).replace(target.portal, "virt1")}`;
    await refused(`virtx vm create --name twice ${SMALL} --host virt1 ${disks}`, /same LUN as/);
  });

  const written = await WriterDisk.install(target.file(1));
  await step("it starts on a LUN that has grown", async () => {
    await target.change(1, { mib: 12 });
    await cli.must("virtx vm start db");
    await written.writtenSince({ writer: 0, sequence: 0, starts: 0 });
  });

  await step("its guest stays if only the other host cannot reach the portal", async () => {
    await cli.must(`virtx storage assign ${target.worldWideName(1)} virt2`);
    const rule = `OUTPUT -p tcp --dport 3260 -j DROP`.split(" ");
    await two.exec(["iptables", "--wait", "--insert", ...rule]);
    for (const line of [`${MIGRATE} --dry-run`, MIGRATE]) {
      await refused(line, /virt2.*does not answer within 3 s/);
    }
    assert.deepEqual(await guests(), [1, 0]);
    await two.exec(["iptables", "--wait", "--delete", ...rule]);
    await cli.must(`${MIGRATE} --dry-run`);
  });

  await step("a write that the target refuses pauses the guest, which goes on when it can", async () => {
    await admin("--mode=logicalunit --op=update --lun=1 --params=readonly=1");
    await cluster.daemon(1).until(vm, Runstate.paused);
    await cli.shows("virtx vm get db", /I\/O error/);
    const { sequence } = await written.marker();
    await admin("--mode=logicalunit --op=update --lun=1 --params=readonly=0");
    const goesOn = async () => (await written.marker()).sequence > sequence + 3 || undefined;
    await until("the guest to write again", goesOn, 180_000);
    assert.equal((await written.marker()).starts, 1);
  });
});
