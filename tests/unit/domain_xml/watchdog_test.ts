// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { attribute, child, children } from "../../../lib/domain_xml/xml/element.ts";
import { buildDomainXml, parseDomainXml } from "../../../lib/domain_xml/mod.ts";
import { readXml } from "../../../lib/domain_xml/xml/read.ts";
import type { WatchdogAction } from "../../../lib/model/guest_watchdog.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const UUID = "6b1f9bfe-6e3e-4f0e-9f3e-000000000011";
const CONTEXT: DomainContext = {
  arch: "x86_64",
  domainType: "qemu",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
};

function having(devices: string): string {
  return buildDomainXml(UUID, SMALL_VMDEF, CONTEXT).replace("</devices>", `${devices}</devices>`);
}

/** The model and the action of each watchdog after an update. */
function after(xml: string, watchdog: WatchdogAction | undefined): string[] {
  const edited = editDomainXml(xml, { ...parseDomainXml(xml).def, name: "other", watchdog }, CONTEXT);
  return children(child(readXml(edited, "domain"), "devices"), "watchdog")
    .map((device) => `${attribute(device, "model")} ${attribute(device, "action")}`);
}

Deno.test("a definition has a watchdog only if the VM has one, because earlier hosts refuse the field", () => {
  for (const watchdog of [undefined, "none"] as const) {
    const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, watchdog }, CONTEXT);
    assert.ok(!xml.includes("watchdog") && !("watchdog" in parseDomainXml(xml).def));
  }
  for (const watchdog of ["reset", "poweroff", "pause"] as const) {
    const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, watchdog }, CONTEXT);
    assert.equal(parseDomainXml(xml).def.watchdog, watchdog);
  }
});

Deno.test("an update adds, changes and removes the watchdog, and one of an earlier client keeps it", () => {
  assert.deepEqual(after(having(""), "pause"), ["i6300esb pause"]);
  const xml = having("<watchdog model='ib700'/>");
  assert.equal(parseDomainXml(xml).def.watchdog, "reset");
  assert.deepEqual(after(xml, undefined), ["ib700 undefined"]);
  assert.deepEqual(after(xml, "poweroff"), ["ib700 poweroff"]);
  assert.deepEqual(after(xml, "none"), []);
});

Deno.test("an action that only other tools offer is not shown, and stays until another one is chosen", () => {
  for (const action of ["dump", "none"]) {
    const xml = having(`<watchdog model='i6300esb' action='${action}'/>`);
    assert.ok(!("watchdog" in parseDomainXml(xml).def));
    assert.deepEqual(after(xml, undefined), [`i6300esb ${action}`]);
    assert.deepEqual(after(xml, "reset"), ["i6300esb reset"]);
  }
});

Deno.test("the chipset's watchdog is not shown, and gets the action of the one that is added", () => {
  const chipset = having("<watchdog model='itco' action='reset'/>");
  assert.ok(!("watchdog" in parseDomainXml(chipset).def));
  assert.deepEqual(after(chipset, "poweroff"), ["itco poweroff", "i6300esb poweroff"]);
  const both = having("<watchdog model='itco' action='pause'/><watchdog model='i6300esb' action='pause'/>");
  assert.deepEqual(after(both, "none"), ["itco reset"]);
});
