// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseSelector } from "../../../lib/cli/changes/selector.ts";
import { paragraphsOf } from "../../../lib/cli/help/help.ts";
import { IMMUTABLE } from "../../../lib/cli/parse/foreign.ts";
import { findCommand, STANDARD_VERBS } from "../../../lib/cli/parse/synonyms.ts";
import { Server } from "../../../lib/client/server.ts";
import { BMC_PASSWORD, BMC_USER, emptyMachine, RedfishBmc } from "../../support/bmc.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";
import { replaced, runInProcess } from "../../support/cli_in_process.ts";
import { OidcIssuer } from "../../support/oidc_issuer.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** Groups that are no collection of objects that users create: actions, single settings and records. */
const NO_COLLECTIONS = [
  ...["", "cluster", "ha", "placement", "provider", "storage iscsi", "vm guest", "vm secure-boot"],
  ...["ca", "image catalogue", "oidc"],
  ...["event", "import", "lease", "operation", "problem", "trash"],
  "session", // made by virtx login
  "replica", // made and changed by vm replicate, at the source
];

/** The kinds without `update`, and why nothing in them can change. */
const UNCHANGING = {
  image: "it is only a name and a content, and linked clones read that content by a path with that name",
};

Deno.test("every kind of object has create, update, delete, list and get", () => {
  const groups = new Set(CATALOGUE.all.map(({ path }) => path.slice(0, -1).join(" ")));
  const missing = [...groups.difference(new Set(NO_COLLECTIONS))]
    .flatMap((group) => STANDARD_VERBS.map((verb) => `${group} ${verb}`))
    .filter((name) => findCommand(name.split(" "), CATALOGUE)?.length !== name.split(" ").length);
  assert.deepEqual(missing.sort(), Object.keys(UNCHANGING).map((group) => `${group} update`));
  assert.deepEqual([...IMMUTABLE.keys()], Object.keys(UNCHANGING));
});

Deno.test("a command that destroys data warns in its help, and asks", () => {
  for (const command of CATALOGUE.all) {
    if (!command.destroys && !/permanently|destroy/i.test(command.summary)) continue;
    assert.match(paragraphsOf(command)[0] ?? "", /^Warning: this permanently deletes /, command.summary);
    assert.ok(command.flags?.some(({ name }) => name === "yes"), command.summary);
  }
});

Deno.test("a selector takes tags, but no mistyped keys or other operators", () => {
  for (const name of ["env", "stage", "virtx.ha", "custom.stat"]) {
    const expected = { "custom.name": name.replace("custom.", ""), "custom.value": "prod" };
    assert.deepEqual(parseSelector(`${name}=prod`, String), expected);
  }
  for (const text of ["stat=off", "status=running", "hots=virt1", "Name=web", "vlan=3"]) {
    assert.throws(() => parseSelector(text, String), /did you mean/, text);
  }
  for (const text of ["env!=prod", "env==prod", " =prod"]) {
    assert.throws(() => parseSelector(text, String), /key=value/);
  }
  assert.throws(() => parseSelector("env=prod,tier=web", String), /only have one/);
});

/** Has somebody else make the same change after the client's look-up, so that only the server can refuse. */
async function afterRival<T>(command: () => Promise<T>): Promise<T> {
  const { request } = Server.prototype;
  using _ = replaced(Server.prototype, "request", async function (this: Server, method, ...rest) {
    if (method !== "GET") await request.call(this, method, rest[0], rest[1]);
    return await request.call(this, method, ...rest);
  });
  return await command();
}

Deno.test("the standard verbs work on a daemon", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const home = daemon.root.path;
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: home, NO_COLOR: "1" };
  const virtx = async (line: string, expected = 0, answer?: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env, answer });
    assert.equal(code, expected, `${line}: ${stderr}`);
    return (code === 0 ? stdout : stderr).trim();
  };

  await t.step("vm create takes a name and tags, but a file of that name wins", async () => {
    using held = new DisposableStack();
    held.adopt(Deno.cwd(), Deno.chdir);
    Deno.chdir(home);
    await Deno.mkdir("web");
    await virtx("vm create web --cpus 2 --memory 64MiB --disk size=1MiB --tag env=prod");
    await Deno.writeTextFile("db", "name: filed\nmemory: 64MiB\ndisks: [{size: 1MiB}]\n");
    await virtx("vm create db");
    await virtx("vm create copy --file db");
    assert.match(await virtx("vm create typo.yaml --memory 64MiB --disk size=1MiB", 64), /no such file/);
    assert.equal(await virtx("vm list -o name"), "copy\nfiled\ntest\nweb");
    assert.equal(await virtx("vm list -l env=prod -o name"), "web");
    await virtx("vm update web --remove-tag env");
    assert.equal(await virtx("vm list -l env=prod -o name"), "");
  });

  await t.step("vm list has the same columns in a pipe as at a terminal", async () => {
    await virtx("vm start copy");
    const table = /NAME +STATE +HOST +VLAN +UPDATED +VCPUS +MEMORY +ADDRESS[^]*web .* 2 +64 ?MiB +-/;
    assert.match(await virtx("vm list"), table);
    assert.match(await virtx("vm list", 0, ""), table);
  });

  await t.step("create never overwrites, and update never creates", async () => {
    const host = await virtx("host list -o template={uuid}");
    await using bmc = await RedfishBmc.start([emptyMachine(host)]);
    await using issuer = await OidcIssuer.start();
    await Deno.writeTextFile(`${home}/password`, BMC_PASSWORD);
    await virtx(`oidc set ${issuer.url} --viewer staff`);
    const password = `--file ${home}/password`;
    const cases = [
      ["preset", "one", "--cpus 2"],
      ["secret", "one", `--cloud-init password ${password}`],
      ["backup job", "one", "--selector env=prod --schedule 2:30 --pool /vms"],
      ["snapshot job", "one", "--selector env=prod --schedule 2:30"],
      ["oidc group", "one", "--tag team=blue"],
      ["host fence", host, `${bmc.address} --user ${BMC_USER} --fingerprint ${bmc.fingerprint} ${password}`],
      ["config", "one", "127.0.0.1"],
    ];
    for (const [group, name, settings] of cases) {
      await virtx(`${group} update ${name} ${settings}`, 4);
      await virtx(`${group} create ${name} ${settings}`);
      assert.match(await virtx(`${group} create ${name} ${settings}`, 5), /already exists/);
      await virtx(`${group} update ${name} ${settings}`);
      if (group !== "config") {
        const listed = JSON.parse(await virtx(`${group} list -o json`));
        assert.deepEqual([JSON.parse(await virtx(`${group} get ${name} -o json`))], listed);
      }
      await virtx(`${group} delete ${name}`);
      if (group === "config") continue; // a local file
      assert.match(await afterRival(() => virtx(`${group} create ${name} ${settings}`, 5)), /already exists/);
      await virtx(`${group} delete ${name}`);
    }
    await using share = await TempDir.create("/srv");
    const mapping = `host mapping create ${host} data directory ${share.path}`;
    assert.match(await afterRival(() => virtx(mapping, 5)), /already exists/);
    await virtx("preset create small --cpus 2");
    await virtx("preset update small --memory 1GiB");
    assert.match(await virtx("preset get small"), /--cpus 2 --memory 1GiB/);
  });

  await t.step("get finds one object, and nothing is destroyed without a warning", async () => {
    await virtx("vm template filed base");
    const backup = await virtx("backup create web -o template={backup}");
    await virtx("snapshot create web before");
    await virtx("vm delete filed --storage --yes");
    const entry = await virtx("trash list -o name");
    for (
      const [group, key] of Object.entries({
        image: "base",
        backup: `web ${backup}`,
        snapshot: "web before",
        trash: entry,
      })
    ) {
      assert.equal(await virtx(`${group} get ${key} -o name`), key.split(" ").at(-1));
      await virtx(`${group} get ${key}x`, 4);
      assert.match(await virtx(`${group} delete ${key}`, 64), /permanently/i);
    }
    assert.match(await virtx("storage delete /vms", 64), /Remove pool \/vms\?/);
    assert.match(await virtx("storage delete san/ --yes", 64), /POOL\/NAME/);
    assert.match(await virtx("image update base", 64), /images cannot be changed/);
  });
});
