// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { buildDomainXml, type DomainContext, parseDomainXml } from "../../../lib/domain_xml/mod.ts";
import { Hypervisor } from "../../../lib/libvirt/hypervisor.ts";
import type { FieldIssue } from "../../../lib/model/error.ts";
import { apiFixture } from "../api_fixture.ts";
import { numberedUuid } from "../vm_info.ts";
import { tryHostileDefinitions } from "./hostile_definitions.ts";

const CONTEXT: DomainContext = {
  arch: "i686",
  domainType: "test",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
};

/**
 * Sends definitions with hostile texts to the API, and has libvirt's test driver validate and keep the
 * others.
 */
export async function tryHostileTexts(count: number): Promise<{ refused: number; kept: number }> {
  await using hypervisor = await Hypervisor.open({ uri: "test:///default", log: silentLogger });
  const api = apiFixture();
  const uuid = numberedUuid(1);
  return await tryHostileDefinitions({
    disk: {},
    refuse: async (vmdef) => {
      const response = await api.call("POST", "/vms", { vmdef, host: "" });
      assert.equal(response.status, 400);
      const { errors } = await response.json();
      return errors.map(({ field }: FieldIssue) => field.replace(/^vmdef\./, ""));
    },
    make: async (def) => {
      await hypervisor.define(buildDomainXml(uuid, def, CONTEXT));
      const xml = await hypervisor.definitionWithSecrets(uuid);
      await hypervisor.undefine(uuid);
      return { def: parseDomainXml(xml).def, xml };
    },
  }, count);
}
