// SPDX-License-Identifier: GPL-2.0-or-later
/** Restores as operations of the server, through the client and the API. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { until } from "../../../../../scripts/lab/until.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";
import { run } from "../../../../support/run.ts";

Deno.test("a restore is one operation that does what its dry run has shown", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = (line: string, answer?: string) =>
    runInProcess(line.includes("--server") ? line : `${line} --server ${server}`, { answer });
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stderr + stdout;
  };
  const json = async (line: string) => JSON.parse((await virtx(`${line} -o json`)).stdout);
  const api = async (path: string, body?: unknown, more = {}) => {
    const headers = { "content-type": "application/json", ...more };
    const response = await fetch(
      server + path,
      body ? { method: "POST", headers, body: JSON.stringify(body) } : {},
    );
    const text = await response.text();
    return { status: response.status, ...text && { body: JSON.parse(text) } };
  };
  const uuidOf = async (vm: string): Promise<string> => (await json(`vm get ${vm}`)).uuid;
  const disksOf = async (vm: string): Promise<{ path: string; id: string }[]> => {
    const { osdisk, disks } = (await api(`/vms/${await uuidOf(vm)}`)).body.def;
    return [osdisk, ...disks];
  };
  const onDisks = async (verb: "write" | "read", vm: string, ...markers: readonly number[]) => {
    const disks = await disksOf(vm);
    assert.equal(disks.length, markers.length);
    for (const [at, { path }] of disks.entries()) {
      await run("qemu-io", "-c", `${verb} -P ${markers[at]} 0 4k`, path.replace("/vms", root.path));
    }
  };
  const backUp = async (line: string): Promise<string> => (await json(`vm backup ${line}`))[0].backup;

  await must(
    "vm create --name two --memory 64MiB --disk size=1MiB --disk size=1MiB --autostart yes --backup-every 7d --backup-pool /vms " +
      "--custom env=prod",
  );
  // The schedule's first backup is due at once, and would block whichever step it met.
  await until("the scheduled backup", async () => {
    const items = await json("operation list");
    return items.find(({ op, state }: Record<string, unknown>) => op === "VmBackup" && state === "completed");
  }, 120_000);
  await onDisks("write", "two", 1, 2);
  const uuid = await uuidOf("two");
  const ids = (await disksOf("two")).map(({ id }) => id);
  const backup = await backUp("two");

  await t.step(
    "disks keep their IDs, and are found by them after their file names have shifted",
    async () => {
      await must("vm delete two --yes");
      await Deno.remove(root.at("ds/two/disk1.qcow2"));
      await must("backup restore two");
      // The first file is in the way, and the second disk keeps its own path.
      const restored = (await disksOf("two")).map(({ path }) => path);
      assert.deepEqual(restored, ["/vms/ds/two/disk2.qcow2", "/vms/ds/two/disk1.qcow2"]);
      for (const [from, to] of [[1, 3], [2, 1], [3, 2]]) {
        await must(`vm move-disk two disk${from}.qcow2 /vms/ds/two/disk${to}.qcow2`);
      }
      await must("trash empty --all --yes");
      const disks = await disksOf("two");
      assert.deepEqual(disks.map(({ path }) => path), ["/vms/ds/two/disk1.qcow2", "/vms/ds/two/disk2.qcow2"]);
      assert.deepEqual(disks.map(({ id }) => id), ids);
      await onDisks("write", "two", 3, 4);
      const { code, stderr } = await virtx(`backup restore two ${backup} --disk disk1.qcow2`, "n");
      assert.equal(code, 1);
      assert.match(
        stderr,
        /disk1.qcow2 stays as it is\n.*disk2.qcow2 is replaced by the backup of .*disk1.qcow2\n/,
      );
      await onDisks("read", "two", 3, 4);
      await must(`backup restore two ${backup} --disk disk1.qcow2 --yes`);
      await onDisks("read", "two", 3, 2);
      assert.deepEqual((await disksOf("two")).map(({ id }) => id), ids);
    },
  );

  await t.step("a confirmed plan is refused once the VM has changed", async () => {
    const { plan } = (await api(`/vms/${uuid}/restore?dry_run=true`, { backup })).body;
    await must("vm update two --disk size=1MiB");
    await onDisks("write", "two", 5, 6, 7);
    assert.equal((await api(`/vms/${uuid}/restore`, { backup, plan })).status, 412);
    await onDisks("read", "two", 5, 6, 7);
  });

  await t.step("it finishes without its client, once, and with the files that were shown", async () => {
    const { plan, disks, warnings } = (await api(`/vms/${uuid}/restore?dry_run=true`, { backup })).body;
    assert.match(warnings[0].message, /is not in backup .* keeps its present data/);
    const send = () =>
      api(`/vms/${uuid}/restore`, { backup, plan }, { "prefer": "respond-async", "idempotency-key": "once" });
    const { status, body: { id } } = await send();
    assert.equal(status, 202);
    await until(
      "the restore",
      async () => (await api(`/operations/${id}`)).body.state === "completed" || undefined,
      60_000,
    );
    assert.equal((await send()).body.id, id);
    await onDisks("read", "two", 1, 2, 7);
    assert.deepEqual(
      (await disksOf("two")).map(({ path }) => path),
      disks.map(({ path, present }: Record<string, string>) => path || present),
    );
  });

  await t.step("--pair says which disk a disk of the backup replaces", async () => {
    const [, , newer] = await disksOf("two");
    const line = `backup restore two ${backup} --disk disk1.qcow2 --yes --pair`;
    assert.equal((await virtx(`${line} disk1.qcow2`)).code, 64);
    await must(`${line} disk1.qcow2=${newer?.path}`);
    await onDisks("read", "two", 1, 2, 2);
  });

  await t.step("a running VM keeps its disks", async () => {
    await must("vm start two");
    assert.match(
      (await json(`backup restore two ${backup} --yes`))[0].error,
      /only restored while it is off/,
    );
    await must("vm kill two --yes");
  });

  await t.step("a copy has no autostart, says what it keeps, and starts in the same operation", async () => {
    const said = await must(`backup restore two ${backup} --name copy --start`);
    assert.match(said, /does not start when its host boots\n.*schedule: every 7d\n.*select by: env=prod\n/);
    assert.match(said, /copy: created[^]*copy: started/);
    const copy = await uuidOf("copy");
    assert.doesNotMatch(JSON.stringify((await api(`/vms/${copy}`)).body.def.custom), /autostart/);
    assert.deepEqual((await disksOf("copy")).map(({ id }) => id), ids);
    const { items } = (await api("/operations")).body;
    const own = items.filter(({ vm, op }: Record<string, string>) => vm === copy && op !== "VmBackup");
    assert.deepEqual(own.map(({ op }: { op: string }) => op), ["BackupRestore"]);
  });

  await t.step("a partial backup is marked, and only used if it is named", async () => {
    await must("vm create --name db --memory 64MiB --disk size=1MiB --disk size=1MiB");
    const complete = await backUp("db");
    const partial = await backUp("db --exclude disk1.qcow2 --incremental");
    const text = new RegExp(
      `partial: it lacks /vms/ds/db/disk1.qcow2; the latest complete backup is ${complete}`,
    );
    assert.match(await must("backup list db"), new RegExp(`${partial} .* partial, incremental `));
    assert.deepEqual((await json("vm get db")).lastbackup.omitted, ["/vms/ds/db/disk1.qcow2"]);
    assert.equal((await api(`/backups/latest?vms=${await uuidOf("db")}`)).body.items[0].partial, true);
    for (const line of ["backup list db", "vm get db", `backup restore db ${partial} --yes`]) {
      assert.match((await must(line)).replace(/\s+/g, " "), text, line);
    }
    const refuses = async (line: string) => {
      const { code, stderr } = await virtx(line);
      assert.equal(code, 5, line);
      assert.match(
        stderr,
        new RegExp(`${partial} .* lacks /vms/ds/db/disk1.qcow2; .* good one, ${complete}`),
      );
    };
    await refuses("backup restore db --yes");
    await refuses("backup restore db --name db2");
    await refuses("backup download db /nonexistent/db");
    await must("backup restore db --disk disk0.qcow2 --dry-run");
    await must("vm delete db --storage --now --yes");
    await refuses("backup restore db");
    assert.match(await must(`backup restore db ${partial}`), text);
  });

  await t.step("a backup does not silently take the place of a newer copy in the trash", async () => {
    await must("vm create --name gone --memory 64MiB --disk size=1MiB");
    const vm = await uuidOf("gone");
    const name = await backUp("gone");
    await must("vm delete gone --storage --yes");
    const newer = /the trash has the VM as it was deleted.*virtx trash restore/;
    assert.match((await api(`/vms/${vm}/backups/restore`, { backup: name })).body.detail, newer);
    assert.match((await virtx("backup restore gone")).stderr, newer);
    assert.equal((await api(`/vms/${vm}`)).status, 404);
    await must("backup restore gone --yes");
  });

  await t.step("intact disks of a damaged backup are restored, and the rest is salvaged", async () => {
    await must("vm create --name hurt --memory 64MiB --disk size=2MiB,name=os --disk size=2MiB,name=data");
    await run("qemu-io", "-c", "write -P 7 0 1M", root.at("ds/hurt/disk1.qcow2"));
    await onDisks("write", "hurt", 1, 7);
    const name = await backUp("hurt");
    const file = root.at(`ds/.virtxd/backups/${await uuidOf("hurt")}/${name}/disk1.qcow2`);
    const stored = await Deno.readFile(file);
    await Deno.writeFile(file, stored.with(stored.indexOf(7, 300_000) + 3 * 65_536, 0));
    await onDisks("write", "hurt", 3, 4);

    const partial = await virtx(`backup download hurt ${root.at("partial")}`);
    assert.match(partial.stderr, /disk1.raw is left out: .* is damaged .*--salvage/);
    assert.equal(partial.code, 1);
    assert.equal((await Deno.readFile(root.at("partial/disk0.raw")))[0], 1);
    assert.match((await virtx("backup restore hurt --yes")).stderr, /can exclude \S+disk1.qcow2/);
    await must("backup restore hurt --disk os --yes");
    await onDisks("read", "hurt", 1, 4);

    assert.match(
      await must(`backup download hurt ${root.at("all")} --salvage`),
      /bytes 196608-262143 are lost/,
    );
    const expected = new Uint8Array(2 << 20).fill(7, 0, 1 << 20).fill(0, 196_608, 262_144);
    assert.deepEqual(await Deno.readFile(root.at("all/disk1.raw")), expected);

    const lost = /bytes 196608-262143 of \S+disk1.qcow2 are lost/;
    assert.match((await virtx("backup restore hurt --salvage --live --yes")).stderr, /cannot salvage/);
    assert.match(await must("backup restore hurt --salvage --dry-run"), /disk1.qcow2 is salvaged/);
    for (const [vm, flags] of [["hurt", "--yes"], ["mended", "--name mended"]] as const) {
      assert.match(await must(`backup restore hurt --salvage ${flags}`), lost);
      await onDisks("read", vm, 1, 7);
      const data = (await disksOf(vm))[1]?.path.replace("/vms", root.path) ?? "";
      await run("qemu-img", "compare", data, root.at("all/disk1.raw"));
    }
    const work = root.at("ds/.virtxd/work");
    assert.deepEqual(globSync("*/*", { cwd: work }), []);

    await Deno.truncate(file, 100);
    assert.match(await must(`backup download hurt ${root.at("none")} --salvage`), /bytes 0-2097151 are lost/);
    await Deno.truncate(file.replace("disk1.qcow2", "domain.xml"), 100);
    assert.match(
      await must("backup restore hurt --salvage --name rest"),
      /domain.xml of the backup is lost.*bytes 0-2097151 of/,
    );
    await onDisks("read", "rest", 1, 0);
  });

  await t.step("bad requests are refused with their cause", async () => {
    for (
      const [route, body, status, why] of [
        ["restore", { backup: "20200101-000000" }, 404, /has no backup/],
        ["restore", { backup, pool: "/etc" }, 400, /path of a pool/],
        ["restore", { backup, pool: "/vms/ds/../../etc" }, 400, /path/],
        ["restore", { backup, disks: ["none"] }, 400, /none of the disks/],
        ["backups/restore", { backup }, 422, /has the UUID/],
        ["backups/restore", { backup, name: "two" }, 409, /a VM named .* already exists/],
        ["backups/restore", { backup, name: "../x" }, 400, /name/],
        ["backups/restore", { backup, name: "x", nets: [{ name: "br0", mac: "x" }] }, 400, /mac/],
      ] as const
    ) {
      const answer = await api(`/vms/${uuid}/${route}`, body);
      assert.deepEqual(
        [answer.status, why.test(JSON.stringify(answer))],
        [status, true],
        JSON.stringify(answer),
      );
    }
  });
});
