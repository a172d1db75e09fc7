// SPDX-License-Identifier: GPL-2.0-or-later
/** Real OpenTofu against the daemon on libvirt's test driver. The long tests have real guests. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readDefinition } from "../../../../lib/cli/definition/read.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { REQUIRED_PROVIDERS, Workspace } from "../../../support/opentofu.ts";
import { run } from "../../../support/run.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying } from "../../../unit/cli/apply/support/applying.ts";
import { canGetTofu } from "../../../../scripts/test/opentofu.ts";

const isSkipped = !await canGetTofu();

function test(name: string, fn: (t: Deno.TestContext) => Promise<void>): void {
  Deno.test({
    name: isSkipped ? `${name} (needs micromamba or VIRTX_TEST_TOFU)` : name,
    ignore: isSkipped,
    fn,
  });
}

const vm = (name: string, more = "", label = name) => `
resource "virtx_vm" "${label}" {
  name = "${name}"
  memory { size = "64MiB" }
  disk { size = "1MiB" }
  ${more}
}`;

const site = (imageUrl: string, checksum: string) => `${REQUIRED_PROVIDERS}
resource "virtx_image" "os" {
  name     = "os"
  from     = "${imageUrl}"
  checksum = "${checksum}"
}
resource "virtx_network" "lan" { name = "lan" }
resource "virtx_address_set" "office" {
  name      = "office"
  addresses = ["192.0.2.0/24"]
}
resource "virtx_firewall" "web" {
  name = "web"
  in { allow = "tcp:22@set:\${virtx_address_set.office.name}" }
  in {
    protocol = "tcp"
    ports    = [80, 443]
  }
}
resource "virtx_preset" "small" {
  name  = "small"
  flags = { memory = "64MiB", disk = ["size=1MiB", "size=2MiB"] }
}
resource "virtx_vm" "web" {
  name   = "web"
  custom = { tier = "web" }
  memory { size = "1GiB" }
  disk {
    name  = "root"
    image = virtx_image.os.name
    size  = "4MiB"
  }
  net {
    managed  = virtx_network.lan.name
    firewall = [virtx_firewall.web.name]
  }
}
resource "virtx_vm" "db" {
  name   = "db"
  state  = "running"
  preset = virtx_preset.small.name
}
resource "virtx_port_forward" "https" {
  name    = "https"
  network = virtx_network.lan.name
  ports   = 20443
  vm      = virtx_vm.web.uuid
}
resource "virtx_backup_job" "nightly" {
  name     = "nightly"
  pool     = "/vms"
  selector = "all"
  schedule = "0 0 29 2 *"
  exclude  = [virtx_vm.db.name]
  keep { daily = 7 }
}
resource "virtx_snapshot_job" "hourly" {
  name     = "hourly"
  only     = [virtx_vm.web.name]
  schedule = "0 0 29 2 *"
  keep { last = 3 }
}
resource "virtx_team" "blue" {
  name = "blue"
  scope {
    networks = [virtx_network.lan.name]
    limits { memory = "8GiB" }
  }
}
resource "virtx_user" "ada" {
  name = "ada"
  role = "operator"
  team = virtx_team.blue.name
}`;

test("OpenTofu manages a site", async (t) => {
  const step = dependentSteps(t);
  await using daemon = await SecuredDaemon.start();
  const { root } = daemon;
  const { virtx, names } = applying(daemon);
  const tofu = await Workspace.local(root.at("site"), `unix:${daemon.socket}`);
  await run("qemu-img", "create", "-q", "-f", "qcow2", root.at("os.qcow2"), "1M");
  const image = await Deno.readFile(root.at("os.qcow2"));
  await using mirror = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(image),
  );
  const url = `http://127.0.0.1:${mirror.addr.port}/os.qcow2?signature=s3cr3t`;
  let config = site(url, createHash("sha256").update(image).digest("hex"));
  const edited = (from: string, to: string) => {
    assert.ok(config.includes(from), from);
    return config.replace(from, to);
  };
  const get = async (name: string) => JSON.parse((await virtx(`vm export ${name} -o json`)).stdout);

  await step("it creates every kind, and the second plan is empty", async () => {
    await tofu.write(config);
    assert.equal((await tofu.apply()).filter((done) => done.startsWith("create ")).length, 12);
    assert.match((await virtx("team list")).stdout, /blue +ada +team=blue, at most 8 ?GiB/);
    await tofu.assertNoChanges();
    assert.equal(await names("vm list -l name=db,state=running"), "db");
    assert.equal((await get("db")).disks.length, 2);
    const { "virtx_vm.web": web } = await tofu.state();
    assert.equal((await virtx("vm list --name web -o template={uuid}")).stdout.trim(), web.id);
    assert.equal(web.current_host, await names("host list"));
    assert.equal(await tofu.must("ls .terraform/virtx"), "");
  });

  await step("a plan warns of a widening of rights, and refuses an empty team", async () => {
    await tofu.write(edited("networks = [virtx_network.lan.name]", 'networks = ["*"]'));
    assert.match(await tofu.must("tofu plan"), /widens rights[^]*"blue" may connect VMs to every bridge/);
    await tofu.write(edited("team = virtx_team.blue.name", 'team = ""'));
    assert.match(await tofu.fails("tofu plan"), /team has no value/);
    await tofu.write(config);
  });

  await step("a snapshot and another spelling of a size are no drift", async () => {
    await virtx("snapshot create web before");
    await tofu.write(config = edited('"1GiB"', '"1024MiB"'));
    await tofu.assertNoChanges();
    await virtx("snapshot delete web before --yes");
  });

  await step("drift is shown and undone, and a renamed VM is still the same", async () => {
    await virtx("vm update web --memory 2GiB --name renamed");
    await virtx("vm create --name web --memory 64MiB --disk path=/vms/ds/other.qcow2,size=1MiB");
    assert.match(await tofu.fails("tofu plan"), /Cannot update vm "web".*already exists/);
    await virtx("vm delete web --storage --now --yes");
    await virtx("backup job set nightly --disable");
    await virtx("vm kill db --yes");
    assert.match((await tofu.sh("tofu plan")).stdout, /"memory is 2 GiB, but should be 1 GiB"/);
    assert.deepEqual(await tofu.apply(), [
      "update virtx_backup_job.nightly",
      "update virtx_snapshot_job.hourly",
      "update virtx_vm.db",
      "update virtx_vm.web",
    ]);
    assert.equal((await get("web")).memory, "1GiB");
    await tofu.assertNoChanges();
  });

  await step("a change is made in place", async () => {
    const { id } = (await tofu.state())["virtx_vm.web"];
    config = edited('size  = "4MiB"', 'size  = "8MiB"');
    await tofu.write(config = edited('name   = "web"', 'name   = "www"'));
    assert.deepEqual(await tofu.apply(), ["update virtx_snapshot_job.hourly", "update virtx_vm.web"]);
    assert.match((await virtx("export --kind snapshot-job")).stdout, /only:\s+(- |\[ ?)www/);
    assert.equal((await get(id)).name, "www");
    assert.equal((await get(id)).disks[0].size, "8MiB");
    await tofu.assertNoChanges();
  });

  await step("the plan refuses what cannot be, and names the attribute", async () => {
    await run("qemu-img", "create", "-q", "-f", "qcow2", root.at("ds/next.qcow2"), "1M");
    await virtx("image add next /vms/ds/next.qcow2");
    for (
      const [from, to, error] of [
        ['"8MiB"', '"2MiB"', /size = "2MiB".* disk\[0\]/],
        ['"8MiB"', "20", /disk\[0\]\.size must have a unit/],
        ["virtx_image.os.name", '"next"', /disk\[0\]\.image cannot be changed in place/],
        ['name = "lan"', 'name = "wan"', /name cannot be changed/],
        ['checksum = "', 'checksum = "0', /checksum cannot be changed/],
        ['"running"', '"runing"', /state must be one of running, stopped/],
        ['size = "1024MiB"', 'sice = "1GiB"', /"sice" is not expected/],
      ] as const
    ) {
      await tofu.write(edited(from, to));
      assert.match(await tofu.fails("tofu plan"), error);
    }
  });

  await step("a create never adopts, but an import does", async () => {
    await virtx("vm create --name mine --memory 64MiB --disk size=1MiB");
    await virtx("firewall create mine --in tcp:22");
    config += `${
      vm("mine")
    }\nresource "virtx_firewall" "mine" {\n name = "mine"\n in { allow = "tcp:22" }\n}`;
    await tofu.write(config);
    const errors = await tofu.fails("tofu apply -auto-approve");
    const uuid = /name is taken.* by the ID "([\w-]{36})"/.exec(errors)?.[1] ?? assert.fail(errors);
    assert.match(errors, /by the ID "mine"/);
    const before = await get("mine");
    await tofu.must(`tofu import virtx_vm.mine ${uuid} && tofu import virtx_firewall.mine mine`);
    await tofu.apply();
    assert.deepEqual(await get("mine"), before);
    await tofu.assertNoChanges();
  });

  await step("a generated configuration matches what was imported, for every kind", async () => {
    const other = await Workspace.local(root.at("other"), `unix:${daemon.socket}`);
    const objects = Object.entries(await tofu.state()).filter(([address]) =>
      !address.startsWith("virtx_image")
    );
    const imports = objects.map(([address, { id }]) => `import {\n to = ${address}\n id = "${id}"\n}`);
    await other.write(`provider "virtx" {}\n${imports.join("\n")}`, "imports.tf");
    assert.match(
      await other.must("tofu plan -generate-config-out=generated.tf"),
      /13 to import, 0 to add, 0 to change/,
    );
  });

  await step("data sources read VMs, hosts, images, networks and pools", async () => {
    await tofu.write(
      `data "virtx_vm" "www" { name = "www" }
      data "virtx_vms" "web" { selector = "tier=web" }
      data "virtx_hosts" "all" {}
      data "virtx_host" "first" { name = data.virtx_hosts.all.hosts[0].name }
      data "virtx_image" "next" { name = "next" }
      data "virtx_images" "all" {}
      data "virtx_network" "lan" { name = "lan" }
      data "virtx_pools" "all" {}`,
      "data.tf",
    );
    assert.deepEqual(await tofu.apply(), []);
    const state = await tofu.state();
    assert.equal(state["data.virtx_vm.www"].memory.size, "1GiB");
    assert.deepEqual(state["data.virtx_vms.web"].vms.map(({ uuid }: { uuid: string }) => uuid), [
      state["virtx_vm.web"].id,
    ]);
    assert.equal(state["data.virtx_host.first"].state, "active");
    assert.equal(state["data.virtx_image.next"].size_mib, 1);
    assert.deepEqual(state["data.virtx_images.all"].names, ["next", "os"]);
    assert.match(state["data.virtx_network.lan"].subnet, /\/24$/);
    assert.deepEqual(state["data.virtx_pools.all"].names, []);
    await tofu.must("rm data.tf");
  });

  await step("a VM that was deleted by hand is created anew", async () => {
    await virtx("vm delete mine --storage --yes");
    assert.deepEqual(await tofu.apply(), ["create virtx_vm.mine"]);
    assert.deepEqual(await tofu.apply("-replace=virtx_vm.mine"), [
      "create virtx_vm.mine",
      "delete virtx_vm.mine",
    ]);
  });

  await step("the plan of a destroy refuses a protected VM, before anything is stopped", async () => {
    await tofu.write(edited('name   = "db"', 'name   = "db"\n  deletion_protection = true'));
    await tofu.apply();
    assert.match(await tofu.fails("tofu destroy -auto-approve"), /Cannot delete vm "db".*protect/);
    assert.equal(await names("vm list -l name=db,state=running"), "db");
    assert.equal(await names("backup job list"), "nightly");
    await tofu.write(config);
    assert.deepEqual(await tofu.apply(), ["update virtx_vm.db"]);
  });

  await step("destroy uses the trash, and no log has the image's secret", async () => {
    const output = await tofu.must("TF_LOG=trace TF_LOG_PATH=log tofu destroy -auto-approve && cat log");
    assert.doesNotMatch(output, /s3cr3t/);
    assert.equal(await names("vm list"), "test");
    assert.equal(await names("image list"), "next");
    for (const kind of ["network", "firewall", "preset", "backup job", "snapshot job", "team", "user"]) {
      assert.equal(await names(`${kind} list`), "");
    }
    await virtx("trash restore db");
  });
});

test("what someone else makes under the same name is never taken", async () => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, names } = applying(daemon);
  const tofu = await Workspace.local(daemon.root.at("site"), `unix:${daemon.socket}`);
  await tofu.write('resource "virtx_network" "lan" { name = "lan" }', "site.tf");
  await tofu.apply();
  await virtx("network delete lan");
  await virtx("network create lan");
  assert.match(await tofu.fails("tofu plan"), /name is taken/);
  assert.match(await tofu.fails("tofu destroy -auto-approve"), /name is taken/);
  await tofu.must("tofu destroy -auto-approve -refresh=false");
  assert.equal(await names("network list"), "lan");

  await using mirror = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response("other"),
  );
  const from = `http://127.0.0.1:${mirror.addr.port}/os.qcow2`;
  await tofu.write(
    `resource "virtx_image" "os" {\n name = "os"\n from = "${from}"\n checksum = "${"0".repeat(64)}"\n}`,
    "site.tf",
  );
  assert.match(await tofu.fails("tofu apply -auto-approve"), /Cannot create image "os"/);
  assert.equal(await tofu.must("ls .terraform/virtx"), "");
});

test("a generation ID from vm modernize is no drift, and outlasts other changes", async () => {
  await using daemon = await SecuredDaemon.start();
  const { virtx } = applying(daemon);
  const tofu = await Workspace.local(daemon.root.at("site"), `unix:${daemon.socket}`);
  const genid = async () => JSON.parse((await virtx("vm export dc -o json")).stdout).genid;
  await tofu.write(vm("dc", 'os = "windows"'), "vms.tf");
  await tofu.apply();
  await virtx("vm modernize dc");
  const added = await genid();
  assert.ok(added);
  await tofu.assertNoChanges();
  await virtx("vm update dc --memory 128MiB");
  assert.doesNotMatch(await tofu.must("tofu plan"), /genid/);
  assert.deepEqual(await tofu.apply(), ["update virtx_vm.dc"]);
  assert.equal(await genid(), added);
});

test("a token's scope holds for OpenTofu", async () => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, names, signIn } = applying(daemon);
  const token = await signIn("blue", "operator --custom team=blue --max-vms 1");
  const tofu = await Workspace.local(daemon.root.at("site"), daemon.url);
  await tofu.write(daemon.authority.certificate, "ca.pem");
  await tofu.write(`${REQUIRED_PROVIDERS}
    provider "virtx" {
      token          = "${token}"
      ca_certificate = file("ca.pem")
    }`);

  await tofu.write(vm("one"), "vms.tf");
  const output = await tofu.must("TF_LOG=trace TF_LOG_PATH=log tofu apply -auto-approve && cat log");
  assert.ok(!output.includes(token));
  assert.equal(await names("vm list -l team=blue"), "one");
  await tofu.assertNoChanges();

  await tofu.write(vm("one") + vm("two"), "vms.tf");
  assert.match(
    await tofu.fails("tofu plan"),
    /Cannot create vm "two".*VM quota exceeded: 1 requested, 0 of 1 left/,
  );

  // A successor does not count beside its predecessor, and only a dry run may name one.
  await tofu.write(vm("one"), "vms.tf");
  assert.deepEqual(await tofu.apply("-replace virtx_vm.one"), ["create virtx_vm.one", "delete virtx_vm.one"]);
  using client = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
  const statusOf = async (replaced: string, isDryRun: boolean): Promise<number> => {
    const uuid = (await virtx(`vm list --name ${replaced} -o template={uuid}`)).stdout.trim();
    const vmdef = readDefinition({ name: "two", memory: "64MiB", disks: [{ size: "1MiB" }] }, "");
    const answer = await fetch(`${daemon.url}/vms?replaces=${uuid}&dry_run=${isDryRun}`, {
      client,
      method: "POST",
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
      body: JSON.stringify({ vmdef, host: "" }),
    });
    await answer.body?.cancel();
    return answer.status;
  };
  assert.deepEqual(
    [await statusOf("one", true), await statusOf("one", false), await statusOf("test", true)],
    [200, 400, 403],
  );

  // The same token, from the CLI's profile.
  await tofu.write(REQUIRED_PROVIDERS);
  const withProfile = `VIRTX_CONFIG=${daemon.root.at(".config/virtx/config.toml")} VIRTX_PROFILE=blue`;
  await tofu.must(`rm vms.tf && ${withProfile} tofu destroy -auto-approve`);
  assert.equal(await names("vm list"), "test");
});

test("the next run finishes one that was killed", async () => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, names } = applying(daemon);
  using client = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket } });
  /** While it is set, changes reach the daemon, but their answers are lost. */
  let holding: PromiseWithResolvers<void> | undefined = Promise.withResolvers();
  let held = 0;
  await using proxy = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { pathname, search } = new URL(request.url);
    const { method, headers } = request;
    const body = method === "GET" ? null : await request.bytes();
    const answer = await fetch(`http://localhost${pathname}${search}`, { method, headers, body, client });
    const bytes = await answer.bytes();
    if (holding && headers.has("idempotency-key")) {
      held++;
      await holding.promise;
    }
    return new Response(bytes.length > 0 ? bytes : null, answer);
  });
  const tofu = await Workspace.local(daemon.root.at("site"), `http://127.0.0.1:${proxy.addr.port}`);
  await tofu.write(
    `${vm("web", 'state = "running"')}\nresource "virtx_network" "lan" { name = "lan" }`,
    "site.tf",
  );

  const killed = tofu.sh("echo $$ > pid; exec tofu apply -auto-approve");
  const exists = async () => held === 2 && await names("vm list --name web") === "web" || undefined;
  await until("the daemon to create both", exists, 45_000);
  await tofu.must("kill -KILL $(cat pid)");
  await killed;
  const uuid = (await virtx("vm list --name web -o template={uuid}")).stdout.trim();
  const providers = `grep -lsa 'HOME=${
    daemon.root.at("site")
  }' /proc/*/environ | xargs -r dirname | sed 's,$,/cmdline,' | xargs -r grep -lsa 'provider.serv[e]'`;
  await until(
    "the provider to end",
    async () => (await tofu.sh(providers)).stdout === "" || undefined,
    60_000,
  );
  holding.resolve();
  holding = undefined;

  // Another working directory has no proof that they are its own.
  assert.match(
    await tofu.fails("cp -a .terraform copy && rm -r copy/virtx && TF_DATA_DIR=copy tofu plan"),
    /is taken/,
  );
  assert.deepEqual(await tofu.apply(), ["create virtx_network.lan", "create virtx_vm.web"]);
  assert.equal((await tofu.state())["virtx_vm.web"].id, uuid);
  assert.equal(await names("vm list -l name=web,state=running"), "web");
  await tofu.assertNoChanges();
});
