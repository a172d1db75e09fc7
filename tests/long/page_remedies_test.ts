// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { msg, withFields } from "../../lib/model/message.ts";
import type { Locator } from "playwright-core";
import { until } from "../../scripts/lab/until.ts";
import { signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, openTab, pageLab, problemLine, sees } from "../lab/support/page_lab.ts";
import { REMEDY_ACTIONS } from "../../lib/model/remedies/actions.ts";

const PATIENCE_MS = 45_000;

Deno.test("problems and refusals are remedied in the web UI", async (t) => {
  await using lab = await pageLab(2);
  const cli = await CliHost.set(lab.cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  page.setDefaultTimeout(PATIENCE_MS);
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  // On the other host, so that refusals are forwarded.
  const create = "virtx vm create --cpu-model maximum --memory 32MiB --disk size=8MiB --host virt2";
  await cli.must(`${create} web --net bridge=br0 --custom tier=web && ${create} db`);
  await cli.must("virtx snapshot create web first && virtx firewall create front --tag tier=web");
  const db = await lab.uuidOf("db");

  await ui.job("a remedy that needs another role is no button", "/ui/", async () => {
    const other = await lab.visit(1);
    other.setDefaultTimeout(PATIENCE_MS);
    await signIn(other, await lab.tokenOf("otto", "operator"));
    await problemLine(other, "nic_unfiltered").getByRole("button", { expanded: false }).click();
    await sees(problemLine(other, "nic_unfiltered"), "use “Adopt NICs” (needs the admin role)");
    assert.equal(await button(other, "Adopt").count(), 0);
    await other.context().close();
  });

  await ui.job("an unfiltered NIC is adopted from the list of problems", "/ui/", async () => {
    await button(page, "Adopt NICs").waitFor();
    assert.doesNotMatch(await problemLine(page, "nic_unfiltered").innerText(), /virtx/);
    assert.match(await cli.must("virtx problem list"), /virtx\s+vm\s+get\s+web\./);
    await ui.look("remedy-problems");
    assert.deepEqual(await ui.does("Adopt NICs", {}, "remedy-adopt"), ["network", "adopt", "web"]);
    assert.equal((await lab.vm("web")).def.nets[0]?.name, "vtx.br0");
    await button(page, "Adopt NICs").waitFor({ state: "detached" });
  });

  await ui.job("the checklist tells which hosts have the keys", "/ui/", async () => {
    await ui.press("CA status");
    await sees(dialog, "virt1: ready");
  });

  await ui.job("a remedy opens the dialog of another screen", "/ui/", async () => {
    await cli.must("virtx backup job set nightly --selector name=nothing --schedule 02:30");
    await button(problemLine(page, "backup_job_empty"), "Edit job").click({ timeout: 2 * PATIENCE_MS });
    await sees(dialog, "Edit job nightly");
    await ui.submit({ "Allow stalls": true, "Hosts at a time (0: all)": "3" });
    assert.partialDeepStrictEqual((await lab.api("GET /backup-jobs")).items, [{
      allowstall: true,
      maxhosts: 3,
    }]);
    await cli.must("virtx backup job delete nightly --yes");
  });

  await ui.job("high availability is not offered without leases", "/ui/ha", async () => {
    await sees(page, "High availability needs leases");
    assert.doesNotMatch(await page.locator("main").innerText(), /Enable high/);
    await page.goto(`/ui/vms/${db}`);
    await sees(page, "It needs leases");
    await ui.press("More");
    assert.equal(await button(page, "Change high availability").count(), 0);
    await page.getByRole("button", { name: /^High availability.*needs leases/, disabled: true }).waitFor();
  });

  await ui.job(
    "deletion protection is on the overview, and its refusal lifts it",
    `/ui/vms/${db}`,
    async () => {
      await ui.does("Change deletion protection");
      await sees(page.locator(".facts"), /^On$/);
      await cli.must("virtx snapshot create db first");
      await openTab(page, "Restore points");
      await page.getByRole("link", { name: "Snapshots", exact: true }).click();
      await sees(page, "Deletion protection prevents a revert");
      await page.getByRole("button", { name: "Revert first", disabled: true }).waitFor();
      const { stderr } = await cli.sh("virtx vm delete db --yes");
      await ui.press("More");
      await button(page.locator(".menu"), "Delete").click();
      await dialog.getByRole("button", { name: /^Delete db/, disabled: true }).waitFor();
      await button(dialog, "Turn off protection").waitFor();
      await ui.look("remedy-refusal");
      await button(dialog, "Turn off protection").click();
      await sees(dialog, "Turn off deletion protection for db?");
      const command = `virtx ${(await ui.submit()).join(" ")}`;
      assert.ok(!(await lab.vm("db")).def.deletion_protection);
      assert.ok(stderr.includes(command), stderr);
    },
  );

  await ui.job("a refusal that names a flag gets a checkbox", "/ui/settings/secrets", async () => {
    await cli.must("echo first-password | virtx secret set login --cloud-init password");
    await cli.must(`${create} mail --cloud-init-secret login`);
    await until("the secret's VM", async () => (await lab.api("GET /secrets")).items[0]?.vms[0], PATIENCE_MS);
    await page.reload();
    await ui.press("Delete login");
    await sees(dialog, "use “Force deletion”");
    assert.deepEqual(await ui.submit({ "Force deletion": true }), ["secret", "delete", "login", "--force"]);
    assert.deepEqual((await lab.api("GET /secrets")).items, []);
  });

  await ui.job(
    "every action leads to a dialog or a screen, and changes nothing unasked",
    `/ui/vms/${db}`,
    async () => {
      await sees(page, "It needs leases");
      // No cluster has all problems at once, so this list is made up. What the buttons do is real.
      const items = Object.keys(REMEDY_ACTIONS).map((action) => ({
        id: action,
        code: `<${action}>`,
        severity: "info",
        subject: { kind: "vm", name: "db", uuid: db },
        hosts: [],
        ...withFields("reason", msg`see [virtx ${action.split(" ")}]`),
      }));
      let shown = items;
      await page.route("**/problems", (route) => route.fulfill({ json: { items: shown } }));
      const changes: string[] = [];
      page.on(
        "request",
        (sent) =>
          sent.method() !== "GET" && !/dry_run|placement/.test(sent.url()) && changes.push(sent.url()),
      );
      const home = async (): Promise<void> => {
        if (await dialog.count() > 0) {
          await page.keyboard.press("Escape");
        }
        await page.locator('nav a[href="/ui/vms"]').click();
        await page.locator(".problems").waitFor({ state: "detached" });
        await page.locator("a.brand").click();
      };
      const control = async (action: string): Promise<Locator> => {
        shown = items.filter(({ id }) => id === action);
        await home();
        const line = problemLine(page, `<${action}>`);
        await line.locator(".remedy").or(line.getByText("“")).waitFor();
        return line.locator(".remedy");
      };
      const withheld: string[] = [];
      // These need a lease, a reboot and a remote.
      for (const { id } of items.filter(({ id }) => !/lease break|--cancel|--exclude/.test(id))) {
        const remedy = await control(id);
        if (await remedy.count() === 0) withheld.push(id);
        else if (await remedy.getAttribute("href") === null) {
          await remedy.click();
          await dialog.or(page.locator("h1", { hasNotText: /^Cluster$/ })).first().waitFor();
          if (id === "vm console") await page.goto("/ui/");
          if (id === "trash empty --all") await sees(page, "The trash is empty");
          if (await dialog.locator(".command code").count() > 0) await ui.command();
        }
      }
      assert.deepEqual(changes, []);
      assert.deepEqual(withheld, [
        "ha enable",
        "vm guest ssh-key --remove",
        "vm kill",
        "vm rescan",
        "vm restart",
      ]);
      await (await control("host set")).click();
      await ui.fill({ "Which host?": "virt2" });
      await ui.look("remedy-choice");
      await ui.press("Continue");
      await sees(dialog, "Settings of virt2");
      for (
        const action of [
          "ca set --auto",

          "image prune",
          "vm start",
          "vm migrate --copy-disks",
        ]
      ) {
        await control(action);
        await problemLine(page, `<${action}>`).locator(".remedy").click();
        await ui.submit();
      }
    },
  );
  await page.unrouteAll();
});
