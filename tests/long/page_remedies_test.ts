// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { msg, withFields } from "../../lib/model/message.ts";
import type { Locator } from "playwright-core";
import { signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, openTab, pageLab, problemLine, sees } from "../lab/support/page_lab.ts";
import { REMEDY_ACTIONS } from "../../lib/model/remedies/actions.ts";
import { sampleOf } from "../support/walk_length.ts";

const PATIENCE_MS = 45_000;
/** Actions that could cost data, a running guest or access, or start a VM twice. They are always tried. */
const RISKY =
  /confirm-d|delete|empty|failback|forget|kill|promote|prune|recertify|register|release|remove$|reset|restart|stop|switchover|undo|wipe/;
/** The VM's state or the cluster rules these out. */
const WITHHELD = ["ha enable", "vm guest ssh-key --remove", "vm kill", "vm rescan", "vm restart"];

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

  await ui.job(
    "an action leads to a dialog or a screen, and changes nothing unasked",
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
      const actions = items.map(({ id }) => id).filter((id) => !/lease break|--cancel|--exclude/.test(id));
      const drawn = sampleOf(actions.filter((id) => !RISKY.test(id)), 8);
      const tried = actions.filter((id) => RISKY.test(id) || drawn.includes(id));
      for (const id of tried) {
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
      assert.deepEqual(withheld, WITHHELD.filter((id) => tried.includes(id)));
    },
  );
  await page.unrouteAll();
});
