// SPDX-License-Identifier: GPL-2.0-or-later
/** Which VM a name selects among backups, off-site backups and the trash, after renames and reuse. */
import assert from "node:assert/strict";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { testDomainXml } from "../../support/test_driver.ts";

Deno.test("a stored name never selects a VM that has another name now", async (t) => {
  await using daemon = await SecuredDaemon.start();
  await using local = await TempDir.create();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: local.path };
  const virtx = (line: string) => runInProcess(line, { env });
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return (stdout + stderr).trim();
  };
  const refusal = async (line: string) => {
    const { code, stderr } = await virtx(line);
    assert.notEqual(code, 0, line);
    return stderr;
  };
  // On a busy machine, a change reports its progress on standard error.
  const json = async (line: string) => {
    const { code, stdout, stderr } = await virtx(`${line} -o json`);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return JSON.parse(stdout);
  };
  const create = (name: string) => must(`vm create --name ${name} --memory 64MiB --disk size=1MiB -q`);
  const backUp = async (vm: string): Promise<string> => (await json(`vm backup ${vm}`))[0].backup;

  const prod = await create("pg");
  const saved = await backUp("pg");
  await must("backup restore pg --yes"); // its old disk goes to the trash under the name pg
  await Deno.writeTextFile(local.at("password"), "twelve-letters");
  await must(`backup target add far ${local.at("far")} --password-file ${local.at("password")}`);
  await must("backup target upload far pg");
  await must("vm update pg --name prod");

  await t.step("the old name of a renamed VM selects nothing", async () => {
    for (const line of ["backup restore pg", "backup delete pg --all", "trash empty pg"]) {
      assert.match(await refusal(`${line} --yes`), /There is no .* "pg"|"pg" is not in the trash/, line);
    }
    assert.match(await refusal("backup target forget far pg --all --yes"), /renamed to "prod"/);
    assert.deepEqual((await json("trash list")).map(({ vmname }: { vmname: string }) => vmname), ["prod"]);
    assert.equal((await json("backup target backups far prod"))[0].vmuuid, prod);
  });

  await t.step("a new VM of that name is pointed to the backups made under it", async () => {
    await create("pg");
    const hint = new RegExp(`"pg" is now called "prod"[^]*virtx (backup restore ${prod} ${saved} .*)`);
    assert.match(await refusal("backup restore pg --yes"), hint);
    await must(`${hint.exec(await must("backup list pg"))?.[1]} --dry-run`);
    assert.ok((await refusal("backup target fetch far pg")).includes(`far ${prod} --backup ${saved}`));
  });

  await t.step("also after backups under the new name", async () => {
    const later = [await backUp("prod"), await backUp("prod")];
    const hint = new RegExp(`"pg" is now called "prod"[^]*virtx backup restore ${prod} ${saved} `);
    assert.match(await refusal("backup restore pg --yes"), hint);
    for (const name of later.toReversed()) await must(`backup delete prod ${name} --yes`);
  });

  await t.step("also when a deleted VM without backups has had it since", async () => {
    await must("vm delete pg --storage --yes");
    for (const line of ["backup restore pg --yes", "backup delete pg --all --yes", "backup test pg"]) {
      assert.match(await refusal(line), /"pg": it was deleted, and has no backups/, line);
    }
    assert.equal(await must("backup list prod -o name"), saved);
  });

  await t.step("a deleted VM goes by its last name", async () => {
    await must("vm delete prod --storage --yes");
    assert.match(await must("backup restore prod --dry-run"), /prod comes back as pg/);
    assert.equal(await must("backup list prod -o name"), saved);
    assert.match(await refusal("backup delete pg --all --yes"), /has no backups/);
  });

  const first = await create("b1");
  const old = await backUp("b1");
  await must("vm delete b1 --storage --yes");
  const second = await create("b1");

  await t.step(
    "the backups of an earlier VM of the name are pointed out, with a command that works",
    async () => {
      const command = `backup restore ${first} ${old} --name b1-${first.slice(0, 8)}`;
      assert.ok((await must("backup list b1")).endsWith(`virtx ${command}`));
      assert.deepEqual(await json("backup list b1"), []);
      assert.match(await must("backup list"), new RegExp(`b1 \\(deleted, ${first.slice(0, 8)}\\) +${old}`));
      for (
        const line of [`backup restore b1 ${old} --yes`, "backup restore b1 --yes", `backup test b1 ${old}`]
      ) {
        assert.ok((await refusal(line)).includes(`virtx ${command}`), line);
      }
      await must(command);
      assert.match(await refusal(`backup restore ${first}`), /--allow-duplicate-name/);
      await must(`backup restore ${first} --allow-duplicate-name --dry-run`);
    },
  );

  await t.step("a name of several deleted VMs is refused with a list of them", async () => {
    await must("vm delete b1 --storage --yes");
    const both = new RegExp(`${first} .*deleted, backup ${old}\n.*${second} .*deleted, `);
    assert.match(await refusal("backup delete b1 --all --yes"), both);
    await must("backup restore b1 --dry-run"); // only one has backups, and nothing can be lost
    await must(
      (await json("trash list")).filter(({ vmuuid }: { vmuuid: string }) => vmuuid === second)
        .map(({ id }: { id: string }) => `trash restore ${id}`)[0],
    );
    await backUp("b1");
    await must("vm delete b1 --storage --yes");
    assert.match(await refusal("backup restore b1"), both);
    assert.match(await must("backup list b1"), /2 deleted VMs had this name/);
    assert.match(
      await refusal("trash empty b1 --yes"),
      new RegExp(`deleted VM, .*; VM ${first.slice(0, 8)}`),
    );
  });

  await t.step("a name in libvirt does not stand in for a deleted VM", async () => {
    const uuid = crypto.randomUUID();
    const xml = testDomainXml({ uuid, name: "legacy", title: "kept" });
    await Deno.writeTextFile(local.at("old.xml"), xml.replace(/<disk[^]*<\/disk>/, ""));
    await must(`vm import --file ${local.at("old.xml")} --yes`);
    assert.equal((await json("vm get legacy")).uuid, uuid);
    await create("legacy");
    await must("vm delete legacy --storage --yes");
    assert.match(await refusal("vm delete legacy --yes"), /There is no VM "legacy"/);
  });
});

Deno.test("a new VM is pointed to the backups under its name of a VM that was renamed and deleted", async () => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const create = "vm create --name pg --memory 64MiB --disk size=1MiB";
  for (
    const line of [
      create,
      "vm backup pg",
      "vm update pg --name prod",
      create,
      "vm delete prod --storage --yes",
    ]
  ) {
    const { code, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
  }
  for (const line of ["backup restore pg --yes", "backup list pg"]) {
    const { stderr } = await runInProcess(line, { env });
    assert.match(
      stderr,
      /has no backup[^]*"pg" is now called "prod" \(deleted[^]*virtx backup restore/,
      line,
    );
  }
});
