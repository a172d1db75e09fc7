// SPDX-License-Identifier: GPL-2.0-or-later
/** `backup list VM` points out the deleted VMs of that name, although the server remembers their names. */
import assert from "node:assert/strict";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";
import { addPastBackups } from "../../../../support/past_backups.ts";
import { TempDir } from "../../../../support/temp_dir.ts";

Deno.test("remembered names hide no backups of a deleted VM", async (t) => {
  await using home = await TempDir.create();
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const upstream = await daemon.ready();
  let trash: "answers" | "fails" = "answers";
  await using proxy = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async ({ url }) => {
    const { pathname, search } = new URL(url);
    if (pathname === "/trash" && trash === "fails") return new Response(null, { status: 503 });
    return await fetch(upstream + pathname + search);
  });
  const virtx = async (line: string, server = upstream) => {
    const env = { VIRTX_API_SERVER: server, HOME: home.path };
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return line.startsWith("backup list") ? stdout + stderr : stdout;
  };
  const create = async (name: string) =>
    (await virtx(`vm create --name ${name} --memory 64MiB --disk size=1MiB -q`)).trim();
  const listed = () => virtx("backup list web", `http://127.0.0.1:${proxy.addr.port}`);
  const all = root.at("ds/.virtxd/backups");
  let seconds = 0;
  /** Names are only remembered from directories that have not just changed. */
  const remember = async () => {
    seconds++;
    for (const { name } of Deno.readDirSync(all)) Deno.utimeSync(`${all}/${name}`, seconds, seconds);
    Deno.utimeSync(all, seconds, seconds);
    return await listed();
  };

  await create("web");
  const [{ uuid, backup }] = JSON.parse(await virtx("vm backup web -o json"));
  const model = `${all}/${uuid}/${backup}`;

  await t.step("after a backup with a later name is deleted", async () => {
    const gone = crypto.randomUUID();
    addPastBackups(model, { uuid: gone, name: "web" }, 1, 1);
    const [later] = addPastBackups(model, { uuid: gone, name: "renamed" }, 1);
    assert.ok(!(await remember()).includes(gone));
    await virtx(`backup delete renamed ${later} --yes`);
    assert.ok((await listed()).includes(gone));
  });

  await t.step("after the VM has come back, and was backed up under this name", async () => {
    const twice = await create("twice");
    await virtx("vm backup twice");
    await virtx("vm delete twice --storage --yes");
    assert.ok(!(await remember()).includes(twice));
    await virtx("trash restore twice --yes");
    await virtx("vm update web --name away");
    await virtx("vm update twice --name web");
    await virtx("vm backup web");
    await virtx("vm delete web --storage --yes");
    await virtx("trash empty web --yes");
    await virtx("vm update away --name web");
    assert.ok((await listed()).includes(twice));
  });

  await t.step("a restore does not rely on them", async () => {
    const gone = crypto.randomUUID();
    addPastBackups(model, { uuid: gone, name: "first" }, 1, 1);
    await remember();
    addPastBackups(model, { uuid: gone, name: "copied" }, 1);
    await virtx("backup restore copied --name copy --dry-run");
  });

  await t.step("only the trash has the last name", async () => {
    const renamed = await create("db");
    await virtx("vm backup db");
    await virtx("vm update web --name away");
    await virtx("vm update db --name web");
    await virtx("vm delete web --storage --yes");
    await virtx("vm update away --name web");
    await create("db");
    assert.ok((await remember()).includes(renamed));
    const ofDb = await virtx("backup list db", `http://127.0.0.1:${proxy.addr.port}`);
    assert.ok(!ofDb.includes(`"db" is ${renamed}`));
    assert.match(ofDb, /An earlier VM "db" is now called "web" \(deleted/);
  });

  await t.step("a trash that cannot be read is not taken for an empty one", async () => {
    await create("fresh");
    await virtx("vm backup fresh");
    trash = "fails";
    assert.match(await virtx("backup list fresh", `http://127.0.0.1:${proxy.addr.port}`), /Could not check/);
  });
});
