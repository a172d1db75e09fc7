// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withTree } from "../../../../lib/domain_xml/copies/snapshots.ts";
import { withMark } from "../../../../lib/domain_xml/marks.ts";
import { pinnedCheckpoints, problemOf } from "../../../../lib/features/replication/server/source/disks.ts";
import { snapshotFile } from "../../../../lib/model/storage/snapshot.ts";
import type { WorkKind } from "../../../../lib/vm/queue/rules.ts";
import { volumePoolPath } from "../../../../lib/model/storage/volume.ts";

function problemWith(path: string, format = "qcow2", more = ""): string {
  const disk = `<disk type='file' device='disk'><driver name='qemu' type='${format}'/>
    <source file='${path}'/><target dev='vda' bus='virtio'/>${more}</disk>`;
  return problemOf(`<domain><devices>${disk}</devices></domain>`, path)?.toString() ?? "";
}

Deno.test("each disk that is no plain qcow2 file is refused as what it is, with a remedy that works for it", () => {
  assert.equal(problemWith("/vms/ds/web/a.qcow2"), "");
  assert.match(
    problemWith("/vms/ds/web/a.raw", "raw"),
    /^is a raw file; .*move-disk VM \/vms\/ds\/web\/a.raw /,
  );
  assert.match(problemWith("rbd://vms/a"), /^is a Ceph image; .*move-disk/);
  assert.match(problemWith("/var/lib/libvirt/images/a.qcow2"), /^is in no pool; .*move-disk/);
  assert.match(problemWith("nbd:a"), /^is in no pool; .*qemu-img/);
  // move-disk refuses these.
  assert.match(problemWith("/dev/disk/by-id/wwn-0x1"), /^is a LUN; .*restore/);
  assert.match(problemWith("iscsi://192.0.2.1/iqn.2000-01.org.example:a/1"), /^is a LUN; .*restore/);
  assert.match(problemWith(`${volumePoolPath("san")}/a`), /^is an LVM volume; .*move-disk/);
  assert.match(
    problemWith("/vms/ds/a.qcow2", "qcow2", "<encryption format='luks'/>"),
    /^is encrypted; .*detach/,
  );
  assert.match(
    problemWith("/vms/ds/a.qcow2", "qcow2", "<shareable/>"),
    /^is shared with other VMs; .*detach/,
  );
});

Deno.test("checkpoints stay while a backup or clone reads a file that has their bitmap", async () => {
  const path = "/vms/ds/a.qcow2";
  const top = snapshotFile(path, "0123abcd");
  const [older, newer] = [crypto.randomUUID(), crypto.randomUUID()];
  const tracking = { checkpoints: { [older]: { vda: path }, [newer]: { vda: top } } };
  const pinned = (o: { running?: WorkKind; isActive: boolean; isTemporary?: true }) => {
    const disk = `<disk type='file' device='disk'><driver name='qemu' type='qcow2'/>
      <source file='${path}'/><target dev='vda' bus='virtio'/></disk>`;
    const snapshot = { id: "89abcdef", name: "s", description: "", taken: 1, consistency: "crash" } as const;
    const xml = withTree(
      withMark(`<domain><devices>${disk}</devices></domain>`, "replicated", JSON.stringify(tracking)),
      {
        disks: { [path]: { top: "0123abcd", parents: { "0123abcd": "" } } },
        snapshots: [{ ...snapshot, layers: { [path]: "" }, isTemporary: o.isTemporary }],
      },
      new Map(),
    );
    const site = {
      hypervisor: { definition: () => xml, isActive: () => o.isActive },
      queue: { has: (_vm: string, ...kinds: unknown[]) => kinds.includes(o.running) },
    };
    return pinnedCheckpoints(site as never, "vm", [{
      key: "vda",
      path,
      target: "vda",
      bytes: 1,
      top,
      chain: [top, path],
    }]);
  };
  assert.deepEqual(await pinned({ isActive: true }), []);
  assert.deepEqual(await pinned({ isActive: false }), []);
  assert.deepEqual(await pinned({ isActive: true, running: "backup-store" }), [], "it only moves a stage");
  assert.deepEqual(await pinned({ isActive: true, running: "backup-store", isTemporary: true }), [older]);
  assert.deepEqual(await pinned({ isActive: false, running: "backup-store", isTemporary: true }), [older]);
  assert.deepEqual(await pinned({ isActive: true, running: "reader" }), [older]);
  assert.deepEqual(await pinned({ isActive: false, running: "backup-store" }), [older, newer]);
});
