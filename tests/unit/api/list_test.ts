// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ownCapabilities } from "../../../lib/model/cluster/capabilities.ts";
import { HostState, Runstate } from "../../../lib/model/enums.ts";
import { LOCAL_USER } from "../../../lib/model/access/principal.ts";
import type { VmInfo } from "../../../lib/model/vm.ts";
import { ApiCluster } from "../../support/api_cluster.ts";
import { type ApiFixture, apiFixture, HERE } from "../../support/api_fixture.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../support/vm_info.ts";

function withVms(count: number): ApiFixture {
  const fixture = apiFixture();
  for (let at = 0; at < count; at++) {
    fixture.inventory.putVm(vmInfo({
      uuid: numberedUuid(at),
      name: `vm${String(at).padStart(3, "0")}`,
      host: HERE,
      runstate: at % 2 === 0 ? Runstate.running : Runstate.poweroff,
      vlanid: at % 3,
      custom: [{ name: "first", value: String(at) }, { name: "team", value: at % 2 === 0 ? "blue" : "red" }],
      ts: at,
    }));
  }
  return fixture;
}

/** The fields in addition to the prototype's, for running VMs on an active host. */
const WORTH = { lastrunstate: 4, cstate: 1, seen: 0, vcpus: 1 };

async function namesOf(fixture: ApiFixture, path: string): Promise<string[]> {
  const response = await fixture.call("GET", path);
  assert.equal(response.status, 200);
  return (await response.json()).items.map((item: { fields: { name: string } }) => item.fields.name);
}

Deno.test("VmList has the shape of the protocol, and the first custom field or an empty one", async () => {
  const fixture = withVms(1);
  fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(9), name: "zzz", host: HERE }));
  assert.deepEqual(await (await fixture.call("GET", "/vms")).json(), {
    items: [{
      uuid: numberedUuid(0),
      fields: {
        name: "vm000",
        host: HERE,
        runstate: 4,
        vlanid: 0,
        custom: { name: "first", value: "0" },
        ts: 0,
        ...WORTH,
      },
    }, {
      uuid: numberedUuid(9),
      fields: {
        name: "zzz",
        host: HERE,
        runstate: 4,
        vlanid: 0,
        custom: { name: "", value: "" },
        ts: 1,
        ...WORTH,
      },
    }],
  });
});

Deno.test("HostList has the shape of the protocol", async () => {
  const { call, inventory } = apiFixture();
  const { def, cstate, ts } = hostEntry();
  inventory.putHost(hostEntry({ uuid: HERE, resources: { ...hostEntry().resources } }));
  assert.deepEqual(await (await call("GET", "/hosts")).json(), {
    items: [{
      uuid: HERE,
      fields: {
        name: def.name,
        cpuarch: def.cpuarch,
        cpudef: def.cpudef,
        cstate,
        memoryavailable: 0,
        hpavailable: 0,
        memorytotal: 0,
        hptotal: 0,
        cputotal: 0,
        vms: 0,
        osid: "debian",
        osv: "12",
        ts,
        conditions: [],
        seen: 0,
        api: "",
        version: "0.0.0-test",
        capabilities: [...ownCapabilities({ isSecured: false })],
      },
    }],
  });
});

Deno.test("lists are answered synchronously, because a promise would cost as much as a short list", () => {
  const { app } = withVms(1);
  for (const path of ["/vms", "/vms?runstate=running", "/hosts"]) {
    assert(app.fetch(new Request(`http://localhost${path}`)) instanceof Response, path);
  }
});

Deno.test("all filters that are given must hold; enumerations go by name or number", async () => {
  const fixture = withVms(12);
  assert.deepEqual(await namesOf(fixture, "/vms?name=01"), ["vm001", "vm010", "vm011"]);
  assert.deepEqual(await namesOf(fixture, "/vms?runstate=running&vlanid=0"), ["vm000", "vm006"]);
  assert.deepEqual(await namesOf(fixture, "/vms?runstate=4&vlanid=0"), ["vm000", "vm006"]);
  assert.deepEqual(await namesOf(fixture, "/vms?custom.name=team&custom.value=red&ts=3"), ["vm001", "vm003"]);
  assert.deepEqual(await namesOf(fixture, `/vms?host=${numberedUuid(5)}`), []);
  assert.deepEqual(await namesOf(fixture, "/hosts?arch=x86_64&cstate=active&cores=8&osid=debian"), ["virt1"]);
  assert.deepEqual(await namesOf(fixture, "/hosts?cores=9"), []);
});

Deno.test("the custom field that is shown is the one that was asked for, now and not later", async () => {
  const fixture = withVms(1);
  const shown = async (path: string) =>
    (await (await fixture.call("GET", path)).json()).items[0].fields.custom.name;
  assert.equal(await shown("/vms"), "first");
  assert.equal(await shown("/vms?custom.name=team"), "team");
  assert.equal(await shown("/vms?name=vm"), "first");
});

Deno.test("pages follow one another by Link and by next, in any order, until there is none", async () => {
  const fixture = withVms(10);
  const seen: string[] = [];
  let path: string | undefined = "/vms?sort=-name&limit=4&runstate=running";
  while (path !== undefined) {
    const response = await fixture.call("GET", path);
    const { items, next } = await response.json();
    seen.push(...items.map((item: { fields: { name: string } }) => item.fields.name));
    const link: string | undefined = response.headers.get("link")?.match(/^<([^>]+)>; rel="next"$/)?.[1];
    assert.equal(new URLSearchParams(link?.split("?")[1]).get("cursor") ?? undefined, next);
    path = link;
  }
  assert.deepEqual(seen, ["vm008", "vm006", "vm004", "vm002", "vm000"]);
});

Deno.test("a list is not sent again to who has it, until something changes", async () => {
  const fixture = withVms(3);
  const first = await fixture.call("GET", "/vms");
  const etag = first.headers.get("etag") ?? "";
  const again = await fixture.call("GET", "/vms", undefined, {
    "if-none-match": `"old", ${etag.replace("W/", "")}`,
  });
  assert.equal(again.status, 304);
  assert.equal(again.headers.get("etag"), etag);
  assert.equal(again.body, null);
  fixture.inventory.putHost(hostEntry({ uuid: HERE, ts: 77 }));
  assert.equal((await fixture.call("GET", "/vms", undefined, { "if-none-match": etag })).status, 304);
  fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(1), name: "renamed", host: HERE }));
  const changed = await fixture.call("GET", "/vms", undefined, { "if-none-match": etag });
  assert.equal(changed.status, 200);
  assert.match(await changed.text(), /renamed/);
});

Deno.test("a VM that another host has as well is marked, unless it is only on its way", async () => {
  const fixture = withVms(1);
  const uuid = numberedUuid(0), other = numberedUuid(3000);
  let etag = "";
  const others = async () => {
    const response = await fixture.call("GET", "/vms", undefined, { "if-none-match": etag });
    assert.equal(response.status, 200); // although what is shown of the VM is the same otherwise
    etag = response.headers.get("etag") ?? "";
    const { host, otherhosts } = (await response.json()).items[0].fields;
    assert.equal(host, HERE);
    return otherhosts;
  };
  assert.equal(await others(), undefined);
  fixture.inventory.putVm(vmInfo({ uuid, host: other, runstate: Runstate.poweroff }));
  assert.deepEqual(await others(), [other]);
  fixture.inventory.putVm(vmInfo({ uuid, host: other, runstate: Runstate.startup }));
  assert.equal(await others(), undefined);
  fixture.inventory.putVm(vmInfo({ uuid, host: other, runstate: Runstate.poweroff }));
  assert.deepEqual(await others(), [other]);
  fixture.inventory.setSource(other, "prototype"); // which does not tell that a VM has left it
  assert.equal(await others(), undefined);
  fixture.inventory.setSource(other, "host");
  assert.deepEqual(await others(), [other]);
  fixture.inventory.removeVm(uuid, Infinity, other);
  assert.equal(await others(), undefined);
});

Deno.test("the age of an entry is updated every few seconds, even if nothing else has changed", async () => {
  let now = 1_000;
  const fixture = apiFixture({ clock: () => now });
  fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(1), host: HERE }));
  const seen = async (path: string) => (await (await fixture.call("GET", path)).json()).items[0].fields.seen;
  for (const path of ["/vms", "/hosts"]) {
    fixture.inventory.confirm(HERE, now);
    const before = await seen(path);
    assert.equal(before, now);
    now += 5_000;
    fixture.inventory.confirm(HERE, now);
    assert.equal(await seen(path), now);
  }
});

Deno.test("the age of an entry is updated in time, even if other entries change all the time", async () => {
  let now = 1_000;
  const fixture = apiFixture({ clock: () => now });
  fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(1), host: HERE }));
  for (; now < 20_000; now += 1_000) {
    fixture.inventory.confirm(HERE, now);
    fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(2), name: "zzz", host: HERE, ts: now }));
    const { seen } = (await (await fixture.call("GET", "/vms")).json()).items[0].fields;
    assert(now - seen < 5_000, `${seen} at ${now}`);
  }
});

Deno.test("VMs of a host that has failed are unknown, and can be searched for by what is known", async () => {
  const fixture = withVms(4);
  fixture.inventory.setHostState(HERE, HostState.failed);
  assert.deepEqual(await namesOf(fixture, "/vms?runstate=running"), []);
  assert.equal((await namesOf(fixture, "/vms?runstate=none&cstate=failed")).length, 4);
  assert.deepEqual(await namesOf(fixture, "/vms?lastrunstate=running"), ["vm000", "vm002"]);
  assert.deepEqual(await namesOf(fixture, "/vms?cstate=active"), []);
});

Deno.test("another process never answers with the same entity tag", async () => {
  const [one, other] = [withVms(3), withVms(3)];
  const etag = async (fixture: ApiFixture) => (await fixture.call("GET", "/vms")).headers.get("etag");
  assert.notEqual(await etag(one), await etag(other));
});

Deno.test("a cached body is only used for the same query, and until something changes", async () => {
  const fixture = withVms(30);
  for (let round = 0; round < 3; round++) {
    for (let at = 0; at < 20; at++) {
      const name = `vm0${String(at).padStart(2, "0")}`;
      assert.deepEqual(await namesOf(fixture, `/vms?name=${name}`), [name]);
    }
    fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(29), name: `other${round}`, host: HERE }));
    assert.deepEqual(await namesOf(fixture, "/vms?name=other"), [`other${round}`]);
  }
});

Deno.test("after any change, a list that was made from the previous one is the same as a new one", async () => {
  const clock = () => 1_000;
  const fixture = apiFixture({ clock });
  const { inventory } = fixture;
  const [other, third] = [numberedUuid(1001), numberedUuid(1002)];
  const put = (vm: number, part: Partial<VmInfo> = {}, host = vm % 2 === 0 ? HERE : other) =>
    inventory.putVm(vmInfo({ uuid: numberedUuid(vm), name: `vm${vm}`, host, ...part }));
  for (const uuid of [HERE, other, third]) {
    inventory.putHost(hostEntry({ uuid }));
    inventory.confirm(uuid, clock());
  }
  for (let vm = 0; vm < 8; vm++) {
    put(vm, { custom: [{ name: "owner", value: "ü" }, { name: "team", value: "a" }] });
  }

  const away = { part: "libvirt", reason: "libvirt on it is unreachable", since: 1 } as const;
  const changes: readonly (readonly [string, () => void])[] = [
    ["a VM is stopped", () => put(3, { runstate: Runstate.poweroff, ts: 2 })],
    ["a VM gets another name", () => put(4, { name: "vm9", ts: 2 })],
    ["a VM is made", () => put(20)],
    ["a VM is deleted", () => inventory.removeVm(numberedUuid(1), Infinity)],
    ["a VM moves to another host", () => {
      put(2, { ts: 3 }, other);
      inventory.removeVm(numberedUuid(2), Infinity, HERE);
    }],
    ["another host has a VM as well", () => put(0, { runstate: Runstate.poweroff }, third)],
    ["it does not any more", () => inventory.removeVm(numberedUuid(0), Infinity, third)],
    ["a host lacks something", () => inventory.setConditions(other, [away])],
    ["it no longer does", () => inventory.setConditions(other, [])],
    ["a host fails", () => inventory.setHostState(other, HostState.failed)],
    ["it is back", () => inventory.setHostState(other, HostState.active)],
    ["it confirms its state", () => inventory.confirm(other, clock())],
    ["a host is removed", () => inventory.removeHost(other)],
  ];
  const queries = [
    "/vms",
    "/vms?sort=-ts&limit=3",
    "/vms?runstate=running",
    "/vms?custom.name=team",
    "/hosts",
  ];
  const scopes = [undefined, { hosts: [other, third] }]; // more lists would not all be cached
  const lists = async ({ app }: ApiFixture) => {
    const texts: string[] = [];
    for (const query of queries) {
      for (const scope of scopes) {
        const principal = { ...LOCAL_USER, scope };
        const request = new Request(`http://localhost${query}`);
        const response = await app.fetch(request, { loopback: false, principal, client: () => undefined });
        texts.push(`${query} of ${scope?.hosts.join()}: ${await response.text()}`);
      }
    }
    return texts;
  };
  let before = await lists(fixture);
  for (const [what, change] of changes) {
    change();
    const now = await lists(fixture);
    assert.notDeepEqual(now, before, what);
    assert.deepEqual(now, await lists(apiFixture({ clock, inventory })), what);
    before = now;
  }
});

Deno.test("a VM has its memory if that is known, and all custom fields only on request", async () => {
  const fixture = withVms(1);
  fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(9), name: "zzz", host: HERE, memory: 2048 }));
  const shown = async (path: string) => {
    const { items } = await (await fixture.call("GET", path)).json();
    return items.map(({ fields }: { fields: Record<string, unknown> }) => [fields.memory, fields.customs]);
  };
  const customs = [{ name: "first", value: "0" }, { name: "team", value: "blue" }];
  assert.deepEqual(await shown("/vms?fields=full"), [[undefined, customs], [2048, []]]);
  assert.deepEqual(await shown("/vms"), [[undefined, undefined], [2048, undefined]]);
});

Deno.test("the number of a host's VMs is never from an earlier answer", async () => {
  const fixture = withVms(2);
  fixture.inventory.putHost(hostEntry({ uuid: HERE }));
  const before = await fixture.call("GET", "/hosts");
  assert.equal((await before.json()).items[0].fields.vms, 2);
  fixture.inventory.removeVm(numberedUuid(0), Infinity);
  const after = await fixture.call("GET", "/hosts");
  assert.notEqual(after.headers.get("etag"), before.headers.get("etag"));
  assert.equal((await after.json()).items[0].fields.vms, 1);
});

Deno.test("addresses come from the host of each VM, and are missing if that does not answer", async () => {
  await using cluster = await ApiCluster.start(3);
  for (const [at, host] of cluster.hosts.entries()) {
    host.inventory.putVm(vmInfo({ uuid: numberedUuid(at), name: `vm${at}`, host: host.uuid }));
    // Each host also lies about the VMs of the others.
    const addresses = [`10.0.0.${at}`, "<script>"];
    host.vms.addresses = () =>
      Promise.resolve([0, 1, 2].map((vm) => ({ uuid: numberedUuid(vm), addresses })));
  }
  const [first, last] = [cluster.host(0), cluster.host(2)];
  last.inventory.putVm(
    vmInfo({ uuid: numberedUuid(3), name: "vm3", host: last.uuid, runstate: Runstate.poweroff }),
  );
  cluster.gossip();
  await last.stop();
  const response = await first.call("GET", "/vms?addresses=true");
  const { items } = await response.json();
  const found = items.map(({ fields }: { fields: { addresses?: string[] } }) => fields.addresses);
  assert.deepEqual(found, [["10.0.0.0"], ["10.0.0.1"], undefined, []]);
  assert.equal(response.headers.get("etag"), null);
  const page = await first.call("GET", "/vms?addresses=true&limit=1");
  assert.match(page.headers.get("link") ?? "", /addresses=true&limit=1&cursor=/);
});
