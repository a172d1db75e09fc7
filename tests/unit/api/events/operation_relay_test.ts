// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { OperationRelay, type RelayListener } from "../../../../lib/api/events/operation_relay.ts";
import { HostState } from "../../../../lib/model/enums.ts";
import { PeerClient } from "../../../../lib/peers/peer_client.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { ApiCluster, type ApiHost } from "../../../support/api_cluster.ts";
import { type LogLine, recordingLogger } from "../../../support/api_fixture.ts";
import { EventReader, type ReceivedEvent } from "../../../support/event_reader.ts";
import { eventually } from "../../../support/monitored_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

async function follow(host: ApiHost, query: string, lastEventId?: string): Promise<EventReader> {
  const headers = lastEventId === undefined ? {} : { "last-event-id": lastEventId };
  const response = await host.send("GET", `/events?${query}`, undefined, { headers });
  assert.equal(response.status, 200);
  return await new EventReader(response).opened();
}

/** Has a host create a VM, by asking another one; the VM's UUID. */
async function create(by: ApiHost, on: ApiHost): Promise<string> {
  const response = await by.send("POST", "/vms", { vmdef: SMALL_VMDEF, host: on.uuid });
  assert.equal(response.status, 201);
  return await response.json();
}

/** The content of an operation's event, in a short form. */
function told({ name, data }: ReceivedEvent): string {
  const { vm, host, state, reason } = JSON.parse(data);
  return name === "operation" ? `${vm} ${host} ${state}` : `${name}: ${reason}`;
}

function both(vm: string, { uuid }: ApiHost): string[] {
  return [`${vm} ${uuid} running`, `${vm} ${uuid} completed`];
}

for (const secured of [false, true]) {
  Deno.test(`operations of all ${secured ? "secured " : ""}hosts are told by each, once, to those who want them`, async () => {
    await using cluster = await ApiCluster.start(3, {}, { secured });
    const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
    await using onA = await follow(a, "types=operation");
    await using onB = await follow(b, "types=operation,host");
    await using vmsOnly = await follow(c, "types=vm");
    const vms: string[] = [];
    for (const [by, on] of [[b, c], [a, a], [c, b], [a, c]] as const) {
      const vm = await create(by, on);
      vms.push(vm);
      for (const reader of [onA, onB]) assert.deepEqual((await reader.take(2)).map(told), both(vm, on));
    }
    await using ofOne = await follow(a, `types=operation&vm=${vms[2]}`);
    await (await a.send("DELETE", `/vms/${vms[0]}`)).body?.cancel();
    cluster.gossip();
    await (await a.send("DELETE", `/vms/${vms[2]}`)).body?.cancel();
    assert.deepEqual((await ofOne.take(2)).map(told), both(vms[2] ?? "", b));
    assert.equal((await vmsOnly.take(1))[0]?.name, "vm");
  });
}

Deno.test("a client that comes back gets what other hosts did meanwhile, or is told that it was away for too long", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  let lastId: string;
  {
    await using events = await follow(a, "types=operation");
    lastId = events.lastId;
  }
  const vm = await create(b, b);
  {
    await using events = await follow(a, "types=operation", lastId);
    assert.deepEqual((await events.take(2)).map(told), both(vm, b));
  }
  // To the other host nobody has listened for operations, so that it cannot tell what it has missed.
  await using vmsOnly = await follow(b, "types=vm");
  await create(a, a);
  await using events = await follow(b, "types=operation", vmsOnly.lastId);
  assert.match(told((await events.take(1))[0] ?? assert.fail()), /^resync: Events were missed/);
  const later = await create(a, a);
  assert.deepEqual((await events.take(2)).map(told), both(later, a));
});

Deno.test("a host that is back is followed from where it was; one that is new, with a warning", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  cluster.turn(2, HostState.failed);
  await using events = await follow(a, "types=operation");
  const first = await create(b, b);
  assert.deepEqual((await events.take(2)).map(told), both(first, b));

  cluster.turn(1, HostState.failed);
  const meanwhile = await create(b, b);
  cluster.turn(1, HostState.active);
  assert.deepEqual((await events.take(2)).map(told), both(meanwhile, b));

  await create(c, c);
  cluster.turn(2, HostState.active);
  const [warning] = await events.take(1);
  assert.match(told(warning ?? assert.fail()), /^resync: .*operations of host "virt3" may have been missed/);
  const later = await create(c, c);
  assert.deepEqual((await events.take(2)).map(told), both(later, c));
});

Deno.test("a host that does not answer keeps nobody from following the others", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  await cluster.host(2).stop();
  await using events = await follow(a, "types=operation");
  const vm = await create(b, b);
  assert.deepEqual((await events.take(2)).map(told), both(vm, b));
});

for (
  const [what, text] of [
    ["comments", ":\n\n"],
    ["empty events", "event: operation\n\n"],
    ["one event that never ends", "data: x\n"],
  ] as const
) {
  Deno.test(`a host that sends ${what} without end is hung up on, and the others are followed`, async () => {
    await using cluster = await ApiCluster.start(3);
    const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
    await c.stop();
    const hungUp = Promise.withResolvers<void>();
    const bytes = new TextEncoder().encode(text.repeat(1_000));
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, () =>
      new Response(
        new ReadableStream({
          pull: (controller) => controller.enqueue(bytes),
          cancel: () => hungUp.resolve(),
        }),
      ));
    const member = cluster.members.get(c.uuid);
    assert.ok(member);
    cluster.members.set(c.uuid, { ...member, peer: { ...member.peer, port: server.addr.port } });
    await using events = await follow(a, "types=operation");
    await hungUp.promise;
    const vm = await create(b, b);
    for (const expected of both(vm, b)) {
      let event = told((await events.take(1))[0] ?? assert.fail());
      while (event.startsWith("resync")) event = told((await events.take(1))[0] ?? assert.fail());
      assert.equal(event, expected);
    }
  });
}

Deno.test("events of a host's operations that cannot be understood are reported, and the others are passed on", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  await b.stop();
  const known = { id: numberedUuid(1), vm: numberedUuid(2), op: "VmPause", started: 1, ended: 0 };
  const told = (operation: unknown) => `event: operation\nid: 1\ndata: ${JSON.stringify(operation)}\n\n`;
  const text = [
    "event: operation\nid: 1\ndata: {oops\n\n",
    told({ ...known, host: b.uuid, state: "hovering" }),
    told({ ...known, host: a.uuid, state: "running" }),
    "event: invented\nid: 1\ndata: 1\n\n", // of a later version
    told({ ...known, host: b.uuid, state: "running" }),
  ].join("");
  const asked = Promise.withResolvers<void>();
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async () => {
    await asked.promise;
    return new Response(text);
  });
  const member = cluster.members.get(b.uuid) ?? assert.fail();
  cluster.members.set(b.uuid, { ...member, peer: { ...member.peer, port: server.addr.port } });
  await using events = await follow(a, "types=operation");
  asked.resolve();
  let event = (await events.take(1))[0] ?? assert.fail();
  while (event.name === "resync") event = (await events.take(1))[0] ?? assert.fail();
  assert.equal(JSON.parse(event.data).host, b.uuid);
  const [first = "", ...others] = cluster.complaints;
  assert.match(first, /^virt2: an operation is not JSON: /);
  assert.match(others[0] ?? "", /^virt2: an operation is not valid: state must be one of running/);
  assert.equal(others[1], `virt2: an operation is of host ${a.uuid}`);
  assert.equal(others.length, 2);
});

/** A relay of the first host's, whose listener and client are the test's, and what it logs. */
function relayOf(cluster: ApiCluster, client: PeerClient, operation: RelayListener["operation"]) {
  const lines: LogLine[] = [];
  const { inventory, uuid: hostUuid } = cluster.host(0);
  const others = {
    member: (uuid: string) => cluster.members.get(uuid),
    vector: () => undefined,
    states: () => [],
    catchUp: () => Promise.resolve(),
    staleSince: undefined,
    misunderstood: (_peer: unknown, reason: string) => assert.fail(reason),
    unsure: undefined,
  };
  const relay = new OperationRelay({
    inventory,
    others: { cluster: others, client },
    hostUuid,
    listener: { operation, gap: (reason) => assert.fail(reason) },
    log: recordingLogger(lines),
  });
  return { lines, relay };
}

Deno.test("a defect while an operation of another host is taken over is told as one, and the next are taken over", async () => {
  await using cluster = await ApiCluster.start(2);
  const b = cluster.host(1);
  using client = new PeerClient();
  const taken: string[] = [];
  const { relay, lines } = relayOf(cluster, client, ({ vm, state }) => {
    taken.push(`${vm} ${state}`);
    if (taken.length === 1) throw new TypeError("it is undefined");
  });
  using _relay = relay;
  await relay.ready;
  const vm = await create(b, b);
  await eventually("both to be taken over", () => taken.length === 2);
  assert.deepEqual(taken, [`${vm} running`, `${vm} completed`]);
  assert.deepEqual(lines.map(({ level, message }) => `${level}: ${message}`), [
    "error: cannot process the operations that a host reports",
  ]);
  assert.match(String(lines[0]?.fields.error), /^TypeError: it is undefined\n +at /);
});

Deno.test("a defect while another host is followed is told as one, and not tried again at once", async () => {
  await using cluster = await ApiCluster.start(2);
  using client = new PeerClient();
  let attempts = 0;
  client.ask = () => {
    attempts++;
    return Promise.reject(new TypeError("it is undefined"));
  };
  const { relay, lines } = relayOf(cluster, client, () => {});
  using _relay = relay;
  await eventually("the defect to be told", () => lines.length > 0);
  await new Promise((resolve) => setTimeout(resolve, 2_500)); // longer than from one attempt to the next
  assert.equal(attempts, 1);
  assert.deepEqual(lines.map(({ level, message }) => `${level}: ${message}`), [
    "error: cannot follow a host's operations",
  ]);
});

Deno.test("progress is only read while somebody listens, and reaches the clients of every host", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const end = Promise.withResolvers<void>();
  let done = 0;
  const { done: ended } = b.operations.run(
    { id: numberedUuid(7), op: "VmMigrate", vm: numberedUuid(1) },
    (control) => {
      control.follow(() => ({ total: 9, done: ++done, rate: 0, timeleft: 0 }));
      return end.promise;
    },
  );
  await using _vmsOnly = await follow(b, "types=vm");
  await delay(1_200);
  assert.equal(done, 0);
  await using operationsOnly = await follow(a, "types=operation");
  await using events = await follow(a, "types=operation,progress");
  const [first, second] = (await events.take(2)).map(({ name, data }) => ({ name, ...JSON.parse(data) }));
  assert.deepEqual([first.name, first.id, first.host], ["progress", numberedUuid(7), b.uuid]);
  assert.equal(second.progress.done, first.progress.done + 1);
  end.resolve();
  await ended;
  assert.deepEqual((await operationsOnly.take(1)).map(told), [`${numberedUuid(1)} ${b.uuid} completed`]);
});
