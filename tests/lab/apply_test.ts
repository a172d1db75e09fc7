// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost, DESK } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const WEB = `
kind: stack
name: shop
---
name: web
state: running
cpus: { model: maximum }
memory: 64MiB
disks: [{ size: 1MiB }]
---
kind: firewall
name: web
rules: [{ direction: in, protocol: tcp, ports: [80] }]
`;

const DB = `
name: db
state: stopped
memory: 96MiB
disks: [{ size: 1MiB }]
---
kind: backup-job
name: nightly
pool: /vms
selector: name=db
schedule: "0 0 29 2 *"
`;

Deno.test("apply makes the cluster match its files", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const { host } = desk;
  await desk.must("mkdir shop && virtx vm create --name other --memory 64MiB --disk size=1MiB");

  const write = (file: string, stdin: string) => host.exec(["tee", `${DESK}/shop/${file}`], { stdin });
  /** Returns what differed, such as "create vm web". */
  const apply = async (flags = "", exitCode = 0) => {
    const { code, stdout, stderr } = await desk.sh(`virtx apply shop ${flags} -o json`);
    assert.equal(code, exitCode, stderr + stdout);
    const results: { action: string; kind: string; name: string }[] = JSON.parse(stdout);
    return results.map(({ action, kind, name }) => `${action} ${kind} ${name}`).sort();
  };
  /** The domains in libvirt by their titles. A running one has the ID of its QEMU. */
  const domains = async () => {
    const all = await desk.must("virsh list --all --uuid | xargs -n 1 virsh dumpxml");
    const xmls = all.match(/^<domain [^]*?^<\/domain>/gm) ?? [];
    return Object.fromEntries(xmls.map((xml) => [/<title>(.*)</.exec(xml)?.[1], xml]));
  };
  const guestId = (xml: string) => /^<domain [^>]*id='(\d+)'/.exec(xml)?.[1];
  const diskSizes = async (xml: string) => {
    const sizes = [];
    for (const [, path = ""] of xml.matchAll(/<source file='([^']+)'/g)) {
      sizes.push(/virtual size: (\d+ \w+)/.exec(await host.exec(["qemu-img", "info", "-U", path]))?.[1]);
    }
    return sizes;
  };
  const listed = async (kind: string) => JSON.parse(await desk.must(`virtx ${kind} list -o json`));

  await step("the first run creates everything", async () => {
    await write("web.yaml", WEB);
    await write("db.yaml", DB);
    assert.deepEqual(
      await apply(),
      ["create backup-job nightly", "create firewall web", "create vm db", "create vm web"],
    );
    const { web, db } = await domains();
    assert.ok(guestId(web));
    assert.equal(guestId(db), undefined);
    assert.match(db, /<currentMemory unit='KiB'>98304</);
    assert.deepEqual(await diskSizes(web), ["1 MiB"]);
    assert.deepEqual((await listed("backup job"))[0].selector, { name: "db" });
  });

  await step("the second run changes nothing", async () => {
    const before = await domains();
    assert.deepEqual(await apply("--prune --yes"), []);
    assert.deepEqual(await domains(), before);
  });

  await step("a dry run only shows changes, and a run makes them without a restart", async () => {
    await write(
      "web.yaml",
      WEB.replace("{ size: 1MiB }", "{ size: 2MiB }, { size: 3MiB }").replace("80", "443"),
    );
    await write("db.yaml", DB.replace("96MiB", "128MiB"));
    const changes = ["update firewall web", "update vm db", "update vm web"];
    const before = await domains();
    assert.deepEqual(await apply("--dry-run", 2), changes);
    assert.deepEqual(await domains(), before);
    assert.deepEqual(await apply(), changes);
    const { web, db } = await domains();
    assert.equal(guestId(web), guestId(before.web));
    assert.deepEqual(await diskSizes(web), ["2 MiB", "3 MiB"]);
    assert.match(db, /<currentMemory unit='KiB'>131072</);
    assert.deepEqual((await listed("firewall"))[0].rules[0].ports.map(String), ["443"]);
  });

  await step("only --prune deletes what the files have dropped, and only in their stack", async () => {
    await desk.must("rm shop/db.yaml");
    const { db, ...others } = await domains();
    await apply();
    assert.deepEqual(await domains(), { db, ...others });
    assert.deepEqual(await apply("--prune --yes"), ["delete backup-job nightly", "delete vm db"]);
    assert.deepEqual(await domains(), others);
    assert.deepEqual(Object.keys(others).sort(), ["other", "web"]);
    assert.deepEqual(await listed("backup job"), []);
  });

  await step("a pruned VM comes back from the trash with its disk", async () => {
    await desk.must("virtx trash restore db");
    assert.deepEqual(await diskSizes((await domains()).db), ["1 MiB"]);
  });
});
