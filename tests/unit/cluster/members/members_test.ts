// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { pack } from "msgpackr/pack";
import { ownCapabilities } from "../../../../lib/model/cluster/capabilities.ts";
import {
  type HostMember,
  Members,
  ownTags,
  TAGS,
  toldStorages,
  twinOf,
} from "../../../../lib/cluster/members/members.ts";
import type { Member } from "../../../../lib/cluster/members/ports.ts";
import { HostState } from "../../../../lib/model/enums.ts";
import { type Logger, silentLogger } from "../../../../lib/diagnostics/log.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const A = numberedUuid(1);
const B = numberedUuid(2);

function member(name: string, uuid: string | undefined, part: Partial<Member> = {}): Member {
  const tags = new Map([[TAGS.protocol, "2"], [TAGS.api, "9090"]] as [string, string][]);
  if (uuid !== undefined) tags.set(TAGS.uuid, uuid);
  return { name, address: "10.0.0.1", port: 7946, status: "alive", tags, ...part };
}

function namesOf(members: Members): string[] {
  return Array.from(members.hosts(), ({ peer }) => peer.name).sort();
}

function short(host: HostMember | undefined): string | undefined {
  return host && `${host.peer.name} ${host.cstate}`;
}

Deno.test("members that are hosts become peers; other members only count", () => {
  const members = new Members(silentLogger);
  const changes = members.replace([
    member("virt1", A, { address: "10.0.0.7" }),
    member("virt2", B, { tags: new Map([[TAGS.uuid, B]]) }),
    member("switch", undefined),
    member("odd", "no-uuid"),
    member("gone", undefined, { status: "failed" }),
  ]);
  assert.deepEqual(changes.map(({ uuid }) => uuid).sort(), [A, B]);
  assert.deepEqual(members.host(A), {
    peer: {
      uuid: A,
      name: "virt1",
      address: "10.0.0.7",
      port: 9090,
      prototype: false,
      capabilities: new Set(),
      isTooOld: true,
    },
    cstate: HostState.active,
  });
  assert.deepEqual(members.host(B)?.peer, {
    uuid: B,
    name: "virt2",
    address: "10.0.0.1",
    port: 8080,
    prototype: true,
    capabilities: new Set(),
  });
  assert.equal(members.alive, 4);
});

Deno.test("each change is told once, with what was before", () => {
  const members = new Members(silentLogger);
  const told = (changes: ReturnType<Members["update"]>) =>
    changes.map(({ before, after }) => [short(before), short(after)]);
  const virt1 = member("virt1", A);
  assert.deepEqual(told(members.update([virt1])), [[undefined, "virt1 1"]]);
  assert.deepEqual(told(members.update([virt1])), []);
  const failed: Member = { ...virt1, status: "failed" };
  assert.deepEqual(told(members.update([failed])), [["virt1 1", "virt1 3"]]);
  assert.deepEqual(told(members.update([{ ...virt1, status: "left" }])), [["virt1 3", "virt1 2"]]);
  assert.deepEqual(told(members.update([virt1])), [["virt1 2", "virt1 1"]]);
  assert.deepEqual(told(members.update([{ ...virt1, address: "10.0.0.9" }])), [["virt1 1", "virt1 1"]]);
  assert.deepEqual(told(members.forget([virt1])), [["virt1 1", undefined]]);
  assert.equal(members.host(A), undefined);
  members.update([virt1]);
  assert.deepEqual(told(members.replace([member("virt2", B)])), [
    ["virt1 1", undefined],
    [undefined, "virt2 1"],
  ]);
});

Deno.test("the first of two live members with the same UUID stays, and the other is refused with one error", () => {
  const errors: unknown[] = [];
  const log: Logger = {
    ...silentLogger,
    error: (message, fields) => errors.push([message, fields?.refused]),
  };
  const members = new Members(log);
  members.update([member("virt2", A)]);
  assert.deepEqual(members.update([member("virt1", A)]), []);
  members.update([member("virt3", B)]);
  assert.deepEqual(namesOf(members), ["virt2", "virt3"]);
  assert.deepEqual(errors, [["two members have the same host UUID, refusing one", "virt1"]]);
  assert.ok(members.isContested(A) && !members.isContested(B));

  members.update([member("virt2", A, { status: "failed" })]);
  assert.equal(short(members.host(A)), "virt1 1", "the one that is there stands for the host");
  assert.ok(!members.isContested(A));
  assert.equal(errors.length, 1);
});

Deno.test("hosts that see two at the same time choose the same", () => {
  const two = [member("virt2", A), member("virt1", A)];
  for (const list of [two, two.toReversed()]) {
    const members = new Members(silentLogger);
    members.replace(list);
    assert.deepEqual(namesOf(members), ["virt1"]);
  }
});

Deno.test("a machine with the UUID of another one that is alive has a twin; its agent's former name is none", () => {
  const own = member("virt1", A);
  const at = (address: string, name: string, part: Partial<Member> = {}) =>
    member(name, A, { address, ...part });
  assert.equal(twinOf([own, member("virt2", B, { address: "10.0.0.2" })], own, A), undefined);
  assert.equal(
    twinOf([own, at("10.0.0.1", "old"), at("10.0.0.2", "gone", { status: "failed" })], own, A),
    undefined,
  );
  assert.equal(twinOf([own, at("10.0.0.2", "virt2")], own, A)?.name, "virt2");
});

Deno.test("a machine that is kept out is no host, and does not stand for the one whose UUID it has", () => {
  const members = new Members(silentLogger);
  const tags = new Map(Object.entries(ownTags("twin", A, { apiPort: 8080, version: "0.1.0" }, B)));
  members.replace([member("virt1", A, { status: "failed" }), member("virt9", A)]);
  members.update([member("virt9", A, { tags })]);
  assert.equal(short(members.host(A)), "virt1 3");
  assert.deepEqual(Array.from(members.twins(), ({ name }) => name), ["virt9"]);
  members.update([member("virt9", A, { tags, status: "failed" })]);
  assert.deepEqual([...members.twins()], []);
});

Deno.test("which storage a host has is told by a tag, also of one that is not there; what is no id is none", () => {
  const tagged = (name: string, uuid: string, storage: string) =>
    member(name, uuid, { status: "failed", tags: new Map([[TAGS.uuid, uuid], [TAGS.storage, storage]]) });
  const all = [
    tagged("virt1", A, B),
    tagged("virt2", B, A),
    tagged("virt3", numberedUuid(3), "\x1b[2J"),
    member("old", undefined),
  ];
  assert.deepEqual(toldStorages(all, A), [{ host: "virt2", id: A }]);
  const members = new Members(silentLogger);
  members.replace(all);
  assert.equal(members.host(B)?.peer.storage, A);
  assert.equal(members.host(numberedUuid(3))?.peer.storage, undefined);
  assert.deepEqual(members.update([tagged("virt2", B, B)]).map(({ uuid }) => uuid), [B]);
});

Deno.test("the version of a host is told by a tag, and a change of it is a change of the host", () => {
  const members = new Members(silentLogger);
  const running = (version: string) =>
    member("virt1", A, {
      tags: new Map(Object.entries(ownTags("host", A, { apiPort: 80, version }, undefined))),
    });
  members.replace([running("0.1.0"), member("old", B)]);
  assert.deepEqual([A, B].map((uuid) => members.host(uuid)?.peer.version), ["0.1.0", undefined]);
  assert.deepEqual(members.update([running("0.2.0")]).map(({ uuid }) => uuid), [A]);
});

Deno.test("a secured host announces its port for other hosts, and the end of that is a change of the host", () => {
  const members = new Members(silentLogger);
  const running = (hostPort: number | undefined) =>
    member("virt1", A, {
      tags: new Map(Object.entries(ownTags("host", A, { apiPort: 80, hostPort, version: "1" }, undefined))),
    });
  members.replace([running(8443)]);
  assert.deepEqual(
    [members.host(A)?.peer.hostPort, members.host(A)?.peer.capabilities.has("signed_definitions")],
    [8443, true],
  );
  assert.deepEqual(members.update([running(undefined)]).map(({ uuid }) => uuid), [A]);
  assert.deepEqual(
    [members.host(A)?.peer.hostPort, members.host(A)?.peer.capabilities.has("signed_definitions")],
    [undefined, false],
  );
});

Deno.test("the host with the cluster's authority is known by a tag", () => {
  const members = new Members(silentLogger);
  const running = (isSigner: boolean) =>
    member("virt1", A, {
      tags: new Map(Object.entries(ownTags("host", A, { apiPort: 80, isSigner, version: "1" }, undefined))),
    });
  members.replace([running(false)]);
  assert.equal(members.host(A)?.peer.isSigner, undefined);
  assert.deepEqual(members.update([running(true)]).map(({ uuid }) => uuid), [A]);
  assert.equal(members.host(A)?.peer.isSigner, true);
});

Deno.test("a host whose agent is started anew has failed until it has its tags again, and does not vanish", () => {
  const members = new Members(silentLogger);
  const told = (changes: ReturnType<Members["update"]>) =>
    changes.map(({ before, after }) => [short(before), short(after)]);
  const host = member("virt2", B, { tags: new Map([[TAGS.uuid, B]]) });
  const bare: Member = { ...host, tags: new Map() };
  members.replace([host]);
  assert.deepEqual(told(members.update([bare])), [["virt2 1", "virt2 3"]]);
  assert.deepEqual(told(members.replace([bare])), []);
  assert.equal(members.host(B)?.peer.prototype, true);
  assert.deepEqual(told(members.update([{ ...bare, status: "left" }])), [["virt2 3", "virt2 2"]]);
  assert.deepEqual(told(members.update([host])), [["virt2 2", "virt2 1"]]);
  members.update([bare]);
  const other = member("virt9", B);
  assert.equal(short(told(members.update([other])).length === 1 ? members.host(B) : undefined), "virt9 1");
  members.forget([other]);
  assert.deepEqual(told(members.forget([bare])), [["virt2 3", undefined]]);
  assert.deepEqual(told(members.update([bare])), []);
});

function capabilitiesIn(tags: Readonly<Record<string, string>>) {
  const members = new Members(silentLogger);
  members.replace([member("virt1", A, { tags: new Map(Object.entries(tags)) })]);
  return members.host(A)?.peer.capabilities;
}

Deno.test("unknown text in the tag gives a host no capability", async () => {
  const tags = ownTags("host", A, { apiPort: 80, version: "0.8.0" }, undefined);
  const property = fc.property(fc.string({ unit: "binary" }), (text) => {
    const found = capabilitiesIn({ ...tags, caps: tags.caps + text });
    assert.deepEqual(found, ownCapabilities({ isSecured: false }));
  });
  await fc.assert(property, { seed: 1 });
});

Deno.test("all capabilities fit into Serf's 512 bytes, beside the longest other tags", () => {
  const longest = { apiPort: 65535, hostPort: 65535, isSigner: true, expired: 1e13, version: "v".repeat(50) };
  const tags = ownTags("host", A, longest, B);
  assert.deepEqual(Object.values(TAGS).filter((name) => !(name in tags)), [TAGS.twin]);
  // Serf adds a magic byte, and its MessagePack has no str 8: long strings take one byte more.
  const long = Object.values(tags).filter(({ length }) => length >= 32);
  assert.ok(1 + pack(tags).length + long.length <= 512);
  assert.deepEqual(capabilitiesIn(tags), ownCapabilities({ isSecured: true }));
});

Deno.test("the former name of a renamed host does not hide its failure", () => {
  const names = [member("former", A, { status: "left" }), member("present", A, { status: "failed" })];
  for (const list of [names, names.toReversed()]) {
    const members = new Members(silentLogger);
    members.replace(list);
    assert.equal(short(members.host(A)), `present ${HostState.failed}`);
  }
});
