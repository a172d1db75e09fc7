// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ValidShapes } from "../../../lib/libvirt/valid_shapes.ts";

const WEB = await Deno.readTextFile(new URL("../../fixtures/domain_xml/web-debian.xml", import.meta.url));

function isValidated(shapes: ValidShapes, xml: string, version = 9_000_000): Promise<boolean> {
  return shapes.defining(xml, version, (validates) => Promise.resolve(validates));
}

Deno.test("a definition is validated unless only individual values differ from a valid one", async () => {
  const shapes = new ValidShapes();
  assert.equal(await isValidated(shapes, WEB), true);
  const sibling = WEB.replaceAll("web1", "db-2").replaceAll("6b1f9bfe", "00000000")
    .replace("6c:3f:01", "00:00:ff").replace("web team", "others").replaceAll(">2048<", ">512<");
  assert.equal(await isValidated(shapes, sibling), false);
  assert.equal(await isValidated(shapes, WEB, 10_000_000), true);
  const changes = [
    ["<acpi/>", "<acpi/><novel/>"],
    ['cache="none"', 'cache="some"'],
    ["52:54:00", "53:54:00"],
    ['file="/vms', 'file="vms'],
    ['os.qcow2"', 'os.qcow2" novel="1"'],
    ["<title>web1", "<title>web\n1"],
    ["<title>web1", "<title>"],
    ["<title>web1", "<title>web1<novel/>"],
    [">2048<", ">-1<"],
    ["</metadata>", "</metadata><novel/><metadata></metadata>"],
    ["<metadata>", "<metadata><!-- -->"],
    ["<uuid>6b1f9bfe", "<uuid>6b1f9bfx"],
  ] as const;
  for (const [from, to] of changes) assert.equal(await isValidated(shapes, WEB.replace(from, to)), true, to);
});

Deno.test("a refused definition is validated again, and so is one that many others have displaced", async () => {
  const shapes = new ValidShapes();
  await assert.rejects(shapes.defining(WEB, 9_000_000, () => Promise.reject(new Error("invalid"))));
  assert.equal(await isValidated(shapes, WEB), true);
  for (let n = 0; n < 256; n++) await isValidated(shapes, `<domain id="${n}"/>`);
  assert.equal(await isValidated(shapes, WEB), true);
});
