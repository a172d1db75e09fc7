// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { FailedChecks } from "../../../lib/storage/failed_checks.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { localTree } from "../../support/local_tree.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const CREATE = "vm create --memory 64MiB --disk size=1MiB --name";

Deno.test("missed locks that another host has recorded refuse new disks at once, until a check passes", async () => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const must = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  for (const name of ["web", "gone"]) await must(`${CREATE} ${name}`);
  await must("vm backup web");
  await must("vm delete gone --storage --yes");
  await Deno.writeFile(daemon.root.at("ds/loose.raw"), new Uint8Array(1 << 20));
  const failure = { host: numberedUuid(9), name: "virt9", ts: 1, problems: ["no locks"], peers: [] };
  await new FailedChecks(localTree(daemon.root.path))
    .replace("/vms", [], { fileSystems: [], failures: [{ ...failure, missesLocks: true }] });

  const routes = [
    `${CREATE} new`,
    "vm update web --disk size=1MiB",
    "vm update web --disk /vms/ds/loose.raw",
    "vm clone web copy",
    "backup restore web --name again",
    "backup restore web --yes",
  ];
  for (const line of routes.flatMap((line) => [`${line} --dry-run`, line])) {
    const { code, stderr } = await runInProcess(line, { env });
    assert.match(
      stderr,
      /do not reach virt9, so it takes no new disks;.*virtx storage check \/vms/s,
      `${line}: ${stderr}`,
    );
    assert.notEqual(code, 0, line);
  }
  await must("vm update web --memory 96MiB");
  await must("vm backup web");
  assert.match(await must("trash restore gone"), /has failed its check.*vm move-disk/);
  await must("storage check /vms");
  await must(`${CREATE} new`);
});
