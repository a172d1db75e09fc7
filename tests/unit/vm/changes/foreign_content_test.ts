// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { readXml } from "../../../../lib/domain_xml/xml/read.ts";
import { markupOf } from "../../../../lib/domain_xml/xml/scan.ts";
import { DiskProvisioning } from "../../../../lib/model/enums.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const WEB = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/web/os.qcow2") };

Deno.test("whatever other tools keep in a VM's metadata, it is shown and updated, and keeps that", async () => {
  await using host = await VmHost.start();
  const { vms, host: { hypervisor, monitor, inventory } } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const plain = await hypervisor.definition(uuid);
  for (
    const content of [
      "<![CDATA[<!DOCTYPE html><p>]]>",
      "<!-- <!DOCTYPE html> -->",
      "<![CDATA[\n  <memory unit='KiB'>1024</memory>\n  <devices><lease> passwd='x']]>",
      "<constructor/>",
      "<prototype>1</prototype>",
      "<?note it's mine?>",
    ]
  ) {
    await hypervisor.define(
      plain.replace("</metadata>", `<o:note xmlns:o='urn:other'>${content}</o:note></metadata>`),
    );
    await monitor.refresh(uuid);
    const { def, flaw } = await vms.get(uuid);
    assert.deepEqual([flaw, inventory.vm(uuid)?.memory], [undefined, WEB.memory.total], content);
    await vms.update(uuid, { vmdef: { ...def, name: "renamed" }, deletestorage: false });
    assert.ok((await hypervisor.definition(uuid)).includes(content), content);
  }
});

Deno.test("no text in CDATA is taken for markup", async () => {
  const piece = fc.constantFrom(
    "<!DOCTYPE a>",
    "<!--",
    "-->",
    "<?",
    "?>",
    "<![CDATA[",
    "</a>",
    "&x",
    "'",
    "]",
  );
  await fc.assert(
    fc.property(fc.array(piece), (pieces) => {
      const xml = `<a><![CDATA[${pieces.join("")}]]></a>`;
      assert.deepEqual([readXml(xml, "a").text, markupOf(xml)], [pieces.join(""), "<a></a>"]);
    }),
    { seed: 1 },
  );
});

Deno.test("an image that is named like a raw file is attached with a warning, and not added", async () => {
  await using host = await VmHost.start();
  const { vms, shared, storage } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const { def } = await vms.get(uuid);
  for (
    const [format, name] of [
      ["qcow2", "qcow2"],
      ["vmdk", "VMDK"],
      ["vpc", "VHD"],
      ["raw", undefined],
    ] as const
  ) {
    const path = `/vms/ds/${format}.raw`;
    await run("qemu-img", "create", "-q", "-f", format, shared.at(path), "1M");
    const adding = storage.images.add({ name: format, from: path, checksum: "" });
    await (name ? assert.rejects(adding, new RegExp(`seems to be a ${name} image`)) : adding);
    const disks = [diskAt(path, { size: 0, prov: DiskProvisioning.none })];
    const { warning } = await vms.update(uuid, { vmdef: { ...def, disks }, deletestorage: false });
    assert.equal(warning && /is read as raw .* seems to be a (\w+) image/.exec(warning)?.[1], name);
  }
});
