// SPDX-License-Identifier: GPL-2.0-or-later
import { HttpMigrationPeers } from "../../lib/peers/http_migrations.ts";
import { HttpPeers } from "../../lib/peers/http_peers.ts";
import { PeerClient } from "../../lib/peers/peer_client.ts";
import { HostState, NetType, Runstate } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import type { OriginState, Want } from "../../lib/wire/origins.ts";
import { Operations } from "../../lib/vm/operations/operations.ts";
import { silentLogger } from "../../lib/diagnostics/log.ts";
import { apiFixture, HERE } from "./api_fixture.ts";
import { hostEntry, numberedUuid, vmInfo } from "./vm_info.ts";

const DIGEST = "0123456789abcdef";
const STAMP = { epoch: 1_700_000_000_000, seq: 7, digest: DIGEST };
const VM = numberedUuid(1);
const OPERATION = numberedUuid(5);

/** What one host sent and what the other answered, each as lines of JSON. */
export interface Said {
  readonly request: string;
  readonly sent: readonly unknown[];
  readonly answered: readonly unknown[];
}

const report = { faults: ["storage" as const], unanswered: [numberedUuid(3)] };
const VMS = [
  vmInfo({ host: HERE, runstate: Runstate.paused, vlanid: 7, custom: [{ name: "a", value: "é" }] }),
];
const STATES: readonly OriginState[] = [
  { uuid: HERE, ...STAMP, host: hostEntry({ uuid: HERE }), report, base: undefined, vms: VMS, gone: [] },
  { uuid: numberedUuid(3), ...STAMP, host: undefined, base: 3, vms: [], gone: [numberedUuid(9)] },
];

const CLUSTER = {
  vector: () => ({
    uuid: HERE,
    digest: DIGEST,
    origins: [
      { uuid: HERE, ...STAMP, count: 1 },
      { uuid: numberedUuid(3), ...STAMP, count: 0, doubted: true },
    ],
  }),
  states: (wants: readonly Want[]) => STATES.filter(({ uuid }) => wants.some((want) => want.uuid === uuid)),
  member: () => undefined,
  catchUp: () => Promise.resolve(),
  staleSince: undefined,
  misunderstood: () => {},
  unsure: undefined,
};

const ARRIVALS = {
  checkTarget: () =>
    Promise.resolve({
      host: HERE,
      name: "virt1",
      fits: false,
      obstacles: [
        { code: "cpu", message: "It is another", soft: true as const },
        { code: "memory", message: "There is none" },
      ],
      load: 0.25,
    }),
  lookAt: () => Promise.resolve({ presence: "incoming" as const, persistent: true, migrating: true }),
  resumeArrived: () => Promise.resolve(),
  oweStart: () => Promise.resolve(),
  discardLeftover: () => Promise.resolve(),
  receiveChunk: () => Promise.resolve(),
  arrivingDisks: () => Promise.resolve(),
};

const CHECK = {
  vm: VM,
  name: "web",
  live: true,
  arch: "x86_64",
  domainType: "qemu",
  machine: "pc-i440fx-7.2",
  emulator: "/usr/bin/qemu-system-x86_64",
  qemuVersion: 7_002_011,
  uefi: true,
  vcpus: 4,
  memoryMiB: 1_000,
  hugepages: false,
  cpu: "<cpu mode='custom'><model>EPYC</model></cpu>",
  disks: [{ path: "/vms/ds/web/os.qcow2", identity: "1:2", sizeMiB: 8 }],
  devices: [{ kind: "video", type: "qxl" }],
  nets: [{ name: "default", nettype: NetType.network }],
  storage: numberedUuid(7),
};

/** An operation that failed with all that a failure can tell. */
async function failedOperation(): Promise<Operations> {
  const operations = new Operations({ host: HERE, clock: () => 1_000, log: silentLogger });
  const { done } = operations.run({ id: OPERATION, op: "VmBoot", vm: VM }, () => {
    const issues = [{ field: "vmdef.name", message: "is missing" }];
    const libvirt = { code: 1, domain: 2, level: 2, message: "no" };
    return Promise.reject(new VirtxError("refused", "Cannot start it", { issues, libvirt }));
  });
  await done.catch(() => {});
  return operations;
}

/**
 * Has one host of this version ask another everything that hosts ask each other with JSON, and writes it
 * down.
 */
export async function hostConversation(): Promise<readonly Said[]> {
  const said: Said[] = [];
  using client = new PeerClient();
  const operations = await failedOperation();
  const { app } = apiFixture({ cluster: CLUSTER, peers: client, arrivals: ARRIVALS, operations });
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { method, url } = request;
    const { pathname, search } = new URL(url);
    const sent = await request.text();
    const { headers } = request;
    const response = await app.fetch(
      new Request(url, { method, headers, ...(sent !== "" && { body: sent }) }),
    );
    const answered = await response.text();
    if (pathname !== "/healthz") {
      said.push({
        request: `${method} ${pathname}${search}`,
        sent: linesOf(sent),
        answered: linesOf(answered),
      });
    }
    return new Response(response.status === 204 ? null : answered, response);
  });
  const peer = {
    uuid: HERE,
    name: "virt1",
    address: "127.0.0.1",
    port: server.addr.port,
    prototype: false,
    capabilities: new Set<string>(),
  };
  const { signal } = new AbortController();
  const peers = new HttpPeers(client);
  await peers.vector(peer, "0".repeat(16), signal);
  await peers.states(peer, [
    { uuid: HERE, since: { epoch: 5, seq: 3 } },
    { uuid: numberedUuid(3), since: undefined },
  ], signal);
  const member = { peer, cstate: HostState.active };
  const cluster = { member: () => member, joined: true, catchUp: () => Promise.resolve() };
  const migrations = new HttpMigrationPeers({ cluster, client });
  await migrations.check(HERE, CHECK, signal);
  await migrations.look(HERE, VM, signal);
  await migrations.resume(HERE, VM, signal);
  await migrations.discard(HERE, VM, signal);
  await client.askJson(peer, { path: `/operations/${OPERATION}` });
  return said;
}

function linesOf(text: string): readonly unknown[] {
  return text.split("\n").filter((line) => line !== "").map((line) => JSON.parse(line));
}
