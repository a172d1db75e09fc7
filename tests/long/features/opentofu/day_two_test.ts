// SPDX-License-Identifier: GPL-2.0-or-later
/** Real OpenTofu after the first apply: changes by others, lifecycle arguments and replacements. */
import assert from "node:assert/strict";
import { fixture } from "../../../support/fixtures.ts";
import { Workspace } from "../../../support/opentofu.ts";
import { run } from "../../../support/run.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying } from "../../../unit/cli/apply/support/applying.ts";
import { PREVIOUS_RELEASE, versionBefore } from "../../support/version_before.ts";

const vm = (name: string, body: string, label = name): string =>
  `resource "virtx_vm" "${label}" {\n name = "${name}"\n memory { size = "64MiB" }\n ${body}\n}\n`;
const block = (type: string, ...lines: string[]): string => `${type} {\n${lines.join("\n")}\n}\n`;
const DISK = 'disk { size = "1MiB" }\n';
const LAN = 'net { managed = "lan" }\n';

/** A daemon with the images v1 and v2 and the network lan, and a workspace for it. */
async function site() {
  const daemon = await SecuredDaemon.start();
  const { virtx, names, signIn } = applying(daemon);
  await run("qemu-img", "create", "-q", "-f", "qcow2", daemon.root.at("ds/os.qcow2"), "1M");
  for (const name of ["v1", "v2"]) await virtx(`image add ${name} /vms/ds/os.qcow2`);
  await virtx("network create lan --subnet 10.70.0.0/24");
  const tofu = await Workspace.local(daemon.root.at("site"), `unix:${daemon.socket}`);
  return {
    ...{ daemon, virtx, names, signIn, tofu },
    write: (...parts: string[]) => tofu.write(parts.join("\n"), "site.tf"),
    get: async (name: string) => JSON.parse((await virtx(`vm export ${name} -o json`)).stdout),
    [Symbol.asyncDispose]: () => daemon[Symbol.asyncDispose](),
  };
}

Deno.test("ignore_changes protects what others have changed", async () => {
  await using own = await site();
  const { virtx, tofu, write, get } = own;
  const ignoring = (what: string): string => `lifecycle { ignore_changes = ${what} }\n`;
  const body =
    `state = "running"\n custom = { a = "1" }\n disk { image = "v1" }\n net { network = "default" }\n`;
  const configure = (more: string): Promise<void> =>
    write(
      vm("some", body + more + ignoring("[disk, net, custom, state]")),
      vm("all", body + more + ignoring("all")),
      vm("fine", body + more + ignoring('[disk[0].size, custom["backup"], state, cpus]')),
      vm(
        "based",
        `preset = "small"\n${block("disk", 'name = "data"', "iops = 5")}${more}${ignoring("[disk]")}`,
      ),
      block(
        'resource "virtx_firewall" "sg"',
        'name = "sg"',
        'in { allow = "tcp:22" }',
        'out { allow = "udp:53" }',
        more && 'tags = ["x=y"]',
        ignoring("[in]"),
      ),
    );
  await virtx("preset create small --disk name=root,size=1MiB --disk name=data,size=2MiB");
  await configure("");
  await tofu.apply();
  assert.equal((await tofu.state())["virtx_vm.based"].disk[0].path, (await get("based")).disks[1].path);
  await virtx("vm kill some all fine --yes");
  for (const name of ["some", "all"]) {
    await virtx(`vm update ${name} --disk name=pvc,size=16MiB --tag backup=nightly --net lan`);
  }
  await virtx("vm update based --disk size=2MiB");
  await virtx(
    `vm update fine --tag backup=nightly --cpus 2 --disk path=${(await get("fine")).disks[0].path},size=4MiB`,
  );
  await virtx("vm start fine");
  await virtx("vm pause fine");
  await virtx("firewall update sg --in tcp:80,443@10.0.0.0/8 --in drop:tcp:23");
  const all = () => Array.fromAsync(["some", "all", "fine", "based"], get);
  const before = await all();

  assert.deepEqual(await tofu.apply(), []);
  const { "virtx_vm.some": some, "virtx_vm.fine": fine } = await tofu.state();
  assert.deepEqual([some.state, fine.state, fine.disk[0].size], ["stopped", "paused", "4MiB"]);
  assert.deepEqual([some.disk[0].image, some.disk[0].bus, some.disk[1].name], ["v1", null, "pvc"]);
  assert.deepEqual(some.custom, { a: "1", backup: "nightly" });

  await configure('description = "new"\n');
  assert.equal((await tofu.apply()).length, 4);
  assert.deepEqual(
    await all(),
    before.map((def) => def.name === "all" ? def : { ...def, description: "new" }),
  );
  const { rules, deny } = JSON.parse((await virtx("firewall get sg -o json")).stdout);
  assert.deepEqual([rules.length, deny.length], [3, 1]);
  assert.deepEqual(await tofu.apply(), []);
});

Deno.test("generated values are known, and stay with their devices", async () => {
  await using own = await site();
  const { virtx, tofu, write, get } = own;
  const configure = (disks: string[], more: string): Promise<void> =>
    write(
      'resource "virtx_network" "n" { name = "auto" }',
      'resource "terraform_data" "name" { input = "late" }',
      'resource "terraform_data" "sizes" { input = ["1MiB", "2MiB"] }',
      vm(
        "${terraform_data.name.output}",
        block('dynamic "disk"', "for_each = terraform_data.sizes.output", "content { size = disk.value }") +
          block("net", "managed = virtx_network.n.name", "ip = cidrhost(virtx_network.n.subnet, 5)"),
        "late",
      ),
      vm(
        "app",
        block("disk", 'device = "cdrom"', 'path = ""') +
          disks.map((name) => block("disk", `name = "${name}"`, 'size = "1MiB"')).join("") + LAN + more,
      ),
      'resource "terraform_data" "dns" { triggers_replace = [virtx_vm.app.addresses[0], virtx_vm.app.net[0].ip] }',
    );
  const paths = (disks: { path: string }[]): string[] => disks.map(({ path }) => path).filter(Boolean);
  await configure(["a", "b", "c"], 'state = "stopped"');
  await tofu.apply();
  const { "virtx_vm.app": app, "virtx_vm.late": late } = await tofu.state();
  assert.deepEqual(paths(app.disk), paths((await get("app")).disks));
  assert.equal(app.net[0].mac, (await get("app")).nets[0].mac);
  assert.match(app.net[0].ip, /^10\.70\.0\./);
  assert.equal(app.addresses[0], app.net[0].ip);
  assert.match(late.addresses[0], /\.5$/);

  await virtx("vm update app --description by-hand");
  await configure(["a", "c"], 'state = "stopped"\n cloud_init { user = "me" }');
  assert.match(await tofu.must("tofu plan -out=plan"), /- description += "by-hand" -> null/);
  assert.deepEqual(await tofu.apply("plan"), ["update virtx_vm.app"]);
  assert.deepEqual(paths((await tofu.state())["virtx_vm.app"].disk), paths(app.disk).toSpliced(1, 1));
  assert.equal((await get("app")).nets[0].ip, undefined);

  // A configuration that follows a change ends the drift.
  await virtx("vm update app --description agreed");
  await configure(["a", "c"], 'state = "stopped"\n cloud_init { user = "me" }\n description = "agreed"');
  await tofu.apply();
  assert.deepEqual((await tofu.state())["virtx_vm.app"].drift, []);
  await tofu.assertNoChanges();
});

Deno.test("a replacement is checked before anything is destroyed", async () => {
  await using own = await site();
  const { virtx, tofu, write } = own;
  const root = (image: string): string => block("disk", `image = "${image}"`, 'size = "2MiB"');
  const data = (more = ""): string => block("disk", 'name = "data"', 'size = "1MiB"', more);
  const ALLOWED = "allow_replacement = true\n";
  const configure = (image: string): Promise<void> =>
    write(
      'resource "terraform_data" "late" { input = timestamp() }',
      vm("refused", root(image)),
      vm("tainted", root(image === "v1" ? image : "typo")),
      vm(
        "unknown",
        `${ALLOWED}description = terraform_data.late.output\n${root(image === "v1" ? image : "typo")}`,
      ),
      vm("guarded", `${ALLOWED}deletion_protection = true\n${root(image)}`),
      vm("prevented", `${ALLOWED}${root(image)}lifecycle { prevent_destroy = true }`),
      vm("unkept", ALLOWED + root(image) + data(image === "v1" ? "" : "keep = true")),
      vm("grown", ALLOWED + DISK),
      vm("stray", image === "v1" ? DISK : DISK + block("disk", 'size = "1MiB"', 'pool = "/vms/ds/fsat"')),
      block(
        'resource "virtx_network" "n"',
        'name = "n"',
        ALLOWED,
        `subnet = "10.${image === "v1" ? 71 : 70}.0.0/24"`,
      ),
      block(
        'resource "virtx_image" "i"',
        'name = "i"',
        ALLOWED,
        `from = "/vms/ds/${image === "v1" ? "os" : "no"}.qcow2"`,
      ),
    );
  await configure("v1");
  await tofu.apply();
  await tofu.must("tofu taint virtx_vm.tainted");
  await virtx(`vm update grown --disk path=${(await tofu.state())["virtx_vm.grown"].disk[0].path},size=4MiB`);
  await configure("v2");
  const errors = (await tofu.fails("tofu apply -auto-approve")).split("Error: ");
  for (
    const expected of [
      /update vm "refused".*allow_replacement = true, or run tofu taint/,
      /replace vm "tainted".*typo/,
      /replace vm "unknown".*typo/,
      /replace vm "guarded".*protect/,
      /virtx_vm.prevented has .*prevent_destroy/,
      /replace vm "unkept".*"data" would be empty/,
      /update vm "grown".*cannot shrink/,
      /update vm "stray".*disk\[1\].pool .*no pool/,
      /replace network "n".*overlaps/,
      /replace image "i"/,
    ]
  ) assert.ok(errors.some((error) => expected.test(error)), `${expected}\n${errors.join("\n")}`);
  assert.equal(await own.names("trash list"), "");
});

Deno.test("successors take over, and what names them follows in the same run", async () => {
  await using own = await site();
  const { virtx, tofu, write, get, names } = own;
  const configure = (n: number): Promise<void> => {
    const rebuilt = `allow_replacement = true\n disk { image = "v${n}" }\n`;
    return write(
      `resource "terraform_data" "release" { input = ${n} }`,
      vm("web", rebuilt + LAN + block("disk", 'name = "data"', `size = "${n}MiB"`, "keep = true")),
      vm(
        "fixed",
        block("disk", 'path = "/vms/ds/fixed.qcow2"', 'size = "1MiB"') +
          block("net", 'managed = "lan"', 'ip = "10.70.0.99"', 'mac = "52:54:00:00:00:99"') +
          "lifecycle { replace_triggered_by = [terraform_data.release] }",
      ),
      vm(`blue${n}`, `${rebuilt}lifecycle { create_before_destroy = true }`, "blue"),
      vm("renamed", DISK, `renamed${n}`),
      vm("moved", DISK, `moved${n}`),
      n > 1 ? block("moved", "from = virtx_vm.moved1", "to = virtx_vm.moved2") : "",
      block(
        'resource "virtx_port_forward" "f"',
        'name = "f"',
        'network = "lan"',
        "ports = 20443",
        "vm = virtx_vm.web.name",
      ),
      block(
        'resource "virtx_port_forward" "g"',
        `name = "g${n}"`,
        'network = "lan"',
        "ports = 20444",
        "vm = virtx_vm.fixed.uuid",
        "allow_replacement = true",
      ),
      block(
        'resource "virtx_snapshot_job" "j"',
        'name = "j"',
        'schedule = "0 0 29 2 *"',
        "only = [virtx_vm.web.name]",
        "keep { last = 1 }",
      ),
      block(
        'resource "virtx_network" "n"',
        'name = "n"',
        "allow_replacement = true",
        `subnet = "10.71.0.0/2${n}"`,
      ),
      block(
        'resource "virtx_image" "i"',
        'name = "i"',
        'from = "/vms/ds/os.qcow2"',
        "lifecycle { replace_triggered_by = [terraform_data.release] }",
      ),
    );
  };
  await configure(1);
  await tofu.apply();
  const before = await tofu.state();
  await configure(2);
  assert.match(await tofu.must("tofu plan -out=plan"), /image += "v1" -> "v2" # forces replacement/);
  const done = await tofu.apply("plan");
  assert.deepEqual(
    done.filter((line) => line.startsWith("create ")).map((line) => line.replace(/.*\./, "")),
    ["i", "n", "g", "blue", "fixed", "renamed2", "web"],
  );
  const { "virtx_vm.web": web, "virtx_vm.moved2": moved } = await tofu.state();
  assert.equal(moved.id, before["virtx_vm.moved1"].id);
  assert.deepEqual(web.net, before["virtx_vm.web"].net);
  assert.equal(web.disk[1].path, before["virtx_vm.web"].disk[1].path);
  assert.equal((await get("web")).disks[1].size, "2MiB");
  assert.equal(JSON.parse((await virtx("network forward list -o json")).stdout)[0].vm, web.id);
  assert.equal(await tofu.must("ls .terraform/virtx"), "");
  await tofu.assertNoChanges();

  assert.match(await tofu.fails("tofu apply -auto-approve -replace virtx_vm.blue"), /needs a new name/);
  assert.equal(await names("vm list"), "blue2 fixed moved renamed test web");
});

Deno.test("secrets and user-data are compared, and never shown", async () => {
  await using own = await site();
  const { daemon, virtx, tofu, write } = own;
  await write(
    block(
      'resource "virtx_secret" "s"',
      'name = "s"',
      'cloud_init = "password"',
      'value = "s3cr3t-password"',
    ),
    vm(
      "web",
      `${DISK}cloud_init_secret = virtx_secret.s.name\n user_data = "#!/bin/sh\\njoin s3cr3t-token\\n"`,
    ),
  );
  const applied = (): Promise<string> =>
    tofu.must("TF_LOG=trace TF_LOG_PATH=log tofu apply -auto-approve && cat log");
  assert.doesNotMatch(await applied(), /s3cr3t/);
  await Deno.writeTextFile(daemon.root.at("other"), "#!/bin/sh\ntrue\n");
  await virtx(`vm update web --user-data ${daemon.root.at("other")}`);
  await tofu.write("{ kind: secret, name: s, cloud_init: password, value: another }", "secret.yaml");
  await virtx(`apply ${daemon.root.at("site/secret.yaml")} --yes`);
  const output = await applied();
  assert.ok(output.includes("0 added, 2 changed") && !output.includes("s3cr3t"));
  await tofu.assertNoChanges();
});

Deno.test("a VM outlives its template, and a firewall group goes with its use", async () => {
  await using own = await site();
  const { virtx, tofu, write, names } = own;
  await virtx("vm create --name model --memory 64MiB --cpus 2 --disk size=1MiB --disk size=2MiB");
  await virtx("vm template model base");
  const group = (name: string, more = ""): string =>
    block(`resource "virtx_firewall" "${name}"`, `name = "${name}"`, more);
  const user = (groups: string): string =>
    vm("web", `template = "base"\n${block("net", 'managed = "lan"', `firewall = [${groups}]`)}`);
  await write(
    group("a", "lifecycle { create_before_destroy = true }"),
    group("b"),
    user("virtx_firewall.a.name, virtx_firewall.b.name"),
  );
  await tofu.apply();
  await virtx("image delete base --yes");
  await write(group("b"), user("virtx_firewall.b.name"));
  assert.deepEqual(await tofu.apply(), ["delete virtx_firewall.a", "update virtx_vm.web"]);
  const { cpus, disks } = await own.get("web");
  assert.deepEqual([cpus.cores, disks.length], [2, 2]);
  await write(user(""));
  assert.match(await tofu.fails("tofu apply -auto-approve"), /used by web\..*create_before_destroy/);
  await write(group("b"), user("virtx_firewall.b.name"));
  await tofu.must("tofu destroy -auto-approve");
  assert.equal(await names("vm list"), "model test");
});

/** A configuration of every kind. */
function everyKind(): readonly string[] {
  const named = (type: string, ...lines: string[]): string =>
    block(`resource "virtx_${type}" "x"`, 'name = "x"', ...lines);
  return [
    named("image", 'from = "/vms/ds/os.qcow2"'),
    named("network"),
    named("address_set", 'addresses = ["192.0.2.0/24"]'),
    named("firewall", 'in { allow = "tcp:22" }'),
    named("preset", 'flags = { cpus = 2, disk = ["size=1MiB"] }'),
    named("port_forward", 'network = "lan"', "ports = 20443", "vm = virtx_vm.web.name"),
    named("backup_job", 'selector = "all"', 'schedule = "0 0 29 2 *"'),
    vm(
      "web",
      `state = "stopped"\n disk { image = virtx_image.x.name }\n${DISK}${LAN}cloud_init { user = "me" }`,
    ),
    vm("db", 'preset = virtx_preset.x.name\n state = "running"'),
  ];
}

const UNREFRESHED_PLAN_IS_EMPTY = "tofu plan -refresh=false -detailed-exitcode";

Deno.test(`a state of ${PREVIOUS_RELEASE.version} gives an empty plan, even without a refresh`, async () => {
  await using own = await site();
  await own.write(...everyKind());
  await own.tofu.must(`mkdir old && ln -s ${await versionBefore()} old/virtx`);
  await own.tofu.must("old/virtx --help"); // OpenTofu would not wait until it has unpacked itself
  // An executable only uses sockets below /run/virtxd.
  await own.signIn("old", "admin");
  const profile = `VIRTX_CONFIG=${own.daemon.root.at(".config/virtx/config.toml")} VIRTX_PROFILE=old`;
  await own.tofu.must(
    `${profile} VIRTX_API_SERVER=${own.daemon.url} VIRTX_PROGRAM=$PWD/old/virtx tofu apply -auto-approve`,
  );
  await own.tofu.must(UNREFRESHED_PLAN_IS_EMPTY);
  await own.tofu.assertNoChanges();
});

Deno.test("a state and a configuration of 0.4.0 give an empty plan", async () => {
  await using own = await site();
  const { virtx, tofu } = own;
  await own.write(...everyKind());
  await tofu.apply();
  // That release accepted a pool that does not exist.
  await own.write(...everyKind(), vm("typo", block("osdisk", 'size = "1MiB"', 'pool = "/vms/ds/fsat"')));
  const typo = await virtx("vm create typo --memory 64MiB --disk /vms/ds/fsat/typo/disk0.qcow2,size=1MiB -q");
  const present = await tofu.state();
  const uuid = typo.stdout.trim();
  present["virtx_vm.typo"] = { ...present["virtx_vm.db"], id: uuid, uuid };
  // Its provider has written this state for the same configuration. Only what a server chooses is replaced.
  const state = JSON.parse(fixture("releases/0.4.0/state.tfstate"));
  for (const { type, name, instances: [{ attributes }] } of state.resources) {
    for (const key of ["id", "uuid", "current_host", "network_id", "added"]) {
      if (key in attributes) attributes[key] = present[`${type}.${name}`][key];
    }
  }
  await tofu.write(JSON.stringify(state), "terraform.tfstate");
  assert.equal((await tofu.state())["virtx_vm.web"].net[0].mac, null);
  await tofu.assertNoChanges();
  // OpenTofu itself plans an update while the state lacks the mark of a sensitive attribute, even a null one.
  // A provider cannot add the mark to a state. Nothing else may differ, and nothing once a refresh is saved.
  const unrefreshed = await tofu.must("tofu plan -refresh=false -out=plan >&2 && tofu show -json plan");
  for (const { address, type, change } of JSON.parse(unrefreshed).resource_changes) {
    const isVm = type === "virtx_vm";
    assert.deepEqual(change.actions, [isVm ? "update" : "no-op"], address);
    assert.deepEqual(change.after, change.before, address);
    assert.deepEqual(
      change.after_sensitive,
      { ...change.before_sensitive, ...isVm && { user_data: true } },
      address,
    );
  }
  await tofu.must("tofu apply -refresh-only -auto-approve");
  await tofu.must(UNREFRESHED_PLAN_IS_EMPTY);
  await virtx("vm kill db --yes");
  await virtx("vm update db --cpus 1");
  assert.deepEqual(await tofu.apply(), ["update virtx_vm.db"]);
  const { mac } = (await tofu.state())["virtx_vm.web"].net[0];
  assert.ok((await virtx("vm export web")).stdout.includes(`mac: ${mac}\n`), mac);
});
