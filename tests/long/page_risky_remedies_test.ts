// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { msg, withFields } from "../../lib/model/message.ts";
import { HostState } from "../../lib/model/enums.ts";
import { until } from "../../scripts/lab/until.ts";
import { signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, pageLab, problemLine, sees } from "../lab/support/page_lab.ts";

const FAST = { args: ["--lease-io-timeout", "3"] };
const PATIENCE_MS = 45_000;

Deno.test("the web UI withholds what would be refused, and carries out risky remedies", async (t) => {
  await using lab = await pageLab(2, true, FAST);
  const { cluster } = lab;
  const cli = await CliHost.set(cluster);
  await untilJoined(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  page.setDefaultTimeout(PATIENCE_MS);
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  const create = "virtx vm create --cpu-model maximum --memory 32MiB --disk size=8MiB --host";
  const typed = (word: string) => ({ [`Type “${word}” to confirm`]: word });
  const eventually = (what: string, isSo: () => Promise<boolean>) =>
    until(what, async () => await isSo() || undefined, 3 * PATIENCE_MS, 1_000);
  /** Most real messages with these commands last only seconds, so the problem is made up. */
  const follow = async (command: string): Promise<void> => {
    const subject = { kind: "host", name: "virt1", uuid: cluster.uuid(1) };
    const items = [{
      id: "1",
      code: "made_up",
      severity: "critical",
      subject,
      hosts: [],
      ...withFields("reason", msg`run [virtx ${command.split(" ")}]`),
    }];
    await page.route("**/problems", (route) => route.fulfill({ json: { items } }));
    await page.goto("/ui/");
    await problemLine(page, "made_up").locator(".remedy").click();
  };
  const loseHostWith = async (name: string): Promise<string> => {
    if (!await cluster.host(2).isUp()) await cluster.boot(2, FAST);
    await cluster.complete();
    await untilJoined(cluster);
    await cli.must(`${create} virt2 ${name} --lease yes --start`);
    const uuid = await lab.uuidOf(name);
    await cluster.host(2).crash();
    await eventually("virt2 to fail", async () => await cluster.cstate(1, 2) === HostState.failed);
    return uuid;
  };
  const holderOf = async (uuid: string) =>
    (await lab.api("GET /leases")).items.find(({ key }) => key === uuid)?.holder;
  await cli.must(`set -e; ${create} virt1 vault; ${create} virt1 blue --net bridge=br0
    virtx vm backup vault blue; virtx backup restore vault --yes
    virtx vm update vault --deletion-protection yes`);

  await ui.job(
    "a protected VM is not offered a restore in place, or its undo",
    "/ui/backups/list",
    async () => {
      await button(page, "Restore blue").waitFor();
      await ui.press("Restore vault");
      await sees(page, "vault has deletion protection, so it cannot be restored in place");
      await page.getByLabel("Name of the new VM").waitFor();
      await page.goto(`/ui/vms/${await lab.uuidOf("vault")}/backups`);
      await button(page, "Restore as new vault").waitFor();
      assert.equal(await button(page, "Restore vault").count(), 0);
      await page.goto("/ui/storage/trash");
      await sees(page, "No undo: its VM has deletion protection");
      assert.equal(await button(page, "Undo").count(), 0);
    },
  );

  await ui.job("a deletion skips it, and a team undeletes without its bridge", "/ui/vms", async () => {
    await sees(page, "vault");
    await page.getByLabel(/^Select all/).check();
    await button(page.locator(".chosen"), "More").click();
    await button(page, "Delete").click();
    await sees(dialog, "Skipped: vault");
    assert.deepEqual(await ui.command(), ["vm", "delete", "blue", "--storage"]);
    await ui.look("risky-delete");
    await button(dialog, "Delete blue").click();
    await sees(page, "blue was deleted");

    const team = new PageJobs(t, lab.browser, await lab.visit(1));
    team.page.setDefaultTimeout(PATIENCE_MS);
    const token = await cli.must(
      "virtx token create blue --role operator --vms 'blue*' --private --net none",
    );
    await signIn(team.page, token.trim());
    await team.page.goto("/ui/storage/trash");
    await team.press("Restore blue");
    await team.fill({ "Leave out NICs": false });
    await sees(team.page, "use “Leave out NICs”");
    assert.ok(await team.page.locator("dialog [type=submit]").isDisabled());
    await team.fill({ "Leave out NICs": true });
    await cli.must(`virtx ${(await team.command()).join(" ")} --dry-run`);
    await team.submit({}, "risky-undelete");
    assert.deepEqual((await lab.vm("blue")).def.nets, []);
    await team.page.context().close();
  });

  await ui.job("snapshots that virsh has merged are forgotten", "/ui/", async () => {
    const uuid = await lab.uuidOf("vault");
    await cli.must(`set -e; virtx snapshot create vault first; virtx vm start vault
      virsh blockcommit ${uuid} vda --active --pivot --wait; virtx vm kill vault --yes`);
    await follow("snapshot forget vault");
    await ui.submit(typed("vault"));
    assert.deepEqual((await lab.api("GET /vms/{uuid}/snapshots", { uuid })).items, []);
  });

  await ui.job("a lost host is confirmed off, and another takes its VM", "/ui/", async () => {
    const uuid = await loseHostWith("web");
    await follow("host confirm-dead virt2");
    assert.ok(await button(dialog, "Confirm").isDisabled());
    await ui.submit(typed("virt2"), "risky-confirm-dead");
    await follow("vm register web");
    await ui.submit({ "Host": "virt1", ...typed("web") }, "risky-register");
    await cli.must("virtx vm start web");
    assert.equal((await holderOf(uuid))?.uuid, cluster.uuid(1));
    await cli.must("virtx vm kill web --yes");
  });

  await ui.job("a lost host's lease is broken, and it is removed with its VM", "/ui/", async () => {
    const uuid = await loseHostWith("db");
    await eventually("a missed renewal", async () => /failing|dead/.test(`${(await holderOf(uuid))?.state}`));
    await follow(`lease break ${uuid} --host-is-off virt2`);
    await ui.submit(typed("virt2"), "risky-lease");
    await eventually("a free lease", async () => await holderOf(uuid) === undefined);

    await follow("host remove virt2");
    await button(dialog, "Remove host").click();
    await sees(dialog, "Remove host virt2 with its VMs?");
    assert.deepEqual(await ui.submit(typed("virt2"), "risky-remove"), ["host", "remove", "virt2", "--force"]);
    await eventually("virt2 to be gone", async () => await cluster.cstate(1, 2) === undefined);
  });

  await ui.job("the CA is rotated", "/ui/", async () => {
    const trusted = () => cli.must("cat /etc/pki/CA/cacert.pem");
    const old = (await trusted()).split("\n").slice(1, 6).join("\n");
    await follow("cluster recertify --now");
    await ui.submit(typed("rotate"), "risky-rotate");
    await sees(dialog, (await lab.api("GET /cluster/recertification")).fingerprint);
    await ui.look("risky-new-ca");
    await eventually("libvirt to drop the old CA", async () => !(await trusted()).includes(old));
  });
});
