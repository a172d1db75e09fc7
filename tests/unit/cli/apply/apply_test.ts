// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Validator } from "@cfworker/json-schema";
import { parseAllDocuments } from "yaml";
import { writeCredentials } from "../../../../lib/cli/config/credentials.ts";
import { configPath } from "../../../../lib/cli/config/paths.ts";
import { fixture } from "../../../support/fixtures.ts";
import { OidcIssuer } from "../../../support/oidc_issuer.ts";
import { run } from "../../../support/run.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying, stack, vm } from "./support/applying.ts";

const MANUAL = /```yaml\n([^`]+)/.exec(fixture("../../lib/docs/cluster/apply.md"))?.[1] ?? "";
/** A guest on a managed network only starts on a real host. */
const EXAMPLE = MANUAL.replace(/^nets:\n.*\n/m, "");
const job = (more: string): string =>
  `kind: backup-job\nname: j\npool: /vms\nselector: all\nschedule: 0 0 29 2 *\n${more}\n`;

Deno.test("apply and export", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const { root } = daemon;
  const { virtx, names, apply, converge, signIn } = applying(daemon);
  await run("qemu-img", "create", "-q", "-f", "qcow2", root.at("ds/debian.qcow2"), "1M");

  await t.step("the manual's example is created in dependency order, whatever the file's order", async () => {
    const files = EXAMPLE.split("---\n").toReversed();
    const all =
      "create image/debian, create network/shop, create firewall/web, create preset/small, create vm/web1, create backup-job/nightly";
    assert.equal((await apply(files, "--dry-run", 2)).done, all);
    assert.equal(await converge(files), all);
    assert.equal(await names("vm list -l custom.tier=web,state=running"), "web1");
    await apply(files, "--dry-run");
  });

  await t.step("drift is shown and corrected", async () => {
    await virtx("vm kill web1 --yes");
    await virtx("vm update web1 --memory 2GiB");
    await virtx("backup job set nightly --keep-yearly 3 --disable");
    const { stderr } = await apply([EXAMPLE], "--dry-run", 2);
    for (
      const line of [
        /memory: 2 GiB \S+ 1 GiB/,
        /state: poweroff \S+ running/,
        /keep.yearly: removed/,
        /enabled: false/,
      ]
    ) {
      assert.match(stderr, line);
    }
    assert.equal(await converge([EXAMPLE]), "update vm/web1, update backup-job/nightly");
    await virtx("vm pause web1");
    assert.equal(await converge([EXAMPLE]), "update vm/web1");
    assert.equal(await converge([EXAMPLE.replace("running", "stopped")]), "update vm/web1");
  });

  await t.step("all mistakes have their lines, and nothing changes", async () => {
    const { stderr } = await apply(
      [
        vm("fine"),
        vm("typo", "memroy: 1GiB\nstate: up"),
        vm("fine"),
        "kind: vms\nname: x\n",
        job("parallel: 99"),
        "name: lost\nmemory: 64MiB\ndisks:\n  - size: 1MiB\n  - /vms/ds/none.qcow2\n",
        "kind: image\nname: debian\nfrom: /vms/ds/other.qcow2\n",
        "kind: preset\nname: p\nflags: {memory: lots}\n",
        ...["m1", "m2"].map((name) => vm(name, "nets: [{network: default, mac: '52:54:00:00:00:09'}]")),
      ],
      "",
      64,
    );
    for (
      const mistake of [
        /a.yaml:9: vm\/typo: memroy is not known.*memory/,
        /a.yaml:10: vm\/typo: state must be running or stopped/,
        /a.yaml:12: vm\/fine is declared twice; see a.yaml:1$/m,
        /a.yaml:17: kind must be stack, /,
        /a.yaml:25: backup-job\/j: parallel /,
        /a.yaml:31: vm\/lost: disks\[1\]/,
        /a.yaml:35: image\/debian: from .* cannot be changed/,
        /a.yaml:37: preset\/p: --memory/,
        /vm\/m2: MAC address \S+ is also used by m1/,
      ]
    ) assert.match(stderr, mistake);
    assert.equal(await names("vm list -l name=fine"), "");
  });

  await t.step("a failed step keeps later kinds from starting, and the next run continues", async () => {
    const rest = [vm("b"), job("exclude: [b, a]")];
    const { steps } = await apply([vm("a", "ha: true"), ...rest], "", 1);
    assert.deepEqual(steps.map(({ state }) => state), ["failed", "completed", "unbegun"]);
    assert.match(steps[0]?.error ?? "", /leases/);
    assert.equal(await converge([vm("a", "ha: false"), ...rest]), "create backup-job/j");
    assert.equal(await converge([job("exclude: [c]"), vm("c")]), "create vm/c, update backup-job/j");
  });

  await t.step("a disk is only detached on request, and never replaced", async () => {
    await virtx("vm update a --disk size=2MiB");
    assert.match((await apply([vm("a")], "", 64)).stderr, /Remove disk \S+disk1.qcow2 from vm\/a\?.*--yes/);
    await converge([vm("a")], "--yes");
    await Deno.stat(root.at("ds/a/disk1.qcow2"));
    const replaced = vm("a").replace("{", "{path: /vms/ds/new.qcow2, ");
    assert.match((await apply([replaced], "--yes", 64)).stderr, /would lose disk/);
  });

  await t.step("an export has no differences, and fits the JSON Schema", async () => {
    await virtx("vm kill test --yes");
    await virtx("vm delete test --yes");
    await virtx("preset set secure --tpm --net bridge=br0");
    await apply(["kind: preset\nname: secure\nflags: {tpm: true, net: bridge=br0}\n"], "--dry-run");
    await virtx(`export ${root.at("out")}`);
    const schema = (await virtx("schema")).stdout;
    const validator = new Validator(JSON.parse(schema), { defaultDraft: "7" });
    await Deno.writeTextFile(root.at("out/apply.schema.json"), schema);
    assert.match((await virtx(`apply ${root.at("out")} --dry-run`)).stdout, / 11 unchanged/);
    const { stdout } = await virtx("export");
    assert.doesNotMatch(stdout, /virtx.stack/);
    for (const document of parseAllDocuments(`${stdout}---\n${MANUAL}`)) {
      assert.deepEqual(validator.validate(document.toJS()).errors, []);
      assert.equal(validator.validate({ ...document.toJS(), bogus: 1 }).valid, false);
    }
    assert.equal(await names("export -l custom.tier=web"), "vm/web1");
  });

  await t.step("prune deletes only what the stack has made, into the trash", async () => {
    await virtx("vm clone web1 clone");
    await virtx("vm start web1");
    await converge([stack("other"), vm("theirs")]);
    assert.equal(await converge([stack("shop"), vm("a"), job("exclude: [c]")]), "");
    assert.match((await apply([stack("shop"), vm("theirs")], "", 64)).stderr, /belongs to stack "other"/);
    assert.match((await apply([vm("a")], "--prune --yes", 64)).stderr, /kind: stack/);
    await apply([stack("shop"), "name: [web1\n"], "--prune --yes", 64);
    await apply([stack("shop")], "--prune", 64);
    assert.equal(
      await converge([stack("shop")], "--prune --yes"),
      "delete backup-job/nightly, delete vm/web1, delete preset/small, delete firewall/web, delete network/shop",
    );
    assert.equal(await names("vm list"), "a b c clone theirs");
    await virtx("trash restore web1");
    await converge([stack("third"), vm("theirs"), job("")], "--adopt");
    assert.equal(await converge([stack("other")], "--prune"), "");
    assert.equal(
      (await apply([stack("third")], "--prune --dry-run", 2)).done,
      "delete backup-job/j, delete vm/theirs",
    );
  });

  await t.step("a VM comes and goes with its network and firewall group", async () => {
    const files = [
      stack("net"),
      vm("n1", "nets: [{managed: lan, firewall: [ssh]}]"),
      "kind: network\nname: lan\n",
      "kind: firewall\nname: ssh\nrules: [{direction: in, protocol: tcp, ports: 22}]\n",
    ];
    assert.match((await apply(files.slice(0, 2), "", 64)).stderr, /vm\/n1: .*lan/);
    assert.equal(await converge(files), "create network/lan, create firewall/ssh, create vm/n1");
    const others = files.with(2, `${files[2]}nat: false\ndns: [192.0.2.1]\n`).with(
      3,
      "kind: firewall\nname: ssh\n",
    );
    for (const next of [others, files]) {
      assert.equal(await converge(next), "update network/lan, update firewall/ssh");
    }
    await apply([(await virtx("export")).stdout], "--dry-run");
    assert.equal(
      await converge([stack("net")], "--prune --yes"),
      "delete vm/n1, delete firewall/ssh, delete network/lan",
    );
  });

  await t.step("a team applies within its scope, and a viewer finds drift", async () => {
    await signIn("blue", "operator -l custom.team=blue --no-private");
    await signIn("watch", "viewer");
    const files = [stack("blue"), vm("mine", "custom: {x: y}")];
    await apply(files, "--profile watch --dry-run", 2);
    await apply([...files, vm("a", "cpus: 2")], "--profile blue", 77);
    assert.equal(await converge(files, "--profile blue --prune"), "create vm/mine");
    assert.match(
      (await virtx("vm list -l custom.team=blue -o wide --profile watch")).stdout,
      / x=y,team=blue /,
    );
  });

  await t.step("what a token may not list is not taken for missing", async () => {
    const files = [stack("blue"), vm("mine", "custom: {x: y}")];
    for (
      const hidden of [
        "kind: replication\nname: mine",
        "kind: replication-selector\nname: all\nselector: a=b",
      ]
    ) {
      const { stderr, steps } = await apply(
        [...files, `${hidden}\nremote: b\n`],
        "--profile watch --dry-run",
        77,
      );
      assert.match(stderr, /Nothing was changed: .*replication.*admin/s);
      assert.deepEqual(steps, []);
    }
    await virtx("export --kind replication --profile watch", 77);
    const { stdout, stderr } = await virtx("export --profile watch");
    assert.match(stdout, /name: mine/);
    assert.match(stderr, /only administrators see them: team, replication.*replication-selector/);

    await signIn("here", `operator --host ${await names("host list")}`);
    const pruned = await apply(files, "--profile here --prune --dry-run", 2);
    assert.match(pruned.stderr, /not pruned, since you may not see their stacks: .*network/);
  });

  await t.step("a network is given to an SSO group, not to a name that a member may choose", async () => {
    await using issuer = await OidcIssuer.start();
    await virtx(`oidc set ${issuer.url} --admin ops`);
    await virtx("oidc group set dev -l custom.team=dev");
    const config = configPath((name) => name === "HOME" ? root.path : undefined);
    await writeCredentials(config, "blue", {
      token: await issuer.token(),
      authorities: daemon.authority.certificate,
    }, undefined);
    for (const [user, code] of [["ada*", 77], ["group:dev", 0]] as const) {
      await apply([`kind: network\nname: dev\nusers: ["${user}"]\n`]);
      await apply([vm("dev1", "nets: [{managed: dev}]")], "--profile blue", code);
    }
  });
});
