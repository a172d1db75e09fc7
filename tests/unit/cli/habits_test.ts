// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type DefinitionFlags, definitionFromFlags } from "../../../lib/cli/definition/flags.ts";
import { type Audience, diffDefinitions } from "../../../lib/cli/definition/diff.ts";
import { parse } from "../../../lib/cli/parse/parse.ts";
import { allDisks } from "../../../lib/model/vm.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { remainder } from "../../../lib/cli/output/human.ts";

const VM = definitionFromFlags({
  name: "web1",
  memory: "1GiB",
  disk: ["1GiB", "2GiB,name=data", "/vms/ds/a/same.raw", "/vms/ds/b/same.raw"],
  custom: ["env=prod"],
});
const sizes = (flags: DefinitionFlags) =>
  allDisks(definitionFromFlags(flags, VM, VM)).map(({ size }) => size);

Deno.test("every command that deletes takes --yes", () => {
  const deleting = CATALOGUE.all.filter(({ summary }) => /^(Delete|Remove|Revoke|Forget)\b/.test(summary));
  assert.ok(deleting.length > 15);
  for (const { path, flags = [] } of deleting) {
    assert.equal(flags.filter(({ name }) => name === "yes").length, 1, path.join(" "));
  }
});

Deno.test("no command drops the value of a repeated flag silently", async () => {
  for (const { path, flags = [], arguments: declared = [] } of CATALOGUE.all) {
    const words = declared.map(({ choices }) => choices?.[0] ?? "word");
    for (const { name, value, choices = ["one", "two"] } of flags) {
      if (value === undefined || choices.length < 2) continue;
      const line = [...path, ...words, ...choices.slice(0, 2).map((choice) => `--${name}=${choice}`)];
      const request = parse(line, CATALOGUE);
      assert.ok(request.kind === "run", line.join(" "));
      assert.equal(request.input.string(name), choices[1]);
      assert.equal(request.input.count(name) + request.warnings.length, 2, line.join(" "));
    }
  }
  const { code, stderr } = await runInProcess("help --timeout 1m --timeout 2m", { env: {} });
  assert.equal(code, 0);
  assert.match(stderr, /warning: --timeout takes one value, so only the last one is used/);
});

Deno.test("a disk grows and is detached by any of its names", () => {
  for (const name of ["data", "disk1.qcow2", "/vms/ds/web1/disk1.qcow2"]) {
    assert.deepEqual(sizes({ disk: [`${name},size=3GiB`] }), [1024, 3072, 0, 0]);
    assert.deepEqual(sizes({ disk: [`${name},size=+2G`] }), [1024, 4096, 0, 0]);
    assert.deepEqual(sizes({ removeDisk: [name] }), [1024, 0, 0]);
  }
  assert.deepEqual(sizes({ disk: ["name=data,size=+1G"] }), [1024, 3072, 0, 0]);
});

Deno.test("a name or a relative size that is not clear changes no disk", () => {
  const unclear = [
    "size=+1G",
    "name=new,size=+1G",
    "typo,size=3G",
    "same.raw,size=3G",
    "data,size=+1",
    "/vms/ds/a/same.raw,size=+1G",
  ];
  for (const text of unclear) assert.throws(() => sizes({ disk: [text] }), { kind: "invalid" }, text);
  assert.throws(() => sizes({ removeDisk: ["same.raw"] }), { kind: "invalid" });
});

Deno.test("a tag without a value is true, as in vm tag and the web UI", () => {
  assert.deepEqual(definitionFromFlags({ custom: ["web", "env"] }, VM).custom, [
    { name: "env", value: "true" },
    { name: "web", value: "true" },
  ]);
});

Deno.test("habits from other tools get a hint", () => {
  const answer = (line: string) => JSON.stringify(parse(line.split(" "), CATALOGUE));
  assert.match(answer("shell web1"), /did you mean .*vm ssh/);
  assert.match(answer("vm exec web1 ls -l"), /put -- before/);
  assert.match(answer("vm ssh web1 ls -a"), /put -- before/);
  assert.match(answer("vm register web1 virt2"), /did you mean --host virt2/);
  const hints = {
    "ha unfreeze": /ha thaw/,
    "snapshot job create daily -l env=prod --schedule 06:00": /"kind":"run"/,
    "vm unlock web1": /no lock to clear/,
    "vm pending web1": /"kind":"run".*"path":\["vm","get"\]/,
    "vm label web1 owner=ann": /vm tag <vm> --set/,
    "vm logs web1 -f": /virtx vm watch/,
    "vm list -w": /virtx vm watch/,
    "vm list -A": /whole cluster/,
    "vm list status=running": /--selector state=running/,
    "auth status": /whoami/,
    "config get-contexts": /config show/,
    "explain vm": /did you mean ..help/,
    "api /vms": /curl --unix-socket/,
  };
  for (const [line, hint] of Object.entries(hints)) assert.match(answer(line), hint);
});

Deno.test("each destination flag is one of its command", () => {
  for (const { path, destinationFlag, flags = [] } of CATALOGUE.all) {
    assert.ok(!destinationFlag || flags.some(({ name }) => name === destinationFlag), path.join(" "));
  }
});

Deno.test("people are told what happens to a CD, and the name of a managed network", () => {
  const before = definitionFromFlags({ cdrom: ["debian", "none"] }, VM);
  const told = (flags: DefinitionFlags, audience: Audience = "people"): string =>
    diffDefinitions(before, definitionFromFlags(flags, before), audience)
      .map(({ action, after }) => action ?? after).join("; ");
  assert.equal(told({}), "");
  assert.equal(told({ cdrom: ["none"] }), "eject the CD debian");
  assert.equal(told({ cdrom: ["tools"] }), "replace the CD debian with tools");
  assert.equal(told({ cdrom: ["cdrom1=/vms/ds/a.iso"] }), "insert the CD /vms/ds/a.iso");
  assert.equal(told({ cdrom: ["cdrom2=none"] }), "add an empty CD drive");
  assert.equal(told({ removeDisk: ["cdrom0"] }), "remove the CD drive with debian");
  assert.match(told({ net: ["managed=lan"] }), /^managed network lan,/);
  assert.match(told({ net: ["managed=lan"] }, "programs"), /^bridge vtx\.lan,/);
});

Deno.test("ordinary mistakes at a host", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path, NO_COLOR: "1" };
  const piped = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const atTerminal = async (line: string): Promise<string> => {
    const { stdout, stderr } = await runInProcess(line, { env, answer: "n" });
    return (stdout + stderr).replace(/\s+/g, " ");
  };
  const host = (await piped("host list -o name")).trim();
  await piped("vm create web1 --memory 64MiB --disk 1MiB");
  await piped("token create blue --role operator --tag team=blue --max-disk 100GiB");
  const answers = {
    [`vm migrate web1 ${host}`]: `did you mean --host ${host}?`,
    [`vm start web1 ${host}`]: `did you mean --host ${host}?`,
    "vm backup web1 fast": "did you mean --pool fast?",
    "vm ssh web1": 'Cannot log in to VM "web1"',
    "vm update web1 --cdrom debian.iso": "virtx image list",
    "vm update web1 --cdrom debian": "virtx image list",
    "token list": "100 GiB of disks",
  };
  for (const [line, expected] of Object.entries(answers)) {
    await t.step(line, async () => {
      const answer = await atTerminal(line);
      assert.ok(answer.includes(expected), answer);
    });
  }
  assert.doesNotMatch(await atTerminal("vm migrate web1 nothing"), /--host/);
  assert.match(await piped("token list"), /100 GiB of disks/);
  assert.match(await piped("vm top -o wide"), /NET OUT +GUEST MEMORY/);
  assert.match(await atTerminal("vm top -o wide"), /NET OUT GUEST MEMORY/);

  await t.step("apply and audit name networks and CD drives as vm update does", async () => {
    const file = daemon.root.at("web1.yaml");
    await piped("network create lan");
    await Deno.writeTextFile(file, await piped("export"));
    await piped("vm update web1 --net lan --cdrom none");
    const plan = `apply ${file} --dry-run`;
    for (const line of [plan, "audit --details"]) {
      assert.match(await atTerminal(line), /an empty CD drive.*managed network lan/);
    }
    assert.match((await runInProcess(plan, { env })).stdout, /an empty CD drive.*managed network lan/s);
    const forPrograms = /\(empty drive\).*bridge vtx\.lan/s;
    assert.match((await runInProcess(`${plan} -o json`, { env, answer: "n" })).stdout, forPrograms);
  });
});

Deno.test("overcommitted memory is a shortage", () => {
  assert.deepEqual([remainder(2_048), remainder(-2_048)], ["2 GiB", "2 GiB short"]);
});
