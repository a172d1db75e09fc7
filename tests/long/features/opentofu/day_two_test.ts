// SPDX-License-Identifier: GPL-2.0-or-later
/** Real OpenTofu after the first apply: generated values, replacements, secrets and an old state. */
import assert from "node:assert/strict";
import { fixture } from "../../../support/fixtures.ts";
import { Workspace } from "../../../support/opentofu.ts";
import { run } from "../../../support/run.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying } from "../../../unit/cli/apply/support/applying.ts";

const vm = (name: string, body: string, label = name): string =>
  `resource "virtx_vm" "${label}" {\n name = "${name}"\n memory { size = "64MiB" }\n ${body}\n}\n`;
const block = (type: string, ...lines: string[]): string => `${type} {\n${lines.join("\n")}\n}\n`;
const DISK = 'disk { size = "1MiB" }\n';
const LAN = 'net { managed = "lan" }\n';

/** A daemon with the images v1 and v2 and the network lan, and a workspace for it. */
async function site() {
  const daemon = await SecuredDaemon.start();
  const { virtx, names } = applying(daemon);
  await run("qemu-img", "create", "-q", "-f", "qcow2", daemon.root.at("ds/os.qcow2"), "1M");
  for (const name of ["v1", "v2"]) await virtx(`image add ${name} /vms/ds/os.qcow2`);
  await virtx("network create lan --subnet 10.70.0.0/24");
  const tofu = await Workspace.local(daemon.root.at("site"), `unix:${daemon.socket}`);
  return {
    ...{ daemon, virtx, names, tofu },
    write: (...parts: string[]) => tofu.write(parts.join("\n"), "site.tf"),
    get: async (name: string) => JSON.parse((await virtx(`vm export ${name} -o json`)).stdout),
    [Symbol.asyncDispose]: () => daemon[Symbol.asyncDispose](),
  };
}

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

/** A configuration of every kind. */
function everyKind(...jobSettings: readonly string[]): readonly string[] {
  const named = (type: string, ...lines: string[]): string =>
    block(`resource "virtx_${type}" "x"`, 'name = "x"', ...lines);
  return [
    named("image", 'from = "/vms/ds/os.qcow2"'),
    named("network"),
    named("address_set", 'addresses = ["192.0.2.0/24"]'),
    named("firewall", 'in { allow = "tcp:22" }'),
    named("preset", 'flags = { cpus = 2, disk = ["size=1MiB"] }'),
    named("port_forward", 'network = "lan"', "ports = 20443", "vm = virtx_vm.web.name"),
    named("backup_job", 'selector = "all"', 'schedule = "0 0 29 2 *"', ...jobSettings),
    vm(
      "web",
      `state = "stopped"\n disk { image = virtx_image.x.name }\n${DISK}${LAN}cloud_init { user = "me" }`,
    ),
    vm("db", 'preset = virtx_preset.x.name\n state = "running"'),
  ];
}

const UNREFRESHED_PLAN_IS_EMPTY = "tofu plan -refresh=false -detailed-exitcode";

Deno.test("a state and a configuration of 0.4.0 give an empty plan", async () => {
  await using own = await site();
  const { virtx, tofu } = own;
  await own.write(...everyKind('pool = "/vms"')); // only a new job has to name it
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
