// SPDX-License-Identifier: GPL-2.0-or-later
/** What a rebuild needs: user-data, secrets, and disks that outlive their VM. */
import assert from "node:assert/strict";
import { ApiClient } from "../../../../lib/http/client.ts";
import { run } from "../../../../scripts/command.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying, stack, vm } from "./support/applying.ts";

const CANARY = "join-token-canary";
const DOCUMENT = `#cloud-config\nruncmd: [join ${CANARY}]\n`;

const withData = (name: string, size = "8MiB"): string =>
  `name: ${name}\nmemory: 64MiB\ndisks: [{name: root, size: 1MiB}, {name: data, size: ${size}, keep: true}]\n`;

Deno.test("rebuilding VMs", async (t) => {
  await using daemon = await SecuredDaemon.start();
  using api = new ApiClient({ address: `unix:${daemon.socket}` });
  const { root } = daemon;
  const { virtx, names, apply, converge, signIn } = applying(daemon);
  const json = async (line: string) => JSON.parse((await virtx(`${line} -o json`)).stdout);
  const definition = async (name: string) =>
    JSON.parse((await virtx(`vm export ${name} --format json`)).stdout);
  const file = root.at("user-data");
  await Deno.writeTextFile(file, DOCUMENT);
  const node = vm("node", `user_data_file: ${file}`);
  await signIn("viewer", "viewer");
  await signIn("blue", "operator --tag team=blue --max-disk 12MiB --private");
  await signIn("red", "operator --tag team=red --no-private");

  await t.step("user-data converges, and a change is found without being shown", async () => {
    assert.equal(await converge([node]), "create vm/node");
    const { user_data } = await definition("node");
    assert.match(user_data, /^hidden:[0-9a-f]{16}$/);
    assert.match((await virtx(`vm update node --user-data ${file}`)).stderr, /Nothing changes/);
    const changed = await apply(
      [vm("node", `user_data: ${JSON.stringify(`${DOCUMENT}# 2`)}`)],
      "--dry-run",
      2,
    );
    assert.equal(changed.done, "update vm/node");
    assert.ok(!JSON.stringify(changed).includes(CANARY));
    assert.equal((await apply([(await virtx("export --kind vm")).stdout])).done, "");
  });

  await t.step("a request without it, or with the same document, keeps it", async () => {
    const path = `/vms/${(await json("vm list"))[0].uuid}`;
    const { def } = Object((await api.request("GET", path)).body);
    for (const user_data of [undefined, DOCUMENT]) {
      await api.request("PUT", path, { vmdef: { ...def, user_data }, deletestorage: false });
      assert.equal((await definition("node")).user_data, def.user_data);
    }
  });

  await t.step("others can neither compare it nor use its placeholder", async () => {
    for (const profile of ["viewer", "red"]) {
      assert.match(
        (await apply([node], `--dry-run --profile ${profile}`)).stderr,
        /user-data is not compared/,
      );
    }
    const copied = vm("other", `user_data: ${(await definition("node")).user_data}`);
    assert.match(
      (await apply([copied], "", 64)).stderr,
      /user_data stands for a document that this VM does not/,
    );
    const huge = vm("other", `user_data: ${"ä".repeat(32_769)}`);
    assert.match((await apply([huge], "", 64)).stderr, /at most 65536 bytes/);
  });

  await t.step("clones and the trash keep it, and templates do not", async () => {
    await virtx("vm clone node twin");
    await virtx("vm delete twin --storage --yes");
    await virtx("trash restore twin");
    assert.match((await virtx(`vm update twin --user-data ${file}`)).stderr, /Nothing changes/);
    await virtx("vm update twin --user-data none");
    assert.equal((await definition("twin")).user_data, undefined);
    await virtx("vm template node base");
    await virtx("vm create fresh --template base");
    assert.equal((await definition("fresh")).user_data, undefined);
  });

  await t.step("secrets converge, rotate and are pruned", async () => {
    const login = (value: string): string =>
      `kind: secret\nname: login\ncloud_init: password\nvalue: ${value}\n`;
    const san = `kind: secret\nname: san\nportal: 127.0.0.1\nuser: vms\nvalue: ${CANARY}\n`;
    const base = [stack("keys"), vm("user", "cloud_init_secret: login")];
    assert.equal(
      await converge([...base, login("one"), san]),
      "create secret/login, create secret/san, create vm/user",
    );
    const rotated = await apply([...base, login(CANARY), san]);
    assert.equal(rotated.done, "update secret/login");
    assert.ok(!JSON.stringify(rotated).includes(CANARY));
    assert.doesNotMatch((await virtx("export")).stdout, /kind: secret/);
    assert.equal((await apply([(await virtx("export --kind secret")).stdout])).done, "");
    assert.match((await apply([login("007")], "", 64)).stderr, /value must be a text/);
    assert.match((await apply(base, "--prune --yes", 64)).stderr, /"login", which would be pruned/);
    assert.equal((await apply([...base, login(CANARY)], "--prune --yes")).done, "delete secret/san");
  });

  await t.step("no file or answer has them, not even compressed", async () => {
    const found = await run(["grep", "-rlE", "--exclude=a.yaml", `${CANARY}|>H4sI`, root.path], {
      env: { LC_ALL: "C" },
    });
    assert.equal(found.stdout.trim(), file);
    // The daemon may rename or remove a file that grep has listed.
    assert.equal(found.stderr.replace(/^.*: No such file or directory\n/gm, ""), "");
    for (
      const line of [
        "audit",
        "operation list",
        "vm get node",
        `vm create dry --memory 64MiB --disk 1MiB --user-data ${file} --dry-run`,
      ]
    ) {
      assert.ok(!JSON.stringify(await virtx(`${line} -o json`)).includes(CANARY), line);
    }
  });

  await t.step("a kept disk stays with its team and in its quota, and passes to the successor", async () => {
    await apply([withData("db")], "--profile blue");
    const { path } = (await definition("db")).disks[1];
    await virtx("vm delete db --storage --now --yes --profile blue");
    assert.equal(await names("storage kept --profile blue"), path);
    assert.equal(await names("storage kept --profile red"), "");
    assert.equal(await names("storage files /vms --kind orphan"), "");
    assert.equal((await json("quota --profile blue")).used.disk, 8);
    const foreign = `name: db\nmemory: 64MiB\ndisks: [{name: data, path: ${path}, keep: true}]\n`;
    assert.match((await apply([foreign], "--profile red", 77)).stderr, /not detached from one of your/);
    assert.match((await apply([stack("other"), withData("db")], "", 64)).stderr, /not in the same stack/);
    assert.match((await apply([withData("db", "4MiB")], "", 64)).stderr, /has 8 MiB, and cannot shrink/);
    assert.equal(await converge([withData("db", "10MiB")], "--profile blue"), "create vm/db");
    assert.equal((await definition("db")).disks[1].path, path);
    assert.equal((await json("quota --profile blue")).used.disk, 11);
    assert.equal(await names("storage kept"), "");
  });

  await t.step("the predecessor returns from the trash without the disk that it has passed on", async () => {
    const create = "vm create wiki --memory 64MiB --disk 1MiB --disk name=data,size=2MiB,keep=yes";
    await virtx(create);
    await virtx("vm delete wiki --storage --yes");
    assert.match(
      (await virtx(create)).stderr,
      /"data" is .*wiki\/disk1.qcow2, which the earlier wiki has left/,
    );
    await virtx("trash restore wiki --name old-wiki");
    assert.equal((await definition("old-wiki")).disks.length, 1);
    await virtx("vm delete wiki --storage --now --yes");
    await virtx("storage trash /vms/ds/wiki/disk1.qcow2 --yes");
    assert.equal(await names("storage kept"), "");
  });

  await t.step("keep needs a name and a disk of its own, and can be taken back", async () => {
    const disks = "[{size: 1MiB, keep: true}, {name: b, image: base, linked: true, keep: true}]";
    const { stderr } = await apply([`name: odd\nmemory: 64MiB\ndisks: ${disks}\n`], "", 64);
    assert.match(stderr, /keep needs a name[^]*keep is not for a linked disk/);
    await virtx("vm update fresh --disk /vms/ds/fresh/disk0.qcow2,name=data,keep=yes");
    assert.equal((await definition("fresh")).disks[0].keep, true);
    await virtx("vm update fresh --disk name=data,keep=no");
    assert.deepEqual((await json("vm delete fresh --storage --yes"))[0].keptdisks, []);
  });
});
