// SPDX-License-Identifier: GPL-2.0-or-later
import * as fc from "fast-check";
import assert from "node:assert/strict";
import {
  buildDomainXml,
  type DomainContext,
  parseDomainCapabilities,
  parseSummary,
} from "../../../lib/domain_xml/mod.ts";
import { parseAllDisks } from "../../../lib/domain_xml/parse.ts";
import { Firmware } from "../../../lib/model/enums.ts";
import { allDisks, vcpus } from "../../../lib/model/vm.ts";
import { fixture } from "../../support/fixtures.ts";
import { anyVmdef } from "../../support/vmdef_arbitrary.ts";
import { ENUM_VMDEFS } from "../../support/vmdef_examples.ts";
import { parseWithoutIds } from "../../support/without_ids.ts";

const UUID = "6b1f9bfe-6e3e-4f0e-9f3e-000000000001";

/** A host with all features, a bare one, one that reports nothing, and one of another architecture. */
const full = parseDomainCapabilities(fixture("domain_xml/libvirt-9.0/domcapabilities-q35.xml"));
const bare = {
  ...full,
  iothreads: false,
  genid: false,
  cpuModes: new Set<string>(),
  firmware: new Set<string>(),
};
const CONTEXTS: readonly DomainContext[] = [
  { arch: "x86_64", domainType: "kvm", libvirtVersion: 11_000_000, capabilities: full },
  { arch: "x86_64", domainType: "qemu", libvirtVersion: 9_000_000, capabilities: bare },
  { arch: "i686", domainType: "test", libvirtVersion: 9_000_000, capabilities: undefined },
  { arch: "aarch64", domainType: "kvm", libvirtVersion: 11_000_000, capabilities: bare },
];

Deno.test("any definition is the same after a round trip through XML, on any kind of host, in full and in summary", async () => {
  await fc.assert(fc.property(anyVmdef, fc.constantFrom(...CONTEXTS), (any, context) => {
    const def = context.arch === "aarch64" ? { ...any, firmware: Firmware.uefi } : any;
    const xml = buildDomainXml(UUID, def, context);
    assert.deepEqual(parseWithoutIds(xml), { uuid: UUID, def, operations: [] });
    const { name, vlanid, custom } = def;
    assert.deepEqual(parseSummary(xml), { uuid: UUID, name, vlanid, custom, vcpus: vcpus(def.cpudef) });
    assert.deepEqual(parseAllDisks(xml), allDisks(def));
  }));
});

for (const { what, def } of ENUM_VMDEFS) {
  Deno.test(`a definition with ${what} is the same after a round trip`, () => {
    for (const context of CONTEXTS.filter(({ arch }) => arch !== "aarch64")) {
      assert.deepEqual(parseWithoutIds(buildDomainXml(UUID, def, context)).def, def);
    }
  });
}
