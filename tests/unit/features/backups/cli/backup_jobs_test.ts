// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../../support/secured_daemon.ts";

Deno.test("a job that could not work is refused, and VMs without a job are listed", async () => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const virtx = (line: string) => runInProcess(line, { env });
  for (
    const [flags, why] of Object.entries({
      "--all": /needs a schedule/,
      "--schedule 2:30 --pool /vms": /a selector or all VMs/,
      "--all --selector name=a --schedule 2:30": /not both/,
      "--selector state=up --schedule 2:30": /no state "up"/,
      "--all --schedule 25:00": /Invalid schedule "25:00"/,
      "--all --schedule 2:30 --timezone Berlin": /time zone such as/,
      "--all --schedule 2:30": /no pool for backups; .*--backups-only.*--pool/,
      "--all --schedule 2:30 --pool /vms --keep-last 0": /at least one backup/,
      "--all --schedule 2:30 --target near": /no backup target "near"/,
      "--all --schedule 2:30 --pool none": /there is no pool/,
    })
  ) assert.match((await virtx(`backup job set night ${flags}`)).stderr, why);
  assert.equal((await virtx("backup job list -o name")).stdout, "");

  await virtx("vm create --name web --memory 64MiB --disk size=1MiB");
  for (
    const [flags, isListed] of Object.entries({
      [`--all --pool /vms --schedule ${(new Date().getHours() + 12) % 24}:30`]: false,
      "--exclude web": true,
      "--exclude none": false,
      "--disable": true,
    })
  ) {
    const { code, stderr } = await virtx(`backup job set night ${flags}`);
    assert.equal(code, 0);
    assert.match(stderr, /^(effect: .*\n)+$/);
    assert.match(stderr, isListed ? /web.* loses? backup job "night"/ : /web.* gains? backup job "night"/);
    assert.equal(/^web$/m.test((await virtx("backup job uncovered -o name")).stdout), isListed, flags);
  }

  assert.match(
    (await virtx("vm update web --backup-every 1d")).stderr,
    /no pool for backups; .*--backup-pool/,
  );
  const schedule = "--custom virtx.backup-every=1d --custom virtx.backup-pool=/vms/ds/nas";
  assert.equal((await virtx(`vm update web ${schedule}`)).code, 0);
  const unread = "/vms/ds/nas does not answer on this host";
  assert.match((await virtx("vm get web")).stdout, new RegExp(`Last backup:? +unknown: pool ${unread}`));
  assert.match(
    (await virtx("backup list web")).stderr,
    new RegExp(`${unread}.*\\nNo backups in the other pools`),
  );
});
