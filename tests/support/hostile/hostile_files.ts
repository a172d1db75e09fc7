// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import type { Change } from "../../../lib/registry/change.ts";
import { Journal } from "../../../lib/registry/journal.ts";
import { Registry } from "../../../lib/registry/registry.ts";
import { AccessHosts } from "../../unit/access/support/access_hosts.ts";
import { SealedHosts } from "../../unit/registry/support/sealed_hosts.ts";
import { localTree } from "../local_tree.ts";
import { TempDir } from "../temp_dir.ts";
import { numberedUuid } from "../vm_info.ts";
import { damaged, draw } from "./hostile_text.ts";

/** What somebody can write to the shared storage in the place of a host's files. */

const [ONE, TWO, VM, ID] = [1, 2, 3, 4].map(numberedUuid) as [string, string, string, string];
const XML = `<domain type='kvm'>\n  <name>ä</name><uuid>${VM}</uuid>\n</domain>\n`;
const HOUR_MS = 3_600_000;

/** Damages a signed definition. Other hosts trust nothing but what was signed. */
export async function tryHostileDefinitionFiles(count: number): Promise<void> {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE);
  await using two = await hosts.start(TWO);
  const tree = localTree(storage.path);
  await new Registry({ tree, hostUuid: ONE, seal: one.seal }).write(VM, XML);
  const registry = new Registry({ tree, hostUuid: TWO, seal: two.seal });
  const path = storage.at(`xml/${ONE}/${VM}.xml`);
  for (const text of await draw(damaged(await Deno.readTextFile(path)), count)) {
    await Deno.writeTextFile(path, text);
    const [recorded, ...others] = await registry.everywhere(VM);
    assert.ok(recorded?.verdict && others.length === 0);
    assert.ok(recorded.verdict.flaw !== undefined || recorded.xml === XML, text);
  }
}

/** Damages the record of an unfinished change. Its host acts on nothing but what it has written. */
export async function tryHostileJournalFiles(count: number): Promise<void> {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE, { kind: "journal" });
  const tree = localTree(storage.path);
  const journal = new Journal({ tree, hostUuid: ONE, log: silentLogger, seal: one.seal });
  const change: Change = {
    id: ID,
    op: "delete",
    vm: VM,
    phase: "committed",
    startedAt: 1,
    oldXml: XML,
    newXml: undefined,
    created: [],
    removed: ["/vms/ds/b.raw"],
  };
  await journal.write(change);
  const path = storage.at(`xml/${ONE}/.journal/${ID}.json`);
  for (const text of await draw(damaged(await Deno.readTextFile(path)), count)) {
    await Deno.writeTextFile(path, text);
    for (const found of await journal.list()) assert.deepEqual(found, change, text);
  }
}

/**
 * Damages the list of who has access. Nobody gets in by that, nobody is kept out, and the list is repaired.
 */
export async function tryHostileTokenFiles(count: number): Promise<void> {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true, readMs: HOUR_MS });
  const expires = Date.now() + HOUR_MS;
  const { text: token } = await signer.access.createToken({ name: "ci", role: "viewer", expires, by: "ann" });
  await using host = await hosts.open({ name: "virt2", readMs: HOUR_MS });
  await host.access.refresh();
  const before = host.access.tokens;
  const path = hosts.path("latest");
  const latest = await Deno.readTextFile(path);
  for (const text of await draw(damaged(latest), count)) {
    await Deno.writeTextFile(path, text);
    await host.access.refresh();
    assert.deepEqual(host.access.tokens, before, text);
    assert.equal(host.access.userOf(token)?.role, "viewer", text);
    assert.equal(await Deno.readTextFile(path), latest, text);
  }
}
