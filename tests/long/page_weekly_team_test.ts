// SPDX-License-Identifier: GPL-2.0-or-later
/** The home pages, quotas and private scopes in a real browser, checked by the CLI. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { signIn } from "../lab/support/browser.ts";
import { CliHost, DESK } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { linkedPaths, pageLab, rowOf, sees } from "../lab/support/page_lab.ts";

Deno.test("an administrator gives teams their own space in the web UI", async (t) => {
  await using lab = await pageLab(2);
  const { browser } = lab;
  const cli = await CliHost.set(lab.cluster);
  const page = await lab.signedIn(1, "ui-ada-7c9547", "admin");
  const ui = new PageJobs(t, browser, page);
  const card = (within: Page, title: string) =>
    within.locator("section").filter({ has: within.getByRole("heading", { name: title, exact: true }) });
  const create = (name: string, team: string) =>
    cli.must(
      `virtx vm create --name ${name} --memory 64MiB --disk size=40MiB --host virt2 --custom team=${team}`,
    );
  /** Creates a token by the form, and signs its holder in at virt1, by browser and CLI. */
  const newUser = async (name: string, entries: Record<string, string | boolean>) => {
    const words = await ui.does(
      "Create token",
      { Name: name, Role: "operator", ...entries },
      `token-${name}`,
    );
    const token = await page.getByRole("dialog").locator("samp").innerText();
    await ui.press("Close");
    const virtx = `VIRTX_CONFIG=${DESK}/${name}.toml virtx`;
    const { stderr } = await cli.sh(`virtx token create for-${name}`);
    await cli.must(`echo ${token} | ${virtx} login virt1 ${/--fingerprint \S+/.exec(stderr)?.[0]}`);
    const theirs = await lab.visit(1);
    await signIn(theirs, token);
    return { words, virtx, page: theirs, ui: new PageJobs(t, browser, theirs) };
  };

  await ui.job("a new cluster has a checklist, and each screen its page of the manual", "/ui/", async () => {
    await sees(card(page, "Get started"), "Save the cluster's keys");
    await sees(page, /\/vms is \d+ % full/);
    assert.equal(await page.locator(".user").innerText(), "ada · admin");
    assert.equal(await page.getByText("cluster_backup_missing").count(), 0);
    await ui.look("home-new");
    await create("crimson", "red");
    await create("azure", "blue");
    await sees(page.getByRole("listitem").filter({ hasText: "Launch your first VM" }), "Done");
    await sees(page.getByRole("link", { name: /scheduled backups/ }), "of 2");

    await page.goto("/ui/storage/trash");
    const opened = page.context().waitForEvent("page");
    await page.getByRole("link", { name: "Manual" }).click();
    const manual = await opened;
    await manual.waitForURL("/manual/storage/trash");
    const sidebar = manual.getByRole("navigation", { name: "Manual" });
    await sidebar.getByText("Security", { exact: true }).click();
    await sidebar.getByRole("link", { name: "Teams", exact: true }).click();
    await manual.getByRole("heading", { name: "Private scopes" }).waitFor();
    await manual.waitForLoadState();
    await browser.inspect(manual, "manual");
    await manual.close();
  });

  await ui.job("weekly: a team's quota", "/ui/access/tokens", async () => {
    const team = await newUser("quota", {
      "Only VMs with this tag": "team=blue",
      "VM quota": "2",
      "Disk quota": "100 MiB",
    });
    const quota = card(team.page, "Quota");
    await sees(quota, "1 of 2");
    await sees(quota, "40 MiB of 100 MiB");
    assert.deepEqual(await card(team.page, "Your VMs").locator("li a").allInnerTexts(), ["azure"]);

    await cli.must("qemu-io -f qcow2 -c 'write -P 7 0 30M' /vms/ds/azure/disk0.qcow2");
    await team.page.goto(`/ui/vms/${await lab.uuidOf("azure")}/snapshots`);
    await team.ui.does(/^Take (a )?snapshot/, { Name: "before" });
    await team.page.goto("/ui/");
    await sees(quota, "71 MiB of 100 MiB");
    await team.ui.look("team-home");
    assert.match(await cli.must(`${team.virtx} quota`), /Disk space +71 MiB of 100 MiB\n.*snapshots 31 MiB/);
    const refused = await cli.sh(`${team.virtx} snapshot create azure next --memory`);
    assert.match(refused.stderr, /65 MiB requested, 29 MiB of 100 MiB left .*snapshots 31 MiB/);

    await team.page.goto("/ui/vms");
    await rowOf(team.page, "azure").waitFor();
    assert.equal(await rowOf(team.page, "crimson").count(), 0);
    await team.ui.look("team-vms");
    await team.ui.press("All teams");
    await rowOf(team.page, "crimson").waitFor();
    await team.page.context().close();

    await ui.press("Usage quota");
    await sees(page.getByRole("dialog"), "71 MiB of 100 MiB");
    await ui.look("token-usage");
  });

  await ui.job("weekly: hide other teams' VMs", "/ui/access/tokens", async () => {
    const crimson = await lab.uuidOf("crimson");
    await create("crimson-old", "red");
    await cli.must("virtx vm backup crimson && virtx vm delete crimson-old --storage --yes");
    const team = await newUser("hidden", {
      "Only VMs with this tag": "team=blue",
      "Hide all other VMs": true,
    });
    assert.ok(team.words.includes("--private"), `${team.words}`);

    const refused: string[] = [];
    team.page.on("response", (response) => {
      if (response.status() === 403) refused.push(response.url());
    });
    const own = `/ui/vms/${await lab.uuidOf("azure")}`;
    const host = `/ui/hosts/${lab.cluster.uuid(2)}`;
    const paths = new Set([
      "/ui/",
      "/ui/vms",
      "/ui/vms/new",
      own,
      "/ui/hosts",
      host,
      "/ui/operations",
      "/ui/more",
    ]);
    for (const path of paths) {
      await team.page.goto(path);
      await team.ui.settled();
      assert.deepEqual(await team.page.getByRole("alert").allInnerTexts(), [], path);
      assert.doesNotMatch(await team.page.content(), new RegExp(`crimson|${crimson}`), path);
      for (const linked of await linkedPaths(team.page)) paths.add(linked);
    }
    assert.ok(paths.has("/ui/storage/trash") && paths.has(`${own}/backups`), `${[...paths]}`);
    assert.deepEqual(refused, []);

    await team.page.goto("/ui/");
    await cli.must("virtx vm start crimson azure");
    await sees(card(team.page, "Your VMs"), "Running");
    assert.doesNotMatch(await team.page.content(), /crimson/);
    await team.ui.look("private-home");
    await team.page.context().close();

    const lines = [
      "vm list -o wide",
      "vm get azure",
      "host list",
      "host get virt2",
      "cluster status",
      "problem list",
    ];
    lines.push("operation list", "backup list", "trash list", "storage list", "image list", "ha status");
    lines.push("vm create --name azure2 --memory 64MiB --disk size=8MiB", "vm migrate azure --dry-run");
    for (const line of lines) {
      const { stdout, stderr } = await cli.sh(`${team.virtx} ${line}`);
      assert.doesNotMatch(stdout + stderr, new RegExp(`crimson|${crimson}|not allowed`), line);
    }
    assert.equal(await cli.must(`${team.virtx} vm list -o name`), "azure\nazure2\n");
    assert.equal((await cli.sh(`${team.virtx} vm get ${crimson}`)).code, 4);
  });
});
