// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { OriginState, Want } from "../../../../lib/wire/origins.ts";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { Replicas } from "../../../../lib/cluster/replication/replicas.ts";
import { LocalOrigin } from "../../../../lib/cluster/replication/local_origin.ts";
import { type GossipRecord, hostInfoOf } from "../../../../lib/wire/records.ts";
import type { Stamp } from "../../../../lib/wire/stamp.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";

const HOST = numberedUuid(1000);
const EPOCH = 500;

/** The entry for an origin of which only the epoch is known. */
const ONLY_THAT_IT_LIVES = { uuid: HOST, epoch: EPOCH, seq: 0, digest: "0".repeat(16), count: 0 };

type StampedRecord = GossipRecord & { readonly origin: Stamp };

/** An origin that collects its published records in a list. */
class Speaker implements Disposable {
  readonly inventory = new Inventory();
  readonly said: StampedRecord[] = [];
  readonly origin: LocalOrigin;

  constructor(epoch = EPOCH, vms = 3) {
    this.inventory.putHost(hostEntry({ uuid: HOST }));
    for (let number = 0; number < vms; number++) this.#put(number, Runstate.running);
    this.origin = new LocalOrigin({ inventory: this.inventory, self: HOST, epoch, onPending: () => {} });
  }

  put(number: number, runstate: Runstate): StampedRecord {
    this.#put(number, runstate);
    const publication = this.origin.publish(numberedUuid(number));
    const { stamp: origin } = this.origin;
    return this.#say(
      publication?.before && publication.after
        ? { kind: "event", event: publication.after, origin }
        : { kind: "vm", vm: publication?.after ?? vmInfo({ runstate: Runstate.deleted }), origin },
    );
  }

  remove(number: number): StampedRecord {
    this.inventory.removeVm(numberedUuid(number), Infinity);
    const before = this.origin.publish(numberedUuid(number))?.before;
    assert.ok(before);
    const event = { ...before, runstate: Runstate.deleted };
    return this.#say({ kind: "event", event, origin: this.origin.stamp });
  }

  host(memoryavailable = 5): StampedRecord {
    this.origin.publishHost();
    const host = { ...hostInfoOf(hostEntry({ uuid: HOST })), memoryavailable };
    return this.#say({ kind: "host", host, origin: this.origin.stamp });
  }

  [Symbol.dispose](): void {
    this.origin[Symbol.dispose]();
  }

  #put(number: number, runstate: Runstate): void {
    const ts = (this.inventory.vm(numberedUuid(number))?.ts ?? 0) + 1;
    this.inventory.putVm(
      vmInfo({ uuid: numberedUuid(number), name: `vm${number}`, host: HOST, runstate, ts }),
    );
  }

  #say(record: StampedRecord): StampedRecord {
    this.said.push(record);
    return record;
  }
}

/** A host that listens. */
class Listener {
  readonly inventory = new Inventory();
  readonly time = new VirtualTime();
  readonly lacks: string[] = [];
  readonly complaints: string[] = [];
  readonly replicas: Replicas;
  clock = 7000;

  constructor() {
    this.replicas = new Replicas({
      inventory: this.inventory,
      clock: () => this.clock,
      timers: this.time,
      log: silentLogger,
      onMissing: (uuid) => this.lacks.push(uuid),
      onContradiction: () => this.complaints.push("contradiction"),
      onNonsense: (_, reason) => this.complaints.push(reason),
    });
  }

  receive(...records: readonly StampedRecord[]): void {
    for (const record of records) this.replicas.receive(HOST, record);
  }

  /** Asks for what is missing, as a pull does. */
  pull(from: Speaker): OriginState | undefined {
    const want = this.replicas.missing(HOST);
    const state = want && from.origin.state(want);
    if (state) this.replicas.merge(state);
    return state;
  }

  assertKnowsAll(speaker: Speaker): void {
    const vms = (inventory: Inventory) => [...inventory.claimsOf(HOST).values()].sort(byUuid);
    assert.deepEqual(vms(this.inventory), vms(speaker.inventory));
    assert.equal(this.replicas.missing(HOST), undefined);
    const [{ uuid: _, count: __, ...stamp } = { uuid: "", count: 0 }] = this.replicas.entries();
    assert.deepEqual(stamp, speaker.origin.stamp);
  }
}

function byUuid(a: { uuid: string }, b: { uuid: string }): number {
  return a.uuid < b.uuid ? -1 : 1;
}

function acquainted(vms = 3): { speaker: Speaker; listener: Listener } {
  const speaker = new Speaker(EPOCH, vms);
  const listener = new Listener();
  listener.receive(speaker.host());
  listener.pull(speaker);
  listener.assertKnowsAll(speaker);
  listener.lacks.length = 0;
  return { speaker, listener };
}

Deno.test("after the first record of an unknown host, its whole state is pulled", () => {
  using speaker = new Speaker();
  const listener = new Listener();
  assert.equal(listener.replicas.missing(HOST), undefined);
  listener.receive(speaker.put(1, Runstate.paused));
  assert.deepEqual(listener.lacks, [HOST]);
  assert.deepEqual(listener.replicas.missing(HOST), { uuid: HOST, since: undefined });
  assert.deepEqual([...listener.replicas.entries()], [ONLY_THAT_IT_LIVES]);
  const late = speaker.put(2, Runstate.paused);
  const state = listener.pull(speaker);
  assert.equal(state?.vms.length, 3);
  listener.receive(late);
  listener.assertKnowsAll(speaker);
  assert.equal(listener.inventory.host(HOST)?.def.name, "virt1");
});

Deno.test("the next record is applied at once: VMs, states, removals, figures", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  listener.clock = 8000;
  listener.receive(speaker.put(1, Runstate.paused), speaker.put(9, Runstate.poweroff), speaker.remove(2));
  listener.assertKnowsAll(speaker);
  assert.equal(listener.inventory.seen(HOST), 8000);
  listener.receive(speaker.host(77));
  assert.equal(listener.inventory.host(HOST)?.resources.memory.availablevms, 77);
  listener.assertKnowsAll(speaker);
  assert.deepEqual(listener.lacks, []);
});

Deno.test("records that overtake each other are put in order, and said again are only a sign of life", async () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  const records = [speaker.put(1, Runstate.paused), speaker.put(1, Runstate.running), speaker.remove(2)];
  listener.receive(...records.toReversed());
  listener.assertKnowsAll(speaker);
  const { version } = listener.inventory;
  listener.receive(...records, ...records);
  await listener.time.pass(1000);
  assert.equal(listener.inventory.version, version);
  assert.deepEqual(listener.lacks, []);
});

Deno.test("a gap is waited for, then only what has changed since is pulled", async () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  speaker.put(1, Runstate.paused); // lost
  const gone = speaker.remove(2); // lost
  listener.receive(speaker.put(0, Runstate.crashed));
  await listener.time.pass(100);
  assert.deepEqual(listener.lacks, []);
  await listener.time.pass(200);
  assert.deepEqual(listener.lacks, [HOST]);
  const state = listener.pull(speaker);
  assert.deepEqual(state?.vms.map((vm) => vm.uuid).sort(), [numberedUuid(0), numberedUuid(1)]);
  assert.deepEqual(state?.gone, [numberedUuid(2)]);
  listener.assertKnowsAll(speaker);
  listener.receive(gone); // late
  listener.assertKnowsAll(speaker);
});

Deno.test("after more changes than are remembered all is pulled", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  for (let change = 0; change < 600; change++) {
    speaker.put(1, change % 2 ? Runstate.paused : Runstate.running);
  }
  listener.receive(speaker.put(1, Runstate.crashed));
  const state = listener.pull(speaker);
  assert.equal(state?.base, undefined);
  assert.equal(state?.vms.length, 3);
  listener.assertKnowsAll(speaker);
});

Deno.test("a new epoch with the same VMs is accepted at once, one with other VMs is pulled, and an old epoch is ignored", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  const old = speaker.put(1, Runstate.paused);
  listener.receive(old);
  speaker.origin.renew(EPOCH + 1);
  listener.receive(speaker.host(3));
  assert.deepEqual(listener.lacks, []);
  assert.equal(listener.inventory.host(HOST)?.resources.memory.availablevms, 3);
  listener.assertKnowsAll(speaker);

  using next = new Speaker(EPOCH + 2, 5);
  listener.receive(next.put(4, Runstate.paused));
  assert.deepEqual(listener.lacks, [HOST]);
  listener.receive(next.put(4, Runstate.crashed)); // said after the pull was answered, heard before its answer
  const state = { ...next.origin.state({ uuid: HOST, since: undefined }) };
  listener.replicas.merge(state);
  listener.assertKnowsAll(next);
  const { version } = listener.inventory;
  listener.receive(old, speaker.put(2, Runstate.paused));
  listener.replicas.merge(speaker.origin.state({ uuid: HOST, since: undefined }));
  assert.equal(listener.inventory.version, version);
});

Deno.test("a copy that does not match its digest is not passed on, except for its epoch, and is pulled again", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  listener.inventory.putVm(vmInfo({ uuid: numberedUuid(1), host: HOST, ts: 99 })); // as by a defect
  const lie = speaker.put(1, Runstate.paused);
  listener.receive({ ...lie, origin: { ...lie.origin, digest: "0123456789abcdef" } });
  assert.deepEqual(listener.lacks, [HOST]);
  assert.equal(listener.replicas.state({ uuid: HOST, since: undefined }), undefined);
  assert.deepEqual([...listener.replicas.entries()], [ONLY_THAT_IT_LIVES]);
  listener.pull(speaker);
  listener.assertKnowsAll(speaker);
});

Deno.test("an event of a VM that is not known shows in the digest, and all is pulled", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  const record = speaker.put(9, Runstate.running);
  assert.ok(record.kind === "vm");
  listener.receive({ kind: "event", event: record.vm, origin: record.origin });
  assert.equal(listener.pull(speaker)?.base, undefined);
  listener.assertKnowsAll(speaker);
});

Deno.test("a host can pass on the state of another one to a third, either the changes or all", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  const third = new Listener();
  const all: Want = { uuid: HOST, since: undefined };
  const state = listener.replicas.state(all);
  assert.ok(state);
  third.replicas.merge(state);
  const { epoch, seq } = speaker.origin.stamp;
  listener.receive(speaker.put(1, Runstate.paused), speaker.remove(2));
  const since = listener.replicas.state({ uuid: HOST, since: { epoch, seq } });
  assert.equal(since?.vms.length, 1);
  third.replicas.merge(since);
  third.assertKnowsAll(speaker);
  assert.equal(third.inventory.seen(HOST), undefined); // hearsay is no sign of life
});

Deno.test("a peer that only knows of a new epoch does not make it begin without VMs", () => {
  const { speaker, listener } = acquainted(0);
  using _ = speaker;
  using restarted = new Speaker(EPOCH + 1, 1);
  const peer = new Listener();
  const first = restarted.host();
  peer.receive(first);
  for (const entry of peer.replicas.entries()) listener.replicas.observe(HOST, entry);
  assert.equal(listener.replicas.hasTold(HOST), false);
  listener.receive(first, restarted.put(0, Runstate.paused));
  listener.pull(restarted);
  listener.assertKnowsAll(restarted);
  assert.deepEqual(listener.complaints, []);
});

Deno.test("a peer that only knows of an epoch does not discredit a copy from its beginning", () => {
  using speaker = new Speaker();
  const listener = new Listener();
  listener.replicas.merge(speaker.origin.state({ uuid: HOST, since: undefined }));
  assert.equal(listener.replicas.observe(HOST, ONLY_THAT_IT_LIVES), false);
  listener.assertKnowsAll(speaker);
});

Deno.test("changes that are passed on include a VM that came and went unseen", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  const third = new Listener();
  third.receive(speaker.put(9, Runstate.poweroff));
  third.pull(speaker);
  listener.receive(speaker.remove(9));
  listener.pull(speaker);
  const changes = listener.replicas.state(third.replicas.want(HOST));
  assert.ok(changes);
  third.replicas.merge(changes);
  third.assertKnowsAll(speaker);
  assert.deepEqual(third.complaints, []);
});

Deno.test("records that wait for a gap are not applied in the next epoch", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  speaker.host(); // lost
  listener.receive(speaker.put(1, Runstate.paused));
  using restarted = new Speaker(EPOCH + 1);
  listener.receive(restarted.host(), restarted.host());
  listener.assertKnowsAll(restarted);
});

Deno.test("a superseded copy, which the registry may overwrite, is neither passed on nor used again", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  const asked = listener.replicas.want(HOST);
  speaker.put(1, Runstate.paused);
  const late = speaker.origin.state(asked);
  using restarted = new Speaker(EPOCH + 1, 4);
  listener.receive(restarted.host());
  listener.inventory.putVm(vmInfo({ uuid: numberedUuid(3), host: HOST, runstate: Runstate.none, ts: 0 }));
  assert.equal(listener.replicas.state({ uuid: HOST, since: undefined }), undefined);
  listener.receive(restarted.remove(3)); // the digest is that of the old copy again
  assert.equal(listener.replicas.hasTold(HOST), false);
  listener.replicas.merge(late, { askedAt: 0 });
  assert.equal(listener.replicas.hasTold(HOST), false);
  listener.pull(restarted);
  listener.assertKnowsAll(restarted);
  assert.deepEqual(listener.complaints, []);
});

Deno.test("one wrong digest is one complaint, whatever arrives before the whole state", () => {
  const { speaker, listener } = acquainted();
  using _ = speaker;
  const asked = listener.replicas.want(HOST);
  const record = speaker.put(9, Runstate.running);
  assert.ok(record.kind === "vm");
  listener.receive(
    { kind: "event", event: record.vm, origin: record.origin },
    speaker.host(),
    speaker.host(),
  );
  speaker.host();
  listener.replicas.merge({ ...speaker.origin.state(asked), vms: [] });
  assert.deepEqual(listener.complaints, ["contradiction"]);
  listener.pull(speaker);
  listener.assertKnowsAll(speaker);
});

Deno.test("a whole state that does not match its digest is not passed on, and is pulled again", () => {
  using speaker = new Speaker();
  const listener = new Listener();
  listener.replicas.merge({ ...speaker.origin.state({ uuid: HOST, since: undefined }), vms: [] });
  assert.equal(listener.replicas.state({ uuid: HOST, since: undefined }), undefined);
  listener.pull(speaker);
  listener.assertKnowsAll(speaker);
});

Deno.test("whatever records are lost, duplicated or out of order, one pull corrects the copy", async () => {
  const operation = fc.record({
    vm: fc.nat(5),
    runstate: fc.constantFrom(Runstate.running, Runstate.paused, Runstate.deleted),
    copies: fc.nat(2),
    place: fc.nat(8),
  });
  await fc.assert(fc.property(fc.array(operation, { maxLength: 30 }), (operations) => {
    const { speaker, listener } = acquainted();
    using _ = speaker;
    const wire: { record: StampedRecord; place: number }[] = [];
    for (const [at, { vm, runstate, copies, place }] of operations.entries()) {
      const isThere = speaker.inventory.vm(numberedUuid(vm)) !== undefined;
      if (runstate === Runstate.deleted && !isThere) continue;
      const record = runstate === Runstate.deleted ? speaker.remove(vm) : speaker.put(vm, runstate);
      for (let copy = 0; copy < copies; copy++) wire.push({ record, place: at + place + copy });
    }
    wire.sort((a, b) => a.place - b.place);
    listener.receive(...wire.map(({ record }) => record));
    listener.receive(speaker.host());
    listener.pull(speaker);
    listener.assertKnowsAll(speaker);
  }));
});
