// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { writeCredentials } from "../../../lib/cli/config/credentials.ts";
import { writeProfiles } from "../../../lib/cli/config/profiles.ts";
import { Printer } from "../../../lib/cli/output/printer.ts";
import { printJoined, ProfileList } from "../../../lib/cli/output/profile_lists.ts";
import { Terminal } from "../../../lib/cli/output/terminal.ts";
import { replaced, runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

Deno.test("--all-profiles", async (t) => {
  await using host = await SecuredDaemon.start();
  using _keepsTrustStore = replaced(Deno.env, "set", () => {});
  const config = host.root.at("client/config.toml");
  const authorities = host.authority.certificate;
  const virtx = (line: string, env: Readonly<Record<string, string>> = {}) =>
    runInProcess(line.includes("--timeout") ? line : `${line} --timeout 2m`, {
      env: { VIRTX_CONFIG: config, ...env },
    });
  const configure = (servers: Readonly<Record<string, string>>): Promise<void> => {
    const profiles = new Map(Object.entries(servers).map(([name, server]) => [name, { servers: [server] }]));
    return writeProfiles(config, { default: undefined, profiles });
  };

  await t.step("needs profiles, and no other choice of a cluster", async () => {
    assert.equal((await virtx("vm list --all-profiles")).code, 78);
    assert.equal((await virtx("vm list --all-profiles --profile east")).code, 64);
  });

  await writeCredentials(config, "west", { authorities, token: await host.createToken("ada", "viewer") });
  await configure({ west: host.url, east: host.socket });

  await t.step("prints one list, with the profile in each row", async () => {
    assert.match(
      (await virtx("vm list --all-profiles")).stdout,
      /^PROFILE +NAME .*\neast +test .*\nwest +test .*\n$/,
    );
    const hosts: { profile: string }[] = JSON.parse((await virtx("host list --all-profiles -o json")).stdout);
    assert.deepEqual(hosts.map(({ profile }) => profile), ["east", "west"]);
    assert.match((await virtx("problem list --all-profiles -o wide")).stdout, /^PROFILE +SEVERITY/);
    assert.match((await virtx("vm list --all-profiles --name none")).stderr, /^west: No VMs/m);
    assert.equal((await virtx("vm list --all-profiles --host no-such-host")).code, 4);
  });

  await t.step("uses no token of the environment", async () => {
    const env = { VIRTX_API_SERVER: host.url, VIRTX_TOKEN: "wrong", VIRTX_CA_CERT: authorities };
    assert.match((await virtx("vm list", env)).stderr, /does not accept VIRTX_TOKEN/);
    assert.equal((await virtx("vm list --all-profiles -o name", env)).stdout, "east:test\nwest:test\n");
    const alone = await virtx("vm list -o name", { VIRTX_PROFILE: "west", VIRTX_TOKEN: "wrong" });
    assert.match(alone.stderr, /VIRTX_TOKEN is ignored without VIRTX_CA_CERT/);
    assert.equal(alone.stdout, "test\n");
  });

  await t.step("lists the others if a cluster refuses", async () => {
    await writeCredentials(config, "west", { authorities, token: "wrong" });
    const { code, stdout, stderr } = await virtx("vm list --all-profiles -o name");
    assert.deepEqual([code, stdout], [1, "east:test\n"]);
    assert.match(stderr, /profile west is not listed: .* does not accept your token/);
  });

  await t.step("names a silent cluster, and does not claim that it has no problems", async () => {
    using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    await configure({ north: `127.0.0.1:${silent.addr.port}` });
    for (const noun of ["vm", "host", "problem"]) {
      const { code, stdout, stderr } = await virtx(`${noun} list --all-profiles -o json --timeout 1s`);
      assert.match(stderr, /profile north is not listed: Timed out/);
      assert.deepEqual([code, stdout], [75, ""]);
    }
  });
});

Deno.test("a column that only one cluster has keeps its place", async () => {
  let output = "";
  const writeSync = (bytes: Uint8Array): number => {
    output += new TextDecoder().decode(bytes);
    return bytes.length;
  };
  const stream = { writeSync, isTerminal: () => false };
  const terminal = new Terminal({ stream, colour: false, size: () => ({ columns: 0, rows: 0 }) });
  const printer = new Printer(terminal, { kind: "table" }, true);
  const listOf = async (profile: string, headings: readonly string[]): Promise<ProfileList> => {
    const list = new ProfileList(profile, printer);
    const columns = headings.map((heading) => ({ heading, text: () => heading.toLowerCase() }));
    await list.list({ columns, name: String, record: () => ({}) }, [0]);
    return list;
  };
  await printJoined(printer, [await listOf("east", ["A", "C", "D"]), await listOf("west", ["A", "B", "C"])]);
  assert.equal(output.replaceAll(/ +/g, " "), "PROFILE A B C D\neast a - c d\nwest a b c -\n");
});
