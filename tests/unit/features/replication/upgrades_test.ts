// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import type { DomainContext } from "../../../../lib/domain_xml/context.ts";
import { withUserData } from "../../../../lib/domain_xml/user_data.ts";
import type { Point } from "../../../../lib/features/replication/model/points.ts";
import type { Replication } from "../../../../lib/features/replication/schema/objects.ts";
import type { Site } from "../../../../lib/features/replication/server/common/site.ts";
import {
  requireUpgradedHosts,
  requireUpgradedRemote,
} from "../../../../lib/features/replication/server/common/upgrades.ts";
import { planPromotion } from "../../../../lib/features/replication/server/target/definition.ts";
import type { ReplicaStore } from "../../../../lib/features/replication/server/target/store.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const UUID = "6f1c2d3e-4a5b-4c6d-8e7f-901234567890";
const KVM: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 11_000_000,
  capabilities: undefined,
};
const PLAIN = buildDomainXml(UUID, SMALL_VMDEF, KVM);
const NEEDING = {
  user_data: withUserData(PLAIN, { id: "hidden:1", content: "e30=" }),
  fs_freeze: buildDomainXml(UUID, { ...SMALL_VMDEF, fs_freeze: false }, KVM),
  kept_disks: buildDomainXml(UUID, {
    ...SMALL_VMDEF,
    osdisk: { ...SMALL_VMDEF.osdisk, label: "data", keep: true },
  }, KVM),
};

for (const [capability, xml] of Object.entries(NEEDING)) {
  Deno.test(`a definition that needs ${capability} is only sent to a remote that has it`, async () => {
    const older = { supports: (_id: string, name: string) => Promise.resolve(name !== capability) };
    await assert.rejects(requireUpgradedRemote(older, "1", xml), /all hosts of the remote upgraded/);
    await requireUpgradedRemote(older, "1", PLAIN);
    await requireUpgradedRemote({ supports: () => Promise.resolve(true) }, "1", xml);
  });

  Deno.test(`a replica that needs ${capability} is not promoted beside an older host`, async () => {
    const platform = {
      hostsWithout: (name: string): readonly string[] => name === capability ? ["old"] : [],
    };
    const store = { definition: (_point: Point) => Promise.resolve(xml) } as ReplicaStore;
    await assert.rejects(
      planPromotion({ platform } as Site, store, {} as Replication, {} as Point, {}),
      /"old" is not/,
    );
    requireUpgradedHosts(platform, PLAIN);
    requireUpgradedHosts({ hostsWithout: () => [] }, xml);
  });
}
