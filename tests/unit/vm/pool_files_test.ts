// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { ApiClient } from "../../../lib/http/client.ts";
import type { PoolFileList } from "../../../lib/model/api.gen.ts";
import { poolId } from "../../../lib/model/storage/pool.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import { baseRecords } from "../../../lib/registry/base_record.ts";
import { must } from "../../../scripts/command.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

interface Listed {
  path: string;
  kind: string;
  size: number;
  files: number;
  note: string;
  snapshots: number | null;
  vms: { name: string }[];
}

const POOL = `/storage/${poolId("/vms")}`;

Deno.test("a pool's files are listed, and only orphans go to the trash", async (t) => {
  await using daemon = await SecuredDaemon.start();
  using api = new ApiClient({ address: `unix:${daemon.socket}` });
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const virtx = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    if (code !== 0) throw new Error(stderr);
    return stdout;
  };
  const real = (name: string) => daemon.root.at(`ds/${name}`);
  const age = (name: string) => Deno.utime(real(name), 1e9, 1e9);
  const raw = async (name: string, mib = 0) => {
    await Deno.writeFile(real(name), new Uint8Array(mib << 20 || 512).fill(1));
    await age(name);
  };
  const overlay = async (name: string, base: string) => {
    await must([
      "qemu-img",
      "create",
      "-u",
      "-f",
      "qcow2",
      "-F",
      "raw",
      "-b",
      `/vms/ds/${base}`,
      real(name),
      "1M",
    ]);
    await age(name);
  };
  const list = async (flags = ""): Promise<Listed[]> =>
    JSON.parse(await virtx(`storage files -o json ${flags}`.trim()));
  const one = async (name: string) => (await list()).find(({ path }) => path === `/vms/ds/${name}`);
  const create = (name: string, disk = "size=1MiB") =>
    virtx(`vm create --name ${name} --memory 64MiB --disk ${disk}`);

  await t.step("each thing has its kind, and the largest comes first", async () => {
    await create("web");
    await virtx("vm backup web");
    await virtx("vm template web golden");
    await virtx("snapshot create web first");
    await create("gone");
    await virtx("vm delete gone --storage --yes");
    await raw("big.raw", 3);
    await raw("debian.iso", 2);
    await raw("notes.txt");
    await Deno.mkdir(real(".virtxd/replicas/far"), { recursive: true });
    await raw(".virtxd/replicas/far/disk0.raw");
    const files = await list();
    assert.deepEqual(files.slice(0, 2).map(({ kind, size }) => [kind, size]), [["orphan", 3], ["iso", 2]]);
    assert.deepEqual(
      files.map(({ kind }) => kind).filter((kind) => kind !== "other").sort(),
      ["backup", "disk", "image", "iso", "orphan", "replica", "trash"],
    );
    const disk = await one("web/disk0.qcow2");
    assert.deepEqual([disk?.files, disk?.vms[0]?.name], [2, "web"]);
    assert.deepEqual([disk?.snapshots, (await one("big.raw"))?.snapshots], [1, null]);
    assert.deepEqual((await list("--kind trash --kind backup")).map(({ note }) => note).sort(), [
      "1 backup",
      "deleted VM gone",
    ]);
    assert.equal((await list("--limit 1")).length, 1);
  });

  await t.step("a deleted VM's disk is an orphan, which goes and returns with its snapshots", async () => {
    await virtx("snapshot delete web first --yes");
    await virtx("vm delete web --yes");
    await overlay("web/disk0.layer-1a2b3c4d.qcow2", "web/disk0.qcow2"); // as virsh undefine leaves it
    const orphan = await one("web/disk0.qcow2");
    assert.deepEqual([orphan?.kind, orphan?.note, orphan?.files], ["orphan", "last used by web", 2]);
    await assert.rejects(virtx("storage trash /vms/ds/web/disk0.qcow2"), /pass --yes/);
    const [{ trash, files }] = JSON.parse(await virtx("storage trash /vms/ds/web/disk0.qcow2 --yes -o json"));
    assert.deepEqual([files.length, existsSync(real("web"))], [2, false]);
    await virtx(`trash restore ${trash}`);
    assert.equal((await one("web/disk0.qcow2"))?.files, 2);
  });

  await t.step("what something may need is no orphan, and is refused", async () => {
    for (const name of ["base", "spare-base", "linked", "aliased", "kept", "far", "kernel", "trashed-base"]) {
      await raw(`${name}.raw`);
    }
    await overlay("spare.qcow2", "spare-base.raw");
    await Deno.link(real("linked.raw"), real(".linked.raw.tmp"));
    await Deno.writeFile(real("copying.raw"), new Uint8Array(512));
    await assert.rejects(virtx("storage trash /vms/ds/copying.raw --yes"), /less than a minute ago/);
    await create("trashed");
    await overlay("trashed/disk0.qcow2", "trashed-base.raw");
    await virtx("vm update trashed --disk /vms/ds/kept.raw");
    await virtx("vm delete trashed --storage --yes");
    await overlay("clone.qcow2", "base.raw");
    await Deno.symlink(real("aliased.raw"), real("alias.raw"));
    const [host, vm] = [crypto.randomUUID(), crypto.randomUUID()];
    const disk = (name: string, type: string) =>
      `<disk type='file' device='disk'><driver type='${type}'/><source file='/vms/ds/${name}'/></disk>`;
    await Deno.mkdir(daemon.root.at(`xml/${host}`));
    await Deno.writeTextFile(
      daemon.root.at(`xml/${host}/${vm}.xml`),
      `<domain><name>far</name><uuid>${vm}</uuid><os><kernel>/vms/ds/kernel.raw</kernel></os><devices>` +
        `${disk("far.raw", "raw")}${disk("alias.raw", "raw")}${disk("clone.qcow2", "qcow2")}${
          disk("unmounted/clone.qcow2", "qcow2")
        }</devices></domain>`,
    );
    await raw("published.raw"); // its overlay is on that host's own disk
    const bases = baseRecords({ tree: new Tree(daemon.root.path, new LocalFiles()), log: silentLogger });
    const published = ["/vms/ds/published.raw"];
    await raw("unseen.raw"); // its overlay is in a pool that only that host has mounted
    await bases.write({
      host,
      bases: [...published, "/vms/ds/unseen.raw"],
      local: [{ vm, bases: published }],
    });
    const reasons = {
      "unseen.raw": /backing file of "\/vms\/ds\/unmounted\/clone.qcow2", which this host cannot read/,
      "published.raw": /backing file of an image on that host's own disk/,
      "base.raw": /backing file of "\/vms\/ds\/clone.qcow2"/,
      "spare-base.raw": /backing file of \/vms\/ds\/spare.qcow2/,
      "trashed-base.raw": /backing file of a disk of trashed in the trash/,
      "kept.raw": /needed by trashed in the trash/,
      "linked.raw": /hard link/,
      "aliased.raw": /as "\/vms\/ds\/alias.raw"/,
      "far.raw": /a VM has it/,
      "kernel.raw": /a VM has it/,
      "debian.iso": /not a disk/,
    };
    const orphans = (await list("--kind orphan")).map(({ path }) => path);
    for (const [name, reason] of Object.entries(reasons)) {
      assert.ok(!orphans.includes(`/vms/ds/${name}`), name);
      await assert.rejects(virtx(`storage trash /vms/ds/${name} /vms/ds/big.raw --yes`), reason);
      assert.ok(existsSync(real(name)) && existsSync(real("big.raw")), name);
    }
    await assert.rejects(
      virtx("storage trash /vms/ds/.virtxd/replicas/far/disk0.raw --yes"),
      /no disk/,
    );
    await assert.rejects(virtx("storage trash /vms/ds/../xml --yes"), /no disk/);
  });

  await t.step("a large directory is paged", async () => {
    await Deno.mkdir(real("many"));
    for (let n = 0; n < 250; n++) await Deno.writeTextFile(real(`many/${n}.iso`), "");
    assert.equal((await list("--search MANY/")).length, 250);
    const page = async (offset: number) =>
      (await api.request("GET", `${POOL}/files?search=many/&offset=${offset}`)).body as PoolFileList;
    const pages = [await page(0), await page(100), await page(200)];
    assert.deepEqual(pages.map(({ items, total }) => [items.length, total]), [
      [100, 250],
      [100, 250],
      [50, 250],
    ]);
    assert.equal(new Set(pages.flatMap(({ items }) => items.map(({ path }) => path))).size, 250);
  });
});
