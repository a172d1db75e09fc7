// SPDX-License-Identifier: GPL-2.0-or-later
import * as fc from "fast-check";
import assert from "node:assert/strict";
import { Runstate } from "../../../lib/model/enums.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { Seal } from "../../../lib/pki/seal.ts";
import { inBackground } from "../../../lib/std/background.ts";
import {
  encodeHostInfo,
  encodeVmEvent,
  encodeVmInfo,
  hostInfoOf,
  RECORD_NAMES,
} from "../../../lib/wire/records.ts";
import { securedHost } from "../../unit/pki/support/credentials.ts";
import { type LogLine, recordingLogger } from "../api_fixture.ts";
import { ClusterSim, type SimHost } from "../cluster_sim.ts";
import { hostEntry, numberedUuid, vmInfo } from "../vm_info.ts";
import { draw } from "./hostile_text.ts";

const HOSTS = 3;
/** A member of Serf can gossip about as many events as that allows. */
const PAUSE_MS = 50;
const SETTLE_MS = 300_000;

interface Record {
  readonly name: string;
  readonly payload: Uint8Array;
}

/** Flips a byte of a payload, and may cut it off. */
function damagedRecord({ name, payload }: Record): fc.Arbitrary<Record> {
  return fc.record({
    at: fc.nat(payload.length - 1),
    flip: fc.integer({ min: 1, max: 255 }),
    length: fc.oneof(fc.constant(payload.length), fc.nat(payload.length)),
  }).map(({ at, flip, length }) => ({
    name,
    payload: payload.with(at, (payload[at] ?? 0) ^ flip).slice(0, length),
  }));
}

/** What a host could say next, with a VM that it does not have: sealed by another host, or by nobody. */
function forgedRecords(victim: SimHost, seal: Seal): readonly Record[] {
  const stamp = victim.cluster?.vector("")?.origins.find(({ uuid }) => uuid === victim.uuid);
  assert.ok(stamp);
  const origin = { ...stamp, seq: stamp.seq + 1 };
  const vm = vmInfo({ uuid: numberedUuid(77), host: victim.uuid, name: "evil", runstate: Runstate.running });
  const payloads = {
    [RECORD_NAMES.vm]: encodeVmInfo(vm, origin),
    [RECORD_NAMES.event]: encodeVmEvent(vm, origin),
    [RECORD_NAMES.host]: encodeHostInfo(hostInfoOf(hostEntry({ uuid: victim.uuid })), origin),
  };
  return Object.entries(payloads).flatMap(([name, payload]) =>
    payload === undefined ? [] : [{ name, payload }, { name, payload: seal.close(name, payload) }]
  );
}

/** Has a member of Serf gossip all kinds of records in the names of hosts. No host believes any. */
export async function tryHostileRecords(count: number): Promise<void> {
  const { authority } = await securedHost();
  const credentials = await Promise.all(Array.from({ length: HOSTS }, async (_, number) => {
    const { credentials } = await securedHost({ authority, host: numberedUuid(1_000_000 + number) });
    return new CurrentCredentials(credentials);
  }));
  const lines: LogLine[] = [];
  using sim = new ClusterSim({
    hosts: HOSTS,
    vmsPerHost: 3,
    wire: true,
    credentials,
    log: recordingLogger(lines),
  });
  await sim.start();
  await sim.time.pass(20_000);
  const [victim, other] = sim.hosts;
  assert.ok(victim?.credentials && other?.credentials);
  const before = sim.hosts.map((host) => sim.shownBy(host));
  const claimed = new Set<string>();
  for (const { inventory } of sim.hosts) inventory.watch({ claim: (_host, vm) => claimed.add(vm) });

  const forged = forgedRecords(victim, new Seal(other.credentials));
  const signed = forgedRecords(victim, new Seal(victim.credentials)).filter((_, at) => at % 2 === 1);
  const noise = fc.record({
    name: fc.constantFrom(...Object.values(RECORD_NAMES), "", "deploy"),
    payload: fc.uint8Array({ maxLength: 400 }),
  });
  const hostile = fc.oneof(
    noise,
    fc.constantFrom(...forged),
    ...[...forged, ...signed].map(damagedRecord),
  );
  const rogue = sim.serf.join("rogue");
  for (const { name, payload } of await draw<Record>(hostile, count)) {
    inBackground(rogue.userEvent(name, payload));
    await sim.time.pass(PAUSE_MS);
  }
  assert.notEqual(await sim.time.until(() => sim.agrees(), SETTLE_MS, 1_000), undefined, sim.disagreement());
  assert.deepEqual(sim.hosts.map((host) => sim.shownBy(host)), before);
  const real = new Set(sim.hosts.flatMap(({ vms }) => [...vms.keys()]));
  assert.deepEqual([...claimed].filter((vm) => !real.has(vm)), []);
  assert.deepEqual(lines.filter(({ level }) => level === "error"), []);
}
