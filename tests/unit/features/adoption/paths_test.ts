// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { formerPathsIn, fromLibvirt, toLibvirt } from "../../../../lib/domain_xml/former_paths.ts";
import { withMark } from "../../../../lib/domain_xml/marks.ts";
import { parseDomainXml } from "../../../../lib/domain_xml/parse.ts";
import { directoryProblem } from "../../../../lib/features/adoption/model/directory.ts";
import { poolNameProblem } from "../../../../lib/model/storage/pool.ts";
import { mountUnit, parseMountUnit } from "../../../../lib/features/adoption/server/mount_units.ts";
import { originsIn, withPaths } from "../../../../lib/features/adoption/server/sources.ts";
import type { Disk } from "../../../../lib/model/vm.ts";

const FORMER = "/var/lib/libvirt/images/a.qcow2";
const PRESENT = "/vms/ds/images/a.qcow2";
const XML = `<domain type='qemu'><name>a</name><uuid>b1000000-0000-4000-8000-000000000036</uuid>
  <memory unit='MiB'>64</memory><vcpu>1</vcpu><os><type arch='x86_64' machine='pc'>hvm</type></os><devices>
  <disk type='file' device='disk'><source file='${FORMER}'/><target dev='vda' bus='virtio'/></disk>
  </devices></domain>`;
const ADOPTION = [{ from: FORMER, to: PRESENT, origin: { name: "a.qcow2" } }];

const diskOf = (xml: string): Disk => parseDomainXml(xml).def.osdisk;

Deno.test("an adoption and its undo change only a disk's path, not its ID", () => {
  const adopted = withPaths(XML, ADOPTION, true);
  assert.ok(diskOf(XML).id);
  assert.deepEqual(diskOf(adopted), { ...diskOf(XML), path: PRESENT });
  const undone = withPaths(adopted, [{ from: PRESENT, to: FORMER }], true);
  assert.deepEqual(diskOf(undone), diskOf(XML));
  assert.doesNotMatch(undone, /\/vms/);
});

Deno.test("libvirt only gets a former path that its guest has open", () => {
  const adopted = withPaths(XML, ADOPTION, true);
  assert.equal(diskOf(toLibvirt(adopted, XML)).path, FORMER);
  assert.equal(fromLibvirt(toLibvirt(adopted, XML)), adopted);
  for (const guest of ["", adopted]) assert.ok(!toLibvirt(adopted, guest).includes(FORMER));
});

Deno.test("damaged marks count as none", async () => {
  const texts = fc.oneof(fc.string(), fc.json(), fc.constant(`[["${FORMER}","/a'/><b c='"]]`));
  await fc.assert(
    fc.property(texts, (text) => {
      assert.deepEqual(formerPathsIn(withMark(XML, "formerPaths", text)), []);
      assert.equal(originsIn(withMark(XML, "adopted", text)).size, 0);
    }),
    { seed: 1 },
  );
});

Deno.test("a mount unit records any directory that is accepted", async () => {
  for (const bad of ["/", "/etc/a", "/var/lib", "/home/a", "/vms/ds/a", "a", "/a/../etc", "/a\nb", "/a%n"]) {
    assert.ok(directoryProblem(bad), bad);
  }
  for (const bad of ["", "ci", "nvram", ".virtxd", "a/b"]) assert.ok(poolNameProblem(bad), bad);
  await fc.assert(
    fc.property(fc.string(), (name) => {
      const adopted = { directory: `/srv/${name}`, pool: "/vms/ds/a" };
      fc.pre(!directoryProblem(adopted.directory));
      assert.deepEqual(parseMountUnit(mountUnit(adopted)), adopted);
    }),
    { seed: 1 },
  );
});
