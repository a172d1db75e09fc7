// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";

const NAS = "/vms/ds/nas";

Deno.test("a default does its job, or says that it cannot", async (t) => {
  await using lab = await pageLab(1);
  const cli = await CliHost.set(lab.cluster);
  const ui = new PageJobs(t, lab.browser, await lab.signedIn(1, "root", "admin"));
  const dialog = ui.page.getByRole("dialog");
  const uuid = (await cli.must("virtx vm create -q web --memory 64MiB --disk size=1MiB")).trim();

  await ui.job("a job beside the disks warns, in the form and the CLI", "/ui/backups/jobs", async () => {
    await ui.press("Add backup job");
    await ui.fill({ Name: "nightly" });
    await sees(dialog, /would be lost with the disks/);
    const set = async (line: string) => (await cli.sh(`virtx backup job set ${line}`)).stderr;
    assert.match(await set("one --all --schedule 2:30"), /go to \/vms, and would be lost/);
    assert.doesNotMatch(await set("one --schedule 3:30"), /would be lost/);
    assert.doesNotMatch(await set("two --all --schedule 2:30 --pool /vms"), /would be lost/);
    await cli.must("virtx backup job delete one && virtx backup job delete two");
  });

  await ui.job("a new VM never counts as backed up", "/ui/", async () => {
    const tile = ui.page.getByRole("link", { name: /VMs with scheduled backups/ });
    await sees(tile, /0\s*of 1/);
    await cli.must("virtx vm create db --memory 64MiB --disk size=1MiB");
    await sees(tile, /of 2/);
    assert.match(await tile.innerText(), /0\s*of 2/);
  });

  await cli.must(`mkdir ${NAS} && mount -t tmpfs nas ${NAS}`);
  await cli.shows("virtx storage add nas --backups-only >&2 && echo added", /added/);
  await cli.shows("virtx storage list -o json", /"backups_only": true/);

  await ui.job("a job goes to the pool that is only for backups", "/ui/backups/jobs", async () => {
    const words = await ui.does("Add backup job", { Name: "nightly" }, "default-job");
    assert.equal(words[words.indexOf("--pool") + 1], NAS);
    assert.match(await cli.must("virtx backup job list"), /\/vms\/ds\/nas/);
  });

  await ui.job("so does a single backup", `/ui/vms/${uuid}/backups`, async () => {
    await ui.press(/^Back up/);
    await sees(dialog, /copied to \/vms\/ds\/nas/);
    await ui.submit();
    await cli.shows(`find ${NAS} -name '*.qcow2'`, /disk0/);
  });

  await ui.job("a team gets the only network, or a warning", "/ui/access/teams", async () => {
    await ui.press("Create team");
    await ui.fill({ Name: "red" });
    await sees(dialog, /can have no network/);
    await ui.submit();
    await cli.must("virtx network create lan --no-nat");
    await ui.does("Create team", { Name: "blue" }, "default-team");
    assert.match(await cli.must("virtx team get blue"), /\blan\b/);
  });
});
