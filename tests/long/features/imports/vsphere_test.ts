// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { ImportPlan } from "../../../../lib/model/api.gen.ts";
import { HostState } from "../../../../lib/model/enums.ts";
import { kill } from "../../../../scripts/lab/faults/processes.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { HALTABLE, haltAt } from "../../../lab/support/victim.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { proxmoxConf } from "../../../support/imports/originals.ts";
import { hasGo } from "../../../support/imports/vcsim.ts";
import { sampleOf } from "../../../support/walk_length.ts";
import { MOUNTED, original, VsphereSite } from "./vsphere_site.ts";

const RUN = "virtx import run plan.json --yes";
const HERE = { host: "virt1" };

Deno.test("plans move VMs from govmomi's simulator", { ignore: !await hasGo() }, async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab, HALTABLE);
  await using site = await VsphereSite.start(cluster, 12);
  const { desk, simulator } = site;
  const refuses = async (line: string, why: RegExp, at: CliHost = desk): Promise<void> => {
    const { code, stdout, stderr } = await at.sh(line);
    assert.match(stdout + stderr, why);
    assert.notEqual(code, 0);
  };
  const halts = (): number => cluster.daemon(1).process.output.split("halted at a fault point").length;
  /** Runs a plan up to a fault point. Returns its operation. */
  const runTo = async (point: string, plan: ImportPlan): Promise<string> => {
    const before = halts();
    await haltAt(desk.host, `import.${point}`);
    const [{ operation }] = JSON.parse(
      await desk.must(`echo '${JSON.stringify(plan)}' | virtx import run - --yes --no-wait -o json`),
    );
    await until(point, () => Promise.resolve(halts() > before || undefined), 60_000);
    await haltAt(desk.host, "");
    return operation;
  };
  const proceed = (): void => cluster.daemon(1).process.kill("SIGCONT");
  const crash = async (): Promise<void> => {
    await cluster.killDaemon(1);
    await cluster.startDaemon(1, HALTABLE);
  };
  const step = (name: string, work: () => Promise<void>): Promise<boolean> =>
    t.step(name, async () => {
      try {
        await work();
      } finally {
        await simulator.tell("heal");
      }
    });

  await step("the password goes only to the pinned server, and is stored encrypted", async () => {
    await refuses(`virtx import plan ${simulator.url}`, /no login/);
    await refuses(site.login.replace(/--fingerprint \S+/, ""), new RegExp(simulator.fingerprint));
    await refuses(site.login.replace(simulator.fingerprint, "0".repeat(64)), /not the pinned one/);
    assert.deepEqual(await simulator.requests(), []);
    await refuses(`echo wrong | ${site.login.replace("--file password", "")}`, /Cannot log in/);
    assert.deepEqual(await simulator.requests(), ["RetrieveServiceContent", "Login"]);
    checkScene("import login --dry-run", await desk.must(`${site.login} --dry-run -o json`));
    checkScene("import login", await desk.must(`${site.login} -o json`));
    assert.equal(
      (await desk.sh(
        "grep -rls s3cret /vms/.virtxd /var/lib/virtxd /var/log; virtx audit -o json | grep s3cret",
      )).stdout,
      "",
    );
    assert.doesNotMatch(cluster.daemon(1).process.output, /s3cret/);
  });

  await step("an obstacle of any VM keeps all running", async () => {
    await simulator.tell(`snapshot ${original(11)}`);
    await simulator.tell(`stop-tools ${original(10)}`);
    assert.match(
      await desk.must(`virtx import plan ${simulator.url}/ui/`),
      /VM10 .*Tools.*\n.*VM11 .*snapshots/,
    );
    await refuses(
      "virtx import run import-plan.yaml --yes",
      /does not map its network "DC0_DVPG0"[^]*power_off[^]*11 VMs/,
    );
    await assert.rejects(cluster.daemon(1).json("POST", "/imports", await site.plan([0, 11])), /snapshots/);
    await site.plan([0], {}, { networks: { DC0_DVPG0: "bridge=nowhere" } });
    await refuses(RUN, /nowhere/);
    await desk.must(
      `mkdir /vms/ds/old; cp -r ${
        site.folder(0)
      } /vms/ds/old; sed -i s/^CID=/CID=1/ /vms/ds/old/*/disk1.vmdk`,
    );
    await site.plan([0], {}, { datastores: { LocalDS_0: { mount: "/vms/ds/old" } } });
    await refuses(RUN, /differs from vSphere's file/);
    await simulator.tell("fault HasPrivilegeOnEntities deny");
    await refuses(RUN, /lacks the privilege VirtualMachine.Interact.PowerOn/);
    assert.deepEqual((await simulator.requests()).filter((name) => /Shutdown|_Task|disk/.test(name)), []);
  });

  const isWorking = await step(
    "from a mount it starts at once, also on another host and with lost answers",
    async () => {
      await site.plan([0], { host: "virt2" }, MOUNTED);
      await simulator.tell("fault ShutdownGuest lose-answer");
      await simulator.tell("fault ReconfigVM_Task lose-answer");
      assert.match(await desk.must(`${RUN} 2>&1`), /keep_nic_names: true[^]*copied in the background/);
      await site.assertImported(0, 2);
      assert.deepEqual((await simulator.requests()).filter((name) => /Shutdown|_Task|disk/.test(name)), [
        "ShutdownGuest",
        "ReconfigVM_Task",
      ]);
    },
  );
  assert.ok(isWorking);

  await step("the way back needs the new VM to be gone", async () => {
    await refuses("virtx import undo vm0 --yes", /delete VM "vm0" first/);
    await desk.must("virtx vm kill vm0 -y && virtx vm delete vm0 -s -y");
    await refuses("virtx import undo vm0 --yes", /restored from the trash/);
    await desk.must("virtx trash empty vm0 -y && virtx import undo vm0 --yes");
    await site.assertGivenBack(0);
  });

  for (
    const [fault, why] of [
      ["ShutdownGuest ignore", /not shut down within 3 s/],
      ["ReconfigVM_Task refuse", /cannot disconnect/],
    ] as const
  ) {
    await step(`${fault}: the original is given back, and the next VM is left alone`, async () => {
      await site.plan([1, 2], fault.endsWith("ignore") ? { shutdown_timeout: 3 } : {});
      await simulator.tell(`fault ${fault}`);
      await refuses(RUN, why);
      await site.assertGivenBack(1);
      assert.equal((await simulator.tell(`show ${original(2)}`)).power, "poweredOn");
    });
  }

  for (
    const [what, disturb, why] of [
      ["the original is started", () => simulator.tell(`on ${original(1)}`), /started the original/],
      [
        "its disk changes",
        () => desk.must(`sed -i s/^CID=.*/CID=12345678/ ${site.folder(1)}/disk1.vmdk`),
        /have changed/,
      ],
      ["our start fails", () => desk.must("truncate -s 0 /vms/ds/vm1/disk0.qcow2"), /Cannot (start|boot)/],
    ] as const
  ) {
    await step(`ours never runs if ${what}`, async () => {
      const operation = await runTo("created", await site.plan([1], HERE));
      await disturb();
      proceed();
      await refuses(`virtx operation wait ${operation}`, why);
      await site.assertGivenBack(1);
    });
  }

  await step("a cancelled import gives the original back, as soon as vSphere lets it", async () => {
    const operation = await runTo("disconnected", await site.plan([1]));
    await simulator.tell("fault PowerOnVM_Task refuse");
    const cancelled = desk.sh(`virtx operation cancel ${operation}`);
    await until(
      "the cancellation",
      () =>
        Promise.resolve(cluster.daemon(1).process.output.includes("cancelling an operation") || undefined),
      30_000,
    );
    proceed();
    await cancelled;
    await refuses(`virtx operation wait ${operation}`, /not back yet/);
    await desk.shows("virtx problem list", /import of VM "vm1" is unfinished/);
    await simulator.tell("heal");
    await site.assertGivenBack(1);
  });

  await step("a download outlasts lost connections and an expired session", async () => {
    await simulator.tell("fault disk cut");
    await runTo("downloading", await site.plan([1], HERE));
    await simulator.tell("expire");
    proceed();
    await site.assertImported(1);
  });

  await step(
    "after a kill, a download continues where it was, and the plan when it is run again",
    async () => {
      await runTo("downloading:4", await site.plan([1, 2, 3], HERE));
      assert.ok(parseInt(await desk.must("du -sm /vms/ds/.virtxd/uploads")) < 8, "zeros are holes");
      await simulator.requests();
      await crash();
      await desk.must(RUN);
      for (const n of [2, 3]) await site.assertImported(n);
      assert.deepEqual((await simulator.requests()).filter((name) => /^disk/.test(name)), [
        `disk bytes=${12 << 20}-`,
        "disk",
      ]);
    },
  );

  // Before the new VM exists, only the original can run.
  const early = sampleOf([[4, "recorded"], [5, "downloading:3"]] as const, 1);
  for (const [n, point] of [...early, [6, "created"], [7, "started"]] as const) {
    await step(`killed at ${point}, the next virtxd finishes the VM unasked`, async () => {
      await simulator.tell("fault disk no-ranges");
      await runTo(point, await site.plan([n], HERE, n > 5 ? MOUNTED : {}));
      await crash();
      await site.assertImported(n);
    });
  }

  await step("killed on the way back, it still powers the original on", async () => {
    await simulator.tell("fault disk refuse");
    await runTo("reconnected", await site.plan([8]));
    await crash();
    await site.assertGivenBack(8);
  });

  await step("a VM that was off stays off, and power_off ends one that does not react", async () => {
    await simulator.tell(`off ${original(9)}`);
    await simulator.tell("fault ShutdownGuest refuse");
    await site.plan([9, 10], { ...HERE, power_off: true }, MOUNTED);
    await desk.must(RUN);
    assert.match(await desk.must("virtx vm list --name vm9"), /poweroff/);
    await site.assertImported(10);
    assert.equal(await desk.must("ls /vms/ds/.virtxd/uploads"), "");
    checkScene(
      "import logout --dry-run",
      await desk.must(`virtx import logout ${simulator.url} --dry-run -o json`),
    );
    checkScene("import logout", await desk.must(`virtx import logout ${simulator.url} -o json`));
  });

  await step("another host continues only once the first is down", async () => {
    await desk.must(`mkdir /vms/ds/pve; cp data /vms/ds/pve/vm-100-disk-0.raw
      echo '${proxmoxConf("mail", ["nfs:100/vm-100-disk-0.raw"])}' >/vms/ds/pve/100.conf`);
    const vms = [{ id: "100.conf", name: "mail", host: "virt2", cpu_model: "maximum" }];
    const plan = { source: "/vms/ds/pve", networks: { vmbr0: "bridge=br0" }, vms };
    const other = await CliHost.set(cluster, 2);
    const run = `echo '${JSON.stringify(plan)}' | virtx import run - --yes`;
    await runTo("created", plan);
    await refuses(run, /host virt1 is importing it/, other);
    await cluster.killDaemon(1);
    await kill(desk.host, "serf");
    await until(
      "virt1 to fail",
      async () => (await cluster.hosts(2)).find(({ fields }) => fields.cstate === HostState.failed),
      90_000,
      500,
    );
    assert.match(await other.must(`${run} && virtx vm list --name mail`), /imported[^]*running/);
  });
});
