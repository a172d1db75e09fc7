// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../support/daemon_process.ts";
import { addPastBackups } from "../../support/past_backups.ts";

const CREATE = "vm create --memory 64MiB --disk size=1MiB --name";

Deno.test("what the CLI asks a server, and says without an answer", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const upstream = await daemon.ready();
  let asked: string[] = [];
  let refusal: RegExp | undefined;
  await using proxy = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { pathname, search } = new URL(request.url);
    const { method, headers } = request;
    asked.push(`${method} ${pathname}${search}`);
    // The daemon's own answer to a parameter that it does not know.
    if (refusal?.test(pathname + search)) return await fetch(`${upstream}/backups?unheard=1`);
    const body = method === "GET" ? null : await request.bytes();
    const plain = { ...Object.fromEntries(headers), "accept-encoding": "identity" };
    return await fetch(upstream + pathname + search, { method, headers: plain, body });
  });
  const env = { VIRTX_API_SERVER: `http://127.0.0.1:${proxy.addr.port}`, HOME: root.path };
  const virtx = async (line: string): Promise<string> => {
    asked = [];
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };

  await t.step("one exact name needs no list of all VMs, and a create no dry run", async () => {
    await virtx(`${CREATE} web10`);
    for (
      const line of [
        `${CREATE} web1`,
        "vm get web1",
        "snapshot create web1 a",
        "snapshot delete web1 a --yes",
        "vm delete web1 --yes",
      ]
    ) {
      assert.doesNotMatch(await virtx(line), /web10/);
      assert.deepEqual(asked.filter((one) => /^GET \/vms$|^POST \/vms\?.*dry_run/.test(one)), [], line);
    }
  });

  await t.step("a create still avoids the disk that an earlier VM has left", async () => {
    assert.equal(JSON.parse(await virtx(`${CREATE} web1 -o json`)).length, 1);
    assert.equal(asked.filter((one) => one.startsWith("POST /vms")).length, 1, "the host renumbers it");
    assert.match(await virtx("vm get web1"), /web1\/disk1\.qcow2/);
    assert.deepEqual(JSON.parse(await virtx("operation list --state failed -o json")), []);
  });

  await t.step("a path that the user has typed is not renumbered", async () => {
    const disks = "--disk /vms/ds/web1/disk0.qcow2,size=1MiB --disk size=1MiB";
    const { code, stderr } = await runInProcess(`vm create --name db --memory 64MiB ${disks}`, { env });
    assert.notEqual(code, 0);
    assert.match(stderr, /web1\/disk0\.qcow2.*exists/);
  });

  await t.step("backups are listed in pages", async () => {
    const [{ uuid, backup }] = JSON.parse(await virtx("vm backup web1 -o json"));
    const older = addPastBackups(
      root.at(`ds/.virtxd/backups/${uuid}/${backup}`),
      { uuid, name: "web1" },
      250,
    );
    const listed: readonly { name: string }[] = JSON.parse(await virtx("backup list -o json"));
    assert.deepEqual(listed.map(({ name }) => name), [...older, backup]);
    assert.ok(asked.some((one) => one.includes("cursor=")));
  });

  await t.step("what is unknown is not shown as none", async () => {
    refusal = /\/(drain|ha|backups|storage|problems|placement\/hosts)\b/;
    const { haunknown, backupsunknown } = JSON.parse(await virtx("vm get web1 -o json"));
    for (const reason of [haunknown, backupsunknown]) assert.match(reason, /\w/);
    const stderrOf = async (line: string): Promise<string> => (await runInProcess(line, { env })).stderr;
    assert.match(await stderrOf("host list"), /cannot show maintenance/);
    assert.equal((await stderrOf("cluster status")).match(/cannot show/g)?.length, 3);
    assert.match(await stderrOf("cluster reboot"), /which hosts are in maintenance/);
  });

  await t.step("a health check fails if the problems cannot be read", async () => {
    const codeWithout = async (route: RegExp | undefined): Promise<number> => {
      refusal = route;
      return (await runInProcess("cluster status", { env })).code;
    };
    assert.equal(await codeWithout(undefined), 0);
    assert.equal(await codeWithout(/\/problems\b/), 1);
  });
});
