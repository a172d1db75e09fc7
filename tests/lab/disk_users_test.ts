// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Vmdef } from "../../lib/model/vm.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { ageRecords } from "./support/age_records.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const PATH = "/vms/ds/own1.qcow2";
/** The time limit for changes to arrive. */
const PATIENCE_MS = 60_000;

function vmdef(name: string, but: { man: 1; prov?: 1; size?: number }): Vmdef {
  return { ...SMALL_VMDEF, name, osdisk: disk(PATH, but) };
}

/**
 * Defines a VM on host 1 as other tools do.
 * @param source the type of its `<disk>` and what follows, up to the source
 * @returns its UUID, once the host has registered it and all hosts list it
 */
async function define(cluster: LabCluster, name: string, source: string): Promise<string> {
  const host = cluster.host(1);
  const xml = `<domain type='qemu'><name>${name}</name><memory unit='MiB'>64</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os><cpu mode='maximum'/><devices>
  <disk device='disk' ${source}<target dev='vda' bus='virtio'/></disk></devices></domain>`;
  await host.exec(["tee", "/tmp/other.xml"], { stdin: xml });
  await host.exec(["virsh", "define", "/tmp/other.xml"]);
  const uuid = await until("its host to hear of its name", async () => {
    return (await cluster.vms(1)).find(({ fields }) => fields.name === name)?.uuid;
  }, PATIENCE_MS);
  await until("the registry to have it", async () => {
    return (await host.run(["grep", "-rq", `<name>${name}<`, "/vms/xml"])).code === 0 || undefined;
  }, PATIENCE_MS);
  await cluster.agreed();
  return uuid;
}

Deno.test("a disk is in use as long as some VM has it", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, certified: true });
  await using cluster = await LabCluster.start(lab);
  await step("the disk of a VM that runs on another host is neither given away nor deleted", async () => {
    const [one, two] = [cluster.daemon(1), cluster.daemon(2)];
    const host = cluster.uuid(1);
    const vm = await one.json<string>("POST", "/vms", {
      vmdef: vmdef("own1", { man: 1, prov: 1, size: 8 }),
      host,
    });
    await one.json("POST", `/vms/${vm}/runstate/boot`, null);
    await cluster.agreed();
    const thief = { vmdef: vmdef("thief", { man: 1 }), host: cluster.uuid(2) };
    await assert.rejects(one.json("POST", "/vms", thief), {
      kind: "conflict",
      message: new RegExp(`belongs to VM "own1" \\(${vm}\\) of host virt1`),
    });
    await cluster.host(1).exec(["test", "-e", PATH]);
    await one.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
    await two.json("DELETE", `/vms/${vm}`, { deletestorage: true });
    assert.notEqual((await cluster.host(1).run(["test", "-e", PATH])).code, 0);
    const again = await two.json<string>("POST", "/vms", {
      vmdef: vmdef("own1", { man: 1, prov: 1, size: 8 }),
      host: cluster.uuid(2),
    });
    await two.json("DELETE", `/vms/${again}`, { deletestorage: true });
  });
  await cluster.settled();
  await step(
    "a disk that a running VM got by virsh alone is in use on other hosts, too, until it is off",
    async () => {
      const [host, one, two] = [cluster.host(1), cluster.daemon(1), cluster.daemon(2)];
      const [name, path] = ["busy", "/vms/ds/hot.qcow2"];
      const vm = await one.json<string>("POST", "/vms", {
        vmdef: vmdef(name, { man: 1, prov: 1, size: 8 }),
        host: cluster.uuid(1),
      });
      await one.json("POST", `/vms/${vm}/runstate/boot`, null);
      await cluster.agreed();
      await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", path, "8M"]);
      const thief = {
        vmdef: { ...SMALL_VMDEF, name: "thief", osdisk: disk(path, { man: 1 }) },
        host: cluster.uuid(2),
      };
      // The other host may not have heard that the last one is gone.
      const create = "/vms?duplicate_name=allow";
      const mine = await two.json<string>("POST", create, thief);
      const file = `/vms/xml/${cluster.uuid(1)}/.live/${vm}.xml`;
      const isTold = async () => (await host.run(["test", "-e", file])).code === 0;

      const options = ["--driver", "qemu", "--subdriver", "qcow2", "--targetbus", "virtio"];
      await host.exec(["virsh", "-q", "attach-disk", vm, path, "vdx", "--live", ...options]);
      await until("its host to tell", async () => await isTold() || undefined, PATIENCE_MS);
      await one.says("a guest has got a disk of another VM");
      await two.json("DELETE", `/vms/${mine}`, { deletestorage: true });
      await host.exec(["test", "-e", path]);

      const refused = {
        kind: "conflict",
        message: new RegExp(`belongs to VM "${name}" \\(${vm}\\)`),
      } as const;
      await assert.rejects(two.json("POST", create, thief), refused);
      await cluster.killDaemon(1);
      await ageRecords(host);
      await assert.rejects(two.json("POST", create, thief), refused);

      await cluster.startDaemon(1);
      await cluster.complete();
      await cluster.daemon(1).json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
      await until("its host to tell no more", async () => !await isTold() || undefined, PATIENCE_MS);
      await ageRecords(host);
      const again = await two.json<string>("POST", create, thief);
      await two.json("DELETE", `/vms/${again}`, { deletestorage: true });
      await assert.rejects(host.exec(["test", "-e", path]));
      await cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage: true });
    },
  );
  await cluster.settled();
  await step("the image to which virsh copies a disk is in use on other hosts, too", async () => {
    const [host, one] = [cluster.host(1), cluster.daemon(1)];
    const path = "/vms/ds/copy.qcow2";
    const vm = await one.json<string>("POST", "/vms?duplicate_name=allow", {
      vmdef: vmdef("copied", { man: 1, prov: 1, size: 8 }),
      host: cluster.uuid(1),
    });
    await one.json("POST", `/vms/${vm}/runstate/boot`, null);
    await cluster.agreed();
    const how = ["--format", "qcow2", "--transient-job", "--wait"];
    await host.exec(["virsh", "-q", "blockcopy", vm, PATH, "--dest", path, ...how]);
    const file = `/vms/xml/${cluster.uuid(1)}/.live/${vm}.xml`;
    const isTold = async () => (await host.run(["test", "-e", file])).code === 0 || undefined;
    await until("its host to tell", isTold, PATIENCE_MS);
    const thief = {
      vmdef: { ...SMALL_VMDEF, name: "thief", osdisk: disk(path, { man: 1 }) },
      host: cluster.uuid(2),
    };
    await assert.rejects(cluster.daemon(2).json("POST", "/vms?duplicate_name=allow", thief), {
      kind: "conflict",
      message: new RegExp(`belongs to VM "copied" \\(${vm}\\)`),
    });
    await host.exec(["virsh", "-q", "blockjob", vm, PATH, "--abort"]);
    await one.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
    await one.json("DELETE", `/vms/${vm}`, { deletestorage: true });
    await host.exec(["rm", path]);
  });
  await cluster.settled();
  await step(
    "a disk that other tools gave to a VM of this host, at once or for its next start, is in use",
    async () => {
      const [host, daemon] = [cluster.host(1), cluster.daemon(1)];
      const [name, path] = ["busy", "/vms/ds/hot.qcow2"];
      const vm = await daemon.json<string>("POST", "/vms", {
        vmdef: vmdef(name, { man: 1, prov: 1, size: 8 }),
        host: "",
      });
      await daemon.json("POST", `/vms/${vm}/runstate/boot`, null);
      await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", path, "8M"]);
      const options = ["--driver", "qemu", "--subdriver", "qcow2", "--targetbus", "virtio"];
      const thief = { vmdef: { ...SMALL_VMDEF, name: "thief", osdisk: disk(path, { man: 1 }) }, host: "" };
      // As libvirt tells when it is asked, or as its event has told before.
      const refused = {
        kind: "conflict",
        message: new RegExp(`(belongs to )?VM "${name}" \\(${vm}\\)( uses disk)?`),
      };
      const mine = await daemon.json<string>("POST", "/vms", thief);
      await host.exec(["virsh", "-q", "attach-disk", vm, path, "vdx", "--live", ...options]);
      await daemon.json("DELETE", `/vms/${mine}`, { deletestorage: true });
      await host.exec(["test", "-e", path]); // which the running VM has
      for (const asked of ["/vms", "/vms?dry_run=true"]) {
        const answer = daemon.json<{ fits?: boolean }>("POST", asked, thief);
        if (asked === "/vms") await assert.rejects(answer, refused);
        else assert.equal((await answer).fits, false);
      }
      // It has no system that would let go of a disk.
      await daemon.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
      await host.exec(["virsh", "-q", "attach-disk", vm, path, "vdx", "--config", ...options]);
      await assert.rejects(daemon.json("POST", "/vms", thief), refused);
      await host.exec(["virsh", "-q", "detach-disk", vm, "vdx", "--config"]);
      // libvirt's event tells a moment later that it is free.
      const again = await until(
        "the disk to be free",
        () => daemon.json<string>("POST", "/vms", thief).catch(() => undefined),
        PATIENCE_MS,
      );
      await daemon.json("DELETE", `/vms/${again}`, { deletestorage: true });
      await assert.rejects(host.exec(["test", "-e", path]));
    },
  );
  await cluster.settled();
  await step("the disk of another tool's VM is in use by whatever path, or pool, that has it", async () => {
    const host = cluster.host(1);
    await host.exec(["mkdir", "-p", "/srv/mounted"]);
    await host.exec(["ln", "-s", "/vms/ds", "/srv/images"]);
    await host.exec(["ln", "-s", "/vms/ds/renamed.qcow2", "/srv/other.qcow2"]);
    await host.exec(["ln", "-s", "within.qcow2", "/vms/ds/old.qcow2"]);
    await host.exec(["mount", "--bind", "/vms/ds", "/srv/mounted"]);
    await host.exec(["virsh", "-q", "pool-create-as", "share", "dir", "--target", "/srv/images"]);
    const sources: Readonly<Record<string, string>> = {
      link: "type='file'><source file='/srv/images/link.qcow2'/>",
      renamed: "type='file'><source file='/srv/other.qcow2'/>",
      within: "type='file'><source file='/vms/ds/old.qcow2'/>",
      mount: "type='file'><source file='/srv/mounted/mount.qcow2'/>",
      slashes: "type='file'><source file='/vms//ds/slashes.qcow2'/>",
      pool: "type='volume'><source pool='share' volume='pool.qcow2'/>",
    };
    for (const [name, source] of Object.entries(sources)) {
      const path = `/vms/ds/${name}.qcow2`;
      await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", path, "8M"]);
      await define(cluster, name, source);
      const thief = { vmdef: { ...SMALL_VMDEF, name: "thief", osdisk: disk(path, { man: 1 }) } };
      const refused = { kind: "conflict", message: new RegExp(`belongs to VM "${name}"`) };
      await assert.rejects(cluster.daemon(1).json("POST", "/vms", { ...thief, host: "" }), refused);
      // Other hosts cannot follow most of these names, so its own one tells them which file is meant.
      await until("the other host to know", async () => {
        const asked = { ...thief, host: "" };
        return !(await cluster.daemon(2).json<{ fits: boolean }>("POST", "/vms?dry_run=true", asked)).fits ||
          undefined;
      }, PATIENCE_MS);
      await assert.rejects(cluster.daemon(2).json("POST", "/vms", { ...thief, host: "" }), refused);
    }
    await host.exec(["umount", "/srv/mounted"]);
  });
  await step(
    "the base of linked clones that are off is given to no other VM, and they share it",
    async () => {
      const [host, one, base] = [cluster.host(1), cluster.daemon(1), "/vms/ds/golden.qcow2"];
      await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", base, "8M"]);
      const clones: string[] = [];
      for (const name of ["clone1", "clone2"]) {
        const path = `/vms/ds/${name}.qcow2`;
        await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", "-b", base, "-F", "qcow2", path]);
        const source = `type='file'><driver name='qemu' type='qcow2'/><source file='${path}'/>`;
        clones.push(await define(cluster, name, source));
      }
      const thief = { vmdef: { ...SMALL_VMDEF, name: "thief", osdisk: disk(base, { man: 1 }) }, host: "" };
      const refused = {
        kind: "conflict",
        message:
          /golden\.qcow2" must stay as it is for VM .*, as the backing file of "\/vms\/ds\/clone\d\.qcow2"/,
      };
      for (const n of cluster.numbers) {
        await assert.rejects(cluster.daemon(n).json("POST", "/vms", thief), refused);
      }
      for (const vm of clones) await one.json("POST", `/vms/${vm}/runstate/boot`, null);
      for (const vm of clones) await one.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
    },
  );
  await cluster.settled();
  await step("a VM does not start once there are linked clones of it on another host", async () => {
    const [host, two, path] = [cluster.host(1), cluster.daemon(2), "/vms/ds/template.qcow2"];
    const template = { ...SMALL_VMDEF, name: "template", osdisk: disk(path, { man: 1, prov: 1, size: 8 }) };
    const vm = await two.json<string>("POST", "/vms", { vmdef: template, host: cluster.uuid(2) });
    const clone = "/vms/ds/clone3.qcow2";
    await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", "-b", path, "-F", "qcow2", clone]);
    await define(
      cluster,
      "clone3",
      `type='file'><driver name='qemu' type='qcow2'/><source file='${clone}'/>`,
    );
    const told = ["grep", "-q", path, `/vms/.virtxd/bases/${cluster.uuid(1)}.json`];
    await until("its host to tell", async () => (await host.run(told)).code === 0 || undefined, PATIENCE_MS);
    await assert.rejects(two.json("POST", `/vms/${vm}/runstate/boot`, null), {
      kind: "conflict",
      message:
        /template\.qcow2" must stay as it is for VM "clone3" .*, as the backing file of "\/vms\/ds\/clone3\.qcow2"/,
    });
  });
});
