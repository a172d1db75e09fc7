// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { capabilityTag, CapabilityTagReader } from "../../../../lib/cluster/members/capability_tag.ts";
import { ownCapabilities } from "../../../../lib/model/cluster/capabilities.ts";
import { NUMBERED_CAPABILITIES } from "../../../../lib/model/cluster/numbered_capabilities.ts";

const RELEASE = "2 0.7.0";

const KNOWN_TO_0_6 = `
  accounts adoption attended_reboot backup_folding backup_job_vms backup_jobs backup_locks backup_pools
  backup_protection backup_renames bottlenecks cluster_test cold_copies cordon cpu_threads disk_streams
  extra_addresses firewall_policies fs_freeze guest_firmware ha ha_tpm history host_facts host_watch
  ide_disks imports isolation kept_disks large_objects linked_servers message_fields networks notifications
  ordered_batches ownership_records proxmox_imports remote_bandwidth replica_states replica_trash
  replication retained_disks scope_grants search shared_ca signed_definitions skip_backup snapshot_jobs
  snapshot_list teams user_data vaults
`.trim().split(/\s+/);

const hash = (text: string) => createHash("sha256").update(text).digest("base64url").slice(0, 4);

/** How 0.4 to 0.6 read the tag. */
function readByOlderHost(tag: string) {
  if (!tag.startsWith(hash(RELEASE))) return undefined;
  const fields: string[] = tag.slice(4).match(/.{4}/g) ?? [];
  return KNOWN_TO_0_6.filter((name) => fields.includes(hash(name)));
}

Deno.test("a host of 0.4 to 0.6 finds all the names that it knows in this release's tag", () => {
  const tag = capabilityTag(ownCapabilities({ isSecured: true }), RELEASE);
  assert.equal(KNOWN_TO_0_6.length, 52);
  assert.deepEqual(readByOlderHost(tag), KNOWN_TO_0_6);
});

Deno.test("the numbered capabilities are all those since 0.7.0 that every host has", () => {
  const newer = ownCapabilities({ isSecured: false }).difference(new Set(KNOWN_TO_0_6));
  assert.deepEqual(NUMBERED_CAPABILITIES.toSorted(), [...newer]);
});

Deno.test("a tag of 0.6 gives its host no numbered capability", () => {
  const tag = [RELEASE, ...KNOWN_TO_0_6].map(hash).join("");
  const reader = new CapabilityTagReader([...KNOWN_TO_0_6, "newer"], ["newer"]);
  assert.deepEqual(reader.read(tag, RELEASE), new Set(KNOWN_TO_0_6));
});

Deno.test("numbered capabilities take no room, and a reader finds exactly those that both know", async () => {
  const numbered = Array.from({ length: 900 }, (_, at) => `numbered_${at}`);
  assert.equal(capabilityTag(new Set(numbered), RELEASE, numbered).length, 8);
  const count = fc.integer({ min: 0, max: 200 });
  const property = fc.property(count, count, fc.nat(40), (ofWriter, ofReader, gap) => {
    const written = numbered.slice(0, ofWriter);
    // A host that lacks one of them lists those that follow it.
    const names = new Set(["ha", ...written.filter((_, at) => at !== ofWriter - gap)]);
    const known = numbered.slice(0, ofReader);
    const reader = new CapabilityTagReader(["ha", ...known], known);
    const tag = capabilityTag(names, RELEASE, written);
    assert.deepEqual(reader.read(tag, RELEASE), names.intersection(new Set(["ha", ...known])));
  });
  await fc.assert(property, { seed: 1 });
});
