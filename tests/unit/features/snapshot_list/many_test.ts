// SPDX-License-Identifier: GPL-2.0-or-later
/** What is done to many VMs is listed, found and undone for many, with a daemon on libvirt's test driver. */
import assert from "node:assert/strict";
import { HostSnapshots } from "../../../../lib/features/snapshot_list/server/host_snapshots.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { ApiClient } from "../../../../lib/http/client.ts";
import { until } from "../../../../scripts/lab/until.ts";

Deno.test("a selection is listed, searched, updated, reverted and cleaned up", async (t) => {
  await using host = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${host.socket}`, HOME: host.root.path };
  const virtx = async (line: string, expectedCode = 0) => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, expectedCode, `${line}: ${stderr}`);
    return (code === 0 ? stdout : stderr).trim().replaceAll("\n", " ");
  };
  const create = (flags: string) => virtx(`vm create -q --disk size=1MiB ${flags}`);
  await create("web1 --memory 96MiB --tag env=prod --tag team=blue --description =SUM(invoices)");
  await create(
    "web2 --memory 64MiB --tag env=prod --tag team=red --net network=default,mac=52:54:00:aa:bb:01",
  );
  await create(
    "db --memory 128MiB --tag env=prod --tag team=red --address 192.0.2.7/24 --net network=default",
  );
  const snapshots = async (flags = "") =>
    (await virtx(`snapshot list -o template={vmname}/{name}${flags}`)).split(" ").sort().join(" ");

  await t.step("vm list filters by tags and patterns, and sorts by size before its limit", async () => {
    assert.equal(await virtx("ls --tag env --sort -memory --limit 2 -o name"), "db web1");
    assert.equal(await virtx("vm list --tag env=prod --tag team=red -o name"), "db web2");
    assert.equal(await virtx("vm list --name w*2 -o name"), "web2");
    assert.match(await virtx("vm list -o csv"), /^uuid,name,.*,memory,tags\.env,tags\.team .*,128,prod,red /);
  });

  await t.step("vm update changes several VMs, and still takes a file after one", async () => {
    await virtx("vm update web1 web2 --autostart yes --dry-run");
    assert.match(await virtx("vm update web1 web2 --autostart yes"), /web1: changed/);
    const outcomes = JSON.parse(await virtx("vm update --selector env=prod --autostart yes -o json"));
    assert.deepEqual(
      Object.fromEntries(outcomes.map(({ name, result }: never) => [name, result])),
      { web1: "unchanged", web2: "unchanged", db: "changed" },
    );
    assert.match(await virtx("vm update web1 web2 --name x", 64), /--name is for one VM/);
    await Deno.writeTextFile(`${host.root.path}/db`, (await runInProcess("vm export db", { env })).stdout);
    assert.equal(await virtx(`vm update db ${host.root.path}/db -o template={result}`), "unchanged");
  });

  await t.step("the snapshots of all VMs are one list", async () => {
    await virtx("snapshot create web1 web2 patch");
    await virtx("snapshot create db other");
    assert.equal(await snapshots(), "db/other web1/patch web2/patch");
    assert.equal(await snapshots(" --selector team=red --name patch"), "web2/patch");
    assert.equal(await snapshots(" --older-than 1h"), "");
    assert.match(await virtx("snapshot list -o template={physical}/{growth}"), /^(\d+\/\d+ ?){3}$/);
  });

  await t.step("named VMs must all have the snapshot, and a selector skips those that lack it", async () => {
    assert.match(await virtx("snapshot delete web1 db patch --yes", 4), /db has no snapshot "patch"/);
    assert.equal(await virtx("snapshot delete --all patch --dry-run -o name"), "web1 web2");
    await virtx("snapshot create web1 web2 later");
    await virtx("snapshot revert web1 web2 patch --dry-run");
    assert.match(await virtx("snapshot revert web1 web2 patch", 64), /Revert web1 and web2 to patch\?/);
    await virtx("snapshot revert --selector env=prod patch --yes");
    assert.equal(await virtx("snapshot list --name patch -o template={current}"), "true true");
    await virtx("snapshot update --all later --name tested");
    await virtx("snapshot delete --all patch --yes");
    assert.equal(await snapshots(), "db/other web1/tested web2/tested");
  });

  await t.step("the backups of a selection are listed and verified", async () => {
    await virtx("vm backup web1 web2");
    assert.equal(await virtx("backup list --selector team=red -o template={vmname}"), "web2");
    assert.equal(await virtx("backup verify --selector env=prod -o name"), "web1 web2");
    assert.equal(await virtx("backup verify web2 web1 -o name"), "web2 web1");
  });

  await t.step("a protected backup cannot be deleted in any way, and keeps its note", async () => {
    const name = await virtx("backup list web1 -o name");
    await virtx(`backup update web1 ${name} --protected yes --description clean`);
    assert.equal(await virtx("backup list web1 -o template={protected}/{description}"), "true/clean");
    assert.match(await virtx("backup delete web1 --all --yes", 5), /is protected/);
    const path = `/vms/${await virtx("vm get web1 -o template={uuid}")}/backups`;
    using api = new ApiClient({ address: `unix:${host.socket}` });
    await assert.rejects(api.request("DELETE", `${path}?name=${name}`), /is protected/);
    await assert.rejects(api.request("POST", `${path}/fold?name=${name}`), /is protected/);
    await virtx(`backup update web1 ${name} --protected no`);
    await virtx("backup delete web1 --all --yes");
  });

  await t.step("a copy is restored in isolation, and its original stays connected", async () => {
    await virtx("backup restore web2 --name suspect --isolated");
    const state = (vm: string) => virtx(`vm get ${vm} -o template={isolation.state}`);
    assert.deepEqual([await state("suspect"), await state("web2")], ["isolated", "connected"]);
    await virtx("vm delete suspect --storage --yes");
  });

  await t.step("search finds VMs by all their texts, and other objects by name", async () => {
    await virtx("network create lan --no-nat");
    await virtx("backup job set nightly --selector env=prod --pool /vms --schedule 2:30");
    const found = (words: string) => virtx(`search ${words} -o template={kind}:{name}:{field}`);
    assert.equal(
      await found("PROD"),
      "vm:db:tag vm:web1:tag vm:web2:tag backup_job:nightly:selector deleted_vm:suspect:tag",
    );
    assert.equal(await found("web red"), "vm:web2:tag");
    assert.equal(await found("invoices"), "vm:web1:note");
    assert.equal(await found("192.0.2."), "vm:db:address");
    assert.equal(await found("aa:bb:01"), "vm:web2:id");
    assert.equal(await found("lan"), "network:lan:name");
    for (const mac of ["52-54-00-AA-BB-01", "5254.00aa.bb01", "525400AABB01", "AA-BB-01"]) {
      assert.equal(await found(mac), "vm:web2:id", mac);
    }
    for (const address of ["192.000.002.007", "192.0.2.7/24", "192.0.2.0/28", "192.0.2.7:22"]) {
      assert.equal(await found(address), "vm:db:address", address);
    }
    assert.equal(await found("192.0.2.16/28"), "");
    assert.equal(await found("/vms/ds/db/disk0"), "vm:db:id");
    assert.equal(await found("qcow2"), "");
    await virtx("team set zed-team --tag team=zed");
    await virtx("user invite zed --role viewer");
    await virtx("token create zed-script --role viewer");
    await virtx("preset set zed-small --memory 1GiB");
    await virtx("firewall address-set create zed-office 2001:db8::/64");
    assert.equal(
      await found("zed"),
      "user:zed:name address_set:zed-office:name team:zed-team:name token:zed-script:name preset:zed-small:name",
    );
    assert.equal(await found("[2001:0DB8:0:0::0007]:443"), "address_set:zed-office:address");
    assert.match(await found("vms"), /^pool:vms:name/);
    const { stderr } = await runInProcess("search zed", { env });
    assert.equal(stderr, "", "every list can be searched");
    await virtx("vm delete web2 --storage --now --yes");
    assert.equal(await found("web2"), "deleted_vm:web2:name");
    assert.match(await virtx("search invoices -o csv"), /,'=SUM\(invoices\)$/);
  });

  await t.step("a private team finds and lists only its own", async () => {
    using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
    const token = await virtx("token create -q blue --role viewer --tag team=blue --private");
    const get = async (path: string) =>
      await (await fetch(host.url + path, { client, headers: { authorization: `Bearer ${token}` } })).json();
    const names = async (query: string) => {
      // On a busy machine, a list may miss the time limit of a search.
      const { items, total } = await until("a whole search", async () => {
        const answer = await get(`/search?q=${query}`);
        return answer.missing.length === 0 ? answer : undefined;
      }, 60_000);
      assert.equal(total, items.length);
      return items.map(({ name }: never) => name);
    };
    assert.deepEqual(await names("prod"), ["web1"]);
    assert.deepEqual(await names("zed"), ["zed-small"], "everybody may list the presets");
    assert.doesNotMatch(await virtx("audit -o json"), /UserList|TokenList|BackupJobList/);
    for (const query of ["192.0.2.7", "suspect", "web2", "nightly", "lan", "/vms/ds/db"]) {
      assert.deepEqual(await names(query), []);
    }
    assert.deepEqual((await get("/snapshots")).items.map(({ vmname }: never) => vmname), ["web1"]);
  });

  await t.step("storage that hangs leaves the sizes out, and later lists have them", async () => {
    const uuid = await virtx("vm get db -o template={uuid}");
    const found = await new Deno.Command("find", {
      args: [host.root.path, "-path", `*/xml/*/${uuid}.xml`, "-exec", "cat", "{}", ";", "-quit"],
    }).output();
    const xml = new TextDecoder().decode(found.stdout);
    const domains = Array.from(
      { length: 10_000 },
      (_, n) => ({ uuid: numberedUuid(n), summary: { name: `vm${n}` }, xml: n < 500 ? xml : "<domain/>" }),
    );
    const storage = Promise.withResolvers<number>();
    let calls = 0;
    using list = new HostSnapshots({
      monitor: { domains: () => domains as never },
      physicalMiB: () => (calls++, storage.promise),
      log: silentLogger,
      sizesMs: 200,
    });
    const sizes = async () => (await list.list({ measures: true })).items.map(({ physical }) => physical);
    for (let request = 0; request < 2; request++) assert.deepEqual(await sizes(), Array(500).fill(undefined));
    assert.equal(calls, 4);
    storage.resolve(3);
    await sizes();
    assert.deepEqual([await sizes(), calls], [Array(500).fill(3), 1_000]);
  });
});
