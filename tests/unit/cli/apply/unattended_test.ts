// SPDX-License-Identifier: GPL-2.0-or-later
/** What a pipeline relies on: the lock, the check of the whole, the trash and ownership. */
import assert from "node:assert/strict";
import { StackLock } from "../../../../lib/cli/apply/lock.ts";
import { ApiClient } from "../../../../lib/http/client.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { run } from "../../../support/run.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying, stack, vm } from "./support/applying.ts";

const network = (name: string, subnet = ""): string =>
  `kind: network\nname: ${name}\n${subnet && `subnet: ${subnet}\n`}`;
const group = (name: string, more = ""): string => `kind: firewall\nname: ${name}\n${more}\n`;

Deno.test("apply, unattended", async (t) => {
  await using daemon = await SecuredDaemon.start();
  using api = new ApiClient({ address: `unix:${daemon.socket}` });
  const { root } = daemon;
  const { virtx, names, apply, converge, signIn } = applying(daemon);
  const json = async (line: string) => JSON.parse((await virtx(`${line} -o json`)).stdout);
  const definition = async (name: string) =>
    JSON.parse((await virtx(`vm export ${name} --format json`)).stdout);
  const refused = async (
    documents: readonly string[],
    expected: readonly RegExp[],
    flags = "--prune --yes",
  ) => {
    const { stderr } = await apply(documents, flags, 64);
    for (const mistake of expected) assert.match(stderr, mistake);
    assert.equal(stderr.match(/^ {2}\S/gm)?.length, expected.length, stderr);
  };

  const ageLocks = (): void => {
    const locks = root.at(".virtxd/stack-locks");
    for (const key of Deno.readDirSync(locks)) {
      for (const { name } of Deno.readDirSync(`${locks}/${key.name}`)) {
        const then = new Date(Date.now() - 21_000);
        Deno.utimeSync(`${locks}/${key.name}/${name}`, then, then);
      }
    }
  };

  await t.step(
    "a second apply waits for the lock, names its holder, and takes it once it has expired",
    async () => {
      const path = `/stack-locks/${crypto.randomUUID()}?stack=busy`;
      const files = [stack("busy"), group("busy")];
      await api.request("POST", path, { client: "pipeline 7" });
      const { stderr } = await apply(files, "--lock-timeout 50ms", 5);
      assert.match(stderr, /Waiting for another apply of stack "busy": local \(pipeline 7\) has held/);
      assert.equal(await names("firewall list"), "");
      await apply(files, "--dry-run", 2);
      await apply([stack("idle")], "--lock-timeout 0s");

      await api.request("PUT", path);
      ageLocks();
      assert.equal(await converge(files, "--lock-timeout 0s"), "create firewall/busy");
      await assert.rejects(api.request("PUT", path), { code: "stack_locked" });

      const racing = await Promise.allSettled(
        [1, 2, 3, 4].map((client) =>
          api.request("POST", `/stack-locks/${crypto.randomUUID()}?stack=race`, { client: `${client}` })
        ),
      );
      assert.equal(
        racing.filter(({ status }) => status === "fulfilled").length,
        1,
      );
    },
  );

  await t.step("a run that has lost its lock stops", async () => {
    const file = root.at("lost.yaml");
    await Deno.writeTextFile(file, [stack("lost"), group("first"), vm("second")].join("---\n"));
    // The client is suspended once it has printed its plan, and another one takes the lock meanwhile.
    const { now } = Date;
    const { confirm } = StackLock.prototype;
    using _ = replaced(StackLock.prototype, "confirm", async function (this: StackLock) {
      ageLocks();
      await api.request("POST", `/stack-locks/${crypto.randomUUID()}?stack=lost`, { client: "next" });
      using _ = replaced(Date, "now", () => now() + 21_000);
      await confirm.call(this);
    });
    assert.match((await virtx(`apply ${file}`, 5)).stderr, /Stopped: cannot keep the lock of stack "lost"/);
    assert.deepEqual([await names("firewall list"), await names("vm list -l name=second")], ["busy", ""]);
  });

  await t.step("a team cannot lock others out of their stack", async () => {
    const headers = { authorization: `Bearer ${await signIn("red", "operator -l custom.team=red")}` };
    using red = new ApiClient({ address: daemon.url, authorities: daemon.authority.certificate });
    for (const name of ["busy", "red"]) {
      await red.request(
        "POST",
        `/stack-locks/${crypto.randomUUID()}?stack=${name}`,
        { client: "x" },
        { headers },
      );
    }
    await converge([stack("busy")], "--lock-timeout 0s --prune --yes");
    await apply([stack("red")], "--lock-timeout 0s", 5);
    await apply([stack("busy")], "--lock-timeout 0s --profile red", 5);
  });

  await t.step("files that cannot work are refused before any change", async () => {
    await refused([
      stack("s"),
      network("one", "10.61.0.0/29"),
      network("two", "10.61.0.0/24"),
      network("auto"),
      group("ssh"),
      vm("a", "nets: [{managed: one, firewall: [shh]}]"),
      vm("b", "nets: [{managed: one, ip: 10.61.0.5}]"),
      vm("c", "nets: [{managed: one}]\ncloud_init: {address: 10.61.0.5/29}"),
      vm("d", "nets: [{managed: one, ip: 10.61.0.1}, {managed: auto, ip: 10.0.0.9}]"),
      vm("e", "nets: [{managed: none, firewall: [ssh]}]"),
      vm("f", `nets: [${Array(4).fill("{managed: one}")}]`),
      "name: one\nmemory: 64MiB\ndisks: [/vms/ds/one.qcow2]\nnets: [{managed: auto}]\n",
    ], [
      /network\/two: its subnet overlaps 10.61.0.0\/29 of network "one"/,
      /vm\/a: nets\[0\] needs firewall\/shh, .*ssh/,
      /vm\/c: nets\[0\] has the address 10.61.0.5, and so has b/,
      /vm\/d: nets\[0\] 10.61.0.1 is not an address for guests/,
      /vm\/d: nets\[1\] .*network "auto" must name its subnet/,
      /vm\/e: nets\[0\] needs network\/none/,
      /vm\/f: nets\[3\] gets no address/,
      /vm\/one: disks\[0\].*one.qcow2/,
    ]);
    assert.equal(await names("network list"), "");
  });

  const lan = [stack("s"), network("lan", "10.62.0.0/24")];
  const at = (name: string, last?: number, more = ""): string =>
    vm(name, `nets: [{managed: lan${last ? `, ip: 10.62.0.${last}` : ""}${more}}]\ncustom: {role: web}`);
  const addresses = async (): Promise<string> => {
    const { items } = Object((await api.request("GET", "/networks/lan/addresses")).body);
    return items.map((one: { name: string; addresses: string[] }) =>
      `${one.name}=${one.addresses[0]?.split(".")[3]}`
    ).join(" ");
  };
  const until = async (expected: string): Promise<void> => {
    for (let left = 200; left > 0 && await addresses() !== expected; left--) {
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    assert.equal(await addresses(), expected);
  };

  await t.step("fixed addresses come before assigned ones, and pass from VM to VM", async () => {
    await converge([...lan, at("auto"), at("a", 2), at("b", 3)]);
    await until("a=2 b=3 auto=4");
    await refused(
      [...lan, at("auto"), at("a", 4), at("b", 3)],
      [/wants 10.62.0.4 of VM auto, which was assigned/],
    );
    await refused([stack("t"), at("x", 2)], [/wants 10.62.0.2 of VM a, which is not in these files/]);
    const { mac } = (await definition("a")).nets[0];
    assert.equal(await converge([...lan, at("auto"), at("a", 3), at("b", 2)]), "update vm/a, update vm/b");
    await until("b=2 a=3 auto=4");
    assert.equal((await definition("a")).nets[0].mac, mac);

    const replaced = [...lan, at("auto"), at("c", 3, `, mac: "${mac}"`), at("b", 2)];
    assert.equal(await converge(replaced, "--prune --yes"), "delete vm/a, create vm/c");
    await until("b=2 c=3 auto=4");
    const reverted = [...lan, at("auto"), at("a", 3, `, mac: "${mac}"`), at("b", 2)];
    assert.equal(await converge(reverted, "--prune --yes"), "delete vm/c, restore vm/a");
    await until("b=2 a=3 auto=4");
  });

  await t.step("a group with tags is renamed, and what stays in use is not pruned", async () => {
    const tagged = (name: string): string => group(name, "tags: [role=web]");
    await converge([...lan, at("a", 3), tagged("old"), group("ssh")], "--prune --yes");
    assert.equal(
      await converge([...lan, at("a", 3), tagged("new"), group("ssh")], "--prune --yes"),
      "create firewall/new, delete firewall/old",
    );
    await virtx("vm create --name guest --memory 64MiB --disk 1MiB --net lan,firewall=ssh");
    await refused(
      [stack("s"), at("a", 3)],
      [
        /vm\/a: nets\[0\] needs network\/lan, which the files no longer declare/,
        /network\/lan: it is used by guest, outside these files/,
        /firewall\/ssh: it is used by guest/,
        /firewall\/new: it filters a by role=web/,
      ],
    );
  });

  await t.step("a pruned VM comes back with its disk, and is updated to its file", async () => {
    await converge([stack("p"), vm("db")]);
    const [{ uuid }] = await json("vm list -l name=db");
    const disk = root.at("ds/db/disk0.qcow2");
    await run("qemu-io", "-c", "write -P 7 0 4k", disk);
    await converge([stack("p")], "--prune --yes");
    await refused(
      [vm("db")],
      [/the trash has it as a VM of stack "p", which the files do not name/],
      "--restore",
    );
    assert.equal((await apply([vm("db")], "--dry-run", 2)).done, "create vm/db");

    const files = [stack("p"), vm("db", "cpus: 2\nstate: running")];
    assert.equal((await apply(files, "--dry-run", 2)).done, "restore vm/db");
    assert.equal(await converge(files), "restore vm/db");
    const [back] = await json("vm list -l name=db,state=running");
    assert.deepEqual([back.uuid, (await definition("db")).cpus.cores], [uuid, 2]);
    await run("qemu-io", "-c", "read -P 7 0 4k", disk);

    await converge([stack("p")], "--prune --yes");
    assert.equal(await converge([stack("p"), vm("db")], "--no-restore"), "create vm/db");
    assert.equal((await definition("db")).disks[0].path, "/vms/ds/db/disk1.qcow2");
    await converge([stack("p")], "--prune --yes");
    await refused(files, [/the trash has it several times: \S{36} \(deleted \S+\), \S{36} .*--no-restore/]);
    const { done, stderr } = await apply([stack("q"), vm("db")]);
    assert.equal(done, "create vm/db");
    assert.match(stderr, /warning: vm\/db gets new disks; the trash has an earlier one/);
  });

  await t.step("a VM that was deleted on purpose is rebuilt, unless --restore asks for it", async () => {
    const files = [stack("r"), vm("job")];
    const rebuild = async (flags: string = ""): Promise<string> => {
      await virtx("vm delete job --storage --yes");
      return (await apply(files, flags)).done;
    };
    await apply(files);
    assert.equal(await rebuild("--restore"), "restore vm/job");
    assert.deepEqual([await rebuild(), await rebuild()], ["create vm/job", "create vm/job"]);

    const [{ uuid }] = await json("vm list -l name=job");
    await apply([stack("r")], "--prune --yes");
    assert.equal((await apply(files)).done, "restore vm/job");
    assert.equal((await json("vm list -l name=job"))[0].uuid, uuid);

    await apply([stack("r")], "--prune --yes");
    await refused(files, [/the trash has it several times/], "--restore");
    await refused(files, [/cannot be combined/], "--restore --no-restore");
    await apply(files, "--no-restore");
    assert.equal(await rebuild(), "create vm/job", "an earlier pruning does not outweigh a deletion");
  });

  await t.step("a VM comes back if its entry is too old to say that it was pruned", async () => {
    await apply([stack("o"), vm("old")]);
    await apply([stack("o")], "--prune --yes");
    const { id } = (await json("trash list")).at(-1);
    const path = root.at(`ds/.virtxd/trash/${id}/info.json`);
    const { pruned, ...older } = JSON.parse(await Deno.readTextFile(path));
    assert.equal(pruned, true);
    await Deno.writeTextFile(path, JSON.stringify(older));
    assert.equal((await apply([stack("o"), vm("old")])).done, "restore vm/old");
  });

  await t.step("a disk that is declared again is new, and its old file is named", async () => {
    const files = (
      more: string,
    ): string[] => [`name: files\nmemory: 64MiB\ndisks: [{ size: 1MiB }${more}]\n`];
    assert.doesNotMatch((await apply(files(", { size: 2MiB }"))).stderr, /existing/);
    assert.doesNotMatch((await apply(files(""), "--yes")).stderr, /existing/);
    const { stderr } = await apply(files(", { size: 2MiB }"), "--dry-run", 2);
    assert.match(stderr, /gets a new disk, not the existing \/vms\/ds\/files\/disk1.qcow2/);
    assert.equal(await converge(files(", { path: /vms/ds/files/disk1.qcow2 }")), "update vm/files");
    await virtx("vm delete files --yes");
    assert.match((await apply(files(""))).stderr, /not the existing \/vms\/ds\/files\/disk0.qcow2/);
  });

  await t.step("other stacks are left alone, and what is ignored or not owned is named", async () => {
    const changed = [vm("db", "state: running"), group("ssh", "in: [any]")];
    await refused(
      [stack("other"), ...changed],
      [/vm\/db: it belongs to stack "q"/, /firewall\/ssh: it belongs to stack "s"/],
      "",
    );
    const single = await apply([vm("db", "cpus: 4"), group("ssh", "in: [any]")]);
    assert.equal(single.done, "update firewall/ssh, update vm/db");
    assert.match(
      single.stderr,
      /warning: in stack "s", .*: firewall\/ssh\nwarning: in stack "q", .*: vm\/db\n/,
    );
    const { stderr } = await apply([vm("db"), vm("stray")]);
    assert.match(stderr, /warning: in stack "q", which the files do not name .*: vm\/db\n/);
    assert.match(stderr, /warning: will be in no stack .*: vm\/stray\n/);
    assert.equal(
      await converge([vm("db", "cpus: 2"), vm("part")], "--stack q"),
      "update vm/db, create vm/part",
    );
    assert.equal(await converge([vm("db", "cpus: 3")], "--no-restore"), "update vm/db");
    await virtx("vm delete db --storage --yes");
    assert.equal((await apply([stack("q"), vm("db")], "--no-restore")).done, "create vm/db");
    await refused([vm("part")], [/--prune needs all files of a stack/], "--stack q --prune --yes");

    await Deno.mkdir(root.at("site"));
    for (const file of ["all.yaml", "web.yaml.j2", "README.md"]) {
      await Deno.writeTextFile(root.at(`site/${file}`), [stack("q"), vm("part"), vm("stray")].join("---\n"));
    }
    assert.deepEqual((await virtx(`apply ${root.at("site")}`)).stderr.trim().split("\n"), [
      "warning: ignored, since not .yaml, .json or .toml: site/web.yaml.j2",
      'warning: not in stack "q", so never pruned (--adopt adds them): vm/stray',
      'warning: in stack "q", but not in the files (--prune deletes them): vm/db',
    ]);
  });

  await t.step("rules take the CLI's texts, several subnets and a description", async () => {
    const rules = `
in:
  - tcp:80,443
  - { allow: tcp:22, remote: [10.0.0.0/8, "fd00::/8"], description: admins }
out: [udp:53@10.0.0.1]`;
    await converge([group("web", rules)]);
    await virtx("firewall update web --in icmp");
    assert.match(
      (await virtx("firewall get web")).stdout,
      /tcp:80,443\s+tcp:22@10.0.0.0\/8 \(admins\)\s+tcp:22@fd00::\/8 \(admins\)\s+icmp\s+Out\S*\s+udp:53@10.0.0.1/,
    );
    await converge([group("web", rules.replace(", description: admins", ""))]);
    assert.doesNotMatch((await virtx("firewall get web")).stdout, /admins/);
    await refused([
      group("a", "in: [tcp:80,443]"),
      group("b", "in: [{allow: any, remote: []}]"),
      group("c", rules.replace("53", "0")),
    ], [
      /a: in\[1\] lacks a protocol/,
      /b: in\[0\] has an empty list/,
      /a.yaml:15: firewall\/c: out\[0\].ports/,
    ], "");
  });

  await t.step("VMs share an anchor, a preset or a template, and an image needs no size", async () => {
    await run("qemu-img", "create", "-q", "-f", "qcow2", root.at("ds/os.qcow2"), "3M");
    const files = (memory: string) => [`
- { kind: image, name: os, from: /vms/ds/os.qcow2 }
- kind: preset
  name: small
  flags: { memory: ${memory}, cpu-model: maximum, image: os, custom: tier=web, net: bridge=br0 }
- x-base: &base { memory: 64MiB, disks: [{ image: os }] }
- { <<: *base, name: plain }
- { name: preset, preset: small, cpus: 2, custom: { team: a }, disks: [{ size: 5MiB }, { size: 1MiB }] }
`];
    const summary = async (name: string) => {
      const { memory, cpus, disks, custom = {}, nets = [] } = await definition(name);
      const sizes = disks.map(({ size }: { size: string }) => size);
      return [memory, cpus.cores, ...sizes, ...Object.values(custom), nets.length].join(" ");
    };
    await converge(files("64MiB"));
    assert.equal(await summary("plain"), "64MiB 1 3MiB 0");
    await virtx("vm update plain --disk /vms/ds/plain/disk0.qcow2,size=4MiB");
    assert.equal(await converge(files("96MiB")), "update preset/small, update vm/preset");
    assert.equal(await summary("preset"), "96MiB 2 5MiB 1MiB web os a 1");

    await run("qemu-io", "-c", "write -P 9 0 4k", root.at("ds/preset/disk0.qcow2"));
    await virtx("vm template preset gold");
    const copy = "template: gold\nmemory: 128MiB\ndisks: [{size: 8MiB}]\n";
    await converge([`name: copy\n${copy}`]);
    await Deno.writeTextFile(root.at("vm.yaml"), `x-a: &a {name: single}\n<<: *a\n${copy}`);
    await virtx(`vm create -f ${root.at("vm.yaml")}`);
    assert.match((await virtx(`vm update single -f ${root.at("vm.yaml")} -o json`)).stdout, /unchanged/);
    for (const name of ["copy", "single"]) {
      assert.equal(await summary(name), "128MiB 2 8MiB 1MiB web a gold 1");
      await run("qemu-io", "-c", "read -P 9 0 4k", root.at(`ds/${name}/disk0.qcow2`));
    }
    await refused([
      "name: a1\ntemplate: glod\n",
      "name: a2\npreset: big\n",
      vm("a3").replace("size: 1MiB", "image: so"),
    ], [
      /a.yaml:2: vm\/a1: template .*no template "glod".*gold/,
      /vm\/a2: preset .*no preset "big"/,
      /vm\/a3: disks\[0\] names the image "so", which does not exist/,
    ], "");
  });
});
