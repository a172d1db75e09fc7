// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ownCapabilities } from "../../../lib/model/cluster/capabilities.ts";
import { delay } from "../../../lib/std/delay.ts";
import { until } from "../../../scripts/lab/until.ts";
import { AccessHosts } from "../access/support/access_hosts.ts";
import { securedHost } from "../pki/support/credentials.ts";
import { HostState, Runstate } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import type { Vm } from "../../../lib/model/vm.ts";
import type { HostUseCases } from "../../../lib/vm/interfaces/use_cases.ts";
import { ApiCluster } from "../../support/api_cluster.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../support/vm_info.ts";

const GONE = numberedUuid(5000);
const VM = numberedUuid(7);

/** Hosts of which one is gone with a VM, and what was asked of them. */
function hostsOf(asked: unknown[], unsure?: string): HostUseCases {
  return {
    unsure,
    hasAway: (vm) => vm === VM,
    getAway(vm) {
      asked.push(["get", vm]);
      return Promise.resolve(
        { uuid: vm, def: SMALL_VMDEF, runinfo: { runstate: Runstate.none, host: GONE } } as Vm,
      );
    },
    remove(host, options) {
      asked.push(["remove", host, options]);
      return options.force
        ? Promise.resolve()
        : Promise.reject(new VirtxError("conflict", "Cannot remove host"));
    },
  };
}

Deno.test("a host is removed by whoever is asked, and only by force where that is refused", async () => {
  const asked: unknown[] = [];
  const { call } = apiFixture({ hosts: hostsOf(asked) });
  assert.equal((await call("DELETE", `/hosts/${GONE}`)).status, 422);
  assert.equal((await call("DELETE", `/hosts/${GONE.toUpperCase()}?force=true`)).status, 204);
  assert.deepEqual(asked, [["remove", GONE, { force: false }], ["remove", GONE, { force: true }]]);
  for (const path of [`/hosts/${GONE}?force=yes`, `/hosts/${GONE}?now=true`, "/hosts/virt3"]) {
    assert.equal((await call("DELETE", path)).status, 400, path);
  }
  assert.equal(asked.length, 2);
});

Deno.test("a VM whose host is away is shown by whoever is asked, changed by nobody, and its host is told as gone", async () => {
  const asked: unknown[] = [];
  await using cluster = await ApiCluster.start(1, { hosts: hostsOf(asked) });
  const { inventory, send } = cluster.host(0);
  inventory.setHostState(GONE, HostState.failed);
  inventory.putHost(hostEntry({ uuid: GONE, def: { ...hostEntry().def, name: "virt3" } }));
  inventory.putVm(vmInfo({ uuid: VM, host: GONE, runstate: Runstate.none }));
  assert.equal((await (await send("GET", `/vms/${VM}`)).json()).runinfo.host, GONE);
  assert.deepEqual(asked, [["get", VM]]);
  const { status, detail } = await (await send("POST", `/vms/${VM}/runstate/boot`)).json();
  assert.equal(status, 503);
  assert.match(detail, /host "virt3" is gone: .*virtx vm register --host/);
  assert.equal((await (await send("GET", `/hosts/${GONE}`)).json()).gone, true);
  const { items } = await (await send("GET", "/hosts")).json();
  assert.deepEqual(items.map(({ fields }: { fields: Record<string, unknown> }) => fields["gone"]), [
    undefined,
    true,
  ]);
});

Deno.test("while what hosts have registered is not read yet, nobody says that a VM or a host is nowhere", async () => {
  const { call } = apiFixture({ hosts: hostsOf([], "what a host has registered is still to be read") });
  assert.equal((await call("GET", `/vms/${numberedUuid(8)}`)).status, 503);
  assert.equal((await call("GET", `/vms/${numberedUuid(8)}/runstate`)).status, 503);
  assert.equal((await call("POST", "/vms", { vmdef: SMALL_VMDEF, host: GONE })).status, 503);
});

Deno.test("a host that has left and joins again at once is not removed with its new certificate", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { call } = apiFixture({ access: signer.access, hosts: hostsOf([]) });
  const certifiedAt = async (now: number) =>
    (await securedHost({ authority: hosts.authority, host: GONE, now })).credentials;
  const before = await certifiedAt(Date.now());
  assert.equal((await call("DELETE", `/hosts/${GONE}?force=true&leaving=true`)).status, 202);
  await delay(1_500); // certificates have whole seconds
  const after = await certifiedAt(Date.now());
  signer.credentials.meet(after);
  await until("the host to be removed", () => signer.credentials.isRevoked(before) || undefined, 60_000);
  assert.ok(!signer.credentials.isRevoked(after));
});

Deno.test("a secure cluster tells which hosts of an earlier version do not sign definitions yet", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await using cluster = await ApiCluster.start(3, (at) => at === 0 ? { access: signer.access } : {});
  const [secured, signing, earlier] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  const member = cluster.members.get(signing.uuid);
  assert.ok(member);
  cluster.members.set(signing.uuid, {
    ...member,
    peer: { ...member.peer, capabilities: new Set(["signed_definitions"]) },
  });
  const unsigned = async ({ send }: typeof secured) => {
    const { items } = await (await send("GET", "/hosts")).json();
    return items.filter(({ fields }: { fields: { unsigned?: boolean } }) => fields.unsigned)
      .map(({ uuid }: { uuid: string }) => uuid);
  };
  assert.deepEqual(await unsigned(secured), [earlier.uuid]);
  assert.deepEqual(await unsigned(earlier), []); // nobody signs in an insecure cluster
});

Deno.test("hosts are listed with their capabilities", async () => {
  await using cluster = await ApiCluster.start(2);
  const { send, uuid } = cluster.host(0);
  const { items } = await (await send("GET", "/hosts")).json();
  const listed = (host: string) =>
    items.find((item: { uuid: string }) => item.uuid === host).fields.capabilities;
  assert.deepEqual(listed(uuid), [...ownCapabilities({ isSecured: false })]);
  assert.deepEqual(listed(cluster.host(1).uuid), ["backup_pools", "ownership_records"]);
  assert.deepEqual((await (await send("GET", `/hosts/${uuid}`)).json()).capabilities, listed(uuid));
});

Deno.test("an active host is removed by force in a secure cluster: its certificate ends first", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const asked: unknown[] = [];
  const others = hostsOf(asked);
  const self = numberedUuid(1000);
  const useCases: HostUseCases = {
    ...others,
    remove: (host, options) =>
      host === self
        ? Promise.reject(new VirtxError("host_active", "Cannot remove host"))
        : others.remove(host, options),
  };
  await using cluster = await ApiCluster.start(
    2,
    (at) => at === 0 ? { access: signer.access, hosts: useCases } : {},
  );
  const [here, there] = [cluster.host(0), cluster.host(1)];
  assert.equal(here.uuid, self);
  const revoked = () =>
    [here, there].map(({ uuid }) =>
      signer.credentials.isRevoked({ host: uuid, issued: Date.now() - 60_000 })
    );
  assert.equal((await here.send("DELETE", `/hosts/${self}?force=true`)).status, 422);
  assert.equal((await here.send("DELETE", `/hosts/${there.uuid}`)).status, 422);
  assert.deepEqual(revoked(), [false, false]);
  asked.length = 0;
  const removed = await here.send("DELETE", `/hosts/${there.uuid}?force=true`);
  assert.equal(removed.status, 202);
  assert.match(removed.headers.get("warning") ?? "", /Serf agent is stopped/);
  assert.deepEqual([revoked(), asked], [[false, true], []]);
  cluster.turn(1, HostState.failed);
  const hasLeft = () => here.lines.some(({ message }) => message === "a host has left") || undefined;
  await until("the host to be removed", hasLeft, 60_000);
  assert.deepEqual(asked, [["remove", there.uuid, { force: true }]]);
});
