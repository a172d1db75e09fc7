// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { signIn } from "./support/browser.ts";
import { CliHost, DESK } from "./support/cli_host.ts";
import { button, openTab, pageLab, sees } from "./support/page_lab.ts";

const DENIED = 77;

Deno.test("a team does a day's work with a scoped token, and reaches nothing of others", async (t) => {
  const step = dependentSteps(t);
  await using lab = await pageLab(2);
  const admin = await CliHost.set(lab.cluster);
  /** Logs in at virt1. The team's VMs are on virt2, so its requests are forwarded. */
  const login = async (name: string, scope: string) => {
    const { stdout, stderr } = await admin.sh(`virtx token create ${name} --role operator ${scope}`);
    const token = stdout.trim(), virtx = `VIRTX_CONFIG=${DESK}/${name}.toml virtx`;
    await admin.must(`echo ${token} | ${virtx} login virt1 ${/--fingerprint \S+/.exec(stderr)?.[0]}`);
    return {
      token,
      does: (line: string) => admin.must(`${virtx} ${line}`),
      async isRefused(line: string, why: RegExp) {
        const { code, stderr } = await admin.sh(`${virtx} ${line}`);
        assert.match(stderr, why);
        assert.equal(code, DENIED, stderr);
      },
    };
  };
  await admin.must("virtx vm create --name red --memory 64MiB --disk size=8MiB --host virt2");
  const team = await login("green", "--custom team=green --max-disk 200MiB --net bridge=br0 --no-private");

  await step("the web UI creates a VM with the team's field, and has no actions for other VMs", async () => {
    const page = await lab.visit(1);
    await signIn(page, team.token);
    await page.getByRole("link", { name: "Create", exact: true }).click();
    await page.getByLabel("Name").fill("shop");
    await page.getByLabel("Memory").fill("128 MiB");
    await page.getByLabel(/^Disk/).fill("150 MiB");
    await page.getByLabel("Host").selectOption({ label: "virt2" });
    await button(page, "Create VM").click();
    await sees(page, "team=green");
    await button(page, "Shut down").waitFor();
    const actions = button(page, "(Start|Move|More)").or(
      page.getByRole("link", { name: /New VM like|VNC console/ }),
    );
    assert.ok(await actions.count() >= 3);
    await team.does("vm stop shop --force");

    await openTab(page, "Settings");
    await button(page, "Edit Startup").click();
    await page.getByLabel("Start at boot").check();
    await page.getByLabel("PXE on br0").check();
    await button(page, "Move net0 up").click();
    await button(page, "Save changes").click();
    await sees(page, "shop was changed");
    assert.partialDeepStrictEqual((await lab.vm("shop")).def, {
      boot_order: ["net0", "disk0"],
      custom: [{ name: "virtx.autostart", value: "yes" }],
    });

    await page.goto(`/ui/vms/${await lab.uuidOf("red")}`);
    await sees(page, "1 vCPU, 64 MiB");
    assert.deepEqual(await actions.allTextContents(), []);
    await openTab(page, "Hardware");
    await sees(page, "/vms/ds/red/disk0.qcow2");
    assert.deepEqual(await page.locator("main button").allTextContents(), []);
    lab.browser.assertBlameless();
    await page.context().close();
  });

  await step(
    "a disk that another team has kept is out of reach, and an ISO until it is offered",
    async () => {
      await admin.must("virtx vm delete red --yes && truncate -s 1M /vms/ds/tools.iso");
      const disk = "--disk /vms/ds/red/disk0.qcow2";
      await team.isRefused(`vm update shop ${disk}`, /not detached from/);
      await team.isRefused(
        `vm create --name two --memory 64MiB ${disk},management=managed`,
        /not detached from/,
      );
      await team.isRefused("vm update shop --cdrom /vms/ds/tools.iso", /not offered/);
      await admin.must("virtx storage offer '/vms/ds/*.iso'");
      await team.does("vm update shop --cdrom /vms/ds/tools.iso");
    },
  );

  await step("its own disk can be attached again, and counts for the quota", async () => {
    await team.does("vm update shop --disk /vms/ds/data.qcow2,size=50MiB");
    await team.does("vm update shop --remove-disk /vms/ds/data.qcow2");
    await team.does("vm update shop --disk /vms/ds/data.qcow2,management=managed");
    await team.isRefused("vm update shop --disk size=50MiB", /50 MiB requested, 0 MiB of 200 MiB left/);
  });

  await step("a deleted VM comes back from the trash, and from a backup", async () => {
    await admin.must("virtx vm backup shop");
    const { def } = await lab.vm("shop");
    await team.does("vm delete shop --storage --yes");
    await team.does("trash restore shop");
    assert.deepEqual((await lab.vm("shop")).def, def);
    await team.does("vm delete shop --storage --yes");
    await team.does("backup restore shop --name shop2 --host virt2");
    await team.isRefused("trash restore shop", /200 MiB requested, 0 MiB of 200 MiB left/);
  });

  await step("the file that made a VM changes nothing, although it lacks the team's field", async () => {
    await team.does("vm delete shop2 --storage --yes");
    await team.does("vm create --file web3.yaml");
    assert.match(await team.does("vm update web3 --file web3.yaml 2>&1"), /^(Nothing changes|No changes)/m);
  });

  await step("a private token has a home page with its quota, and sees no other VM", async () => {
    await admin.must("virtx vm create --name crimson --memory 64MiB --disk size=8MiB --host virt2");
    const hidden = await login("hidden", "--custom team=green --max-vms 3 --private");
    assert.equal(await hidden.does("vm list -o name"), "web3\n");
    assert.match(await hidden.does("quota"), /VMs +1 of 3/);
    assert.doesNotMatch(await hidden.does("operation list") + await hidden.does("cluster status"), /crimson/);
    const page = await lab.visit(1);
    await signIn(page, hidden.token);
    await sees(page, "1 of 3");
    await sees(page, "web3");
    assert.doesNotMatch(await page.content(), /crimson/);
    lab.browser.assertBlameless();
    await page.context().close();
  });

  await step("cluster status works, also with a token for one host", async () => {
    assert.match(await team.does("cluster status"), /2 active/);
    const local = await login("local1", "--host virt1");
    assert.match(await local.does("cluster status"), /1 active/);
    assert.equal(await local.does("trash list -o name") + await local.does("backup list -o name"), "");
  });
});
