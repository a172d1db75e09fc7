// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/build.ts";
import { DiskProvisioning, NetType } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { DefinitionVerdict, Vmdef } from "../../../../lib/model/vm.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const MAC = "52:54:00:00:00:01";
const GENID = "0b8b3f3a-5b0e-4c43-9b4e-0a4f6f3c2d11";
const BRIDGED = { name: "nobridge0", nettype: NetType.bridge, model: 0, mac: MAC } as const;
const DB1: Vmdef = {
  ...SMALL_VMDEF,
  name: "db1",
  osdisk: diskAt("/vms/ds/db1/disk0.qcow2", { size: 8 }),
  nets: [BRIDGED],
  genid: GENID,
};
/** A size for which no disk has room. */
const PIB = 1024 * 1024 * 1024;

function told(issues: DefinitionVerdict["obstacles"]): string[] {
  return issues.map(({ field, message }) => `${field}: ${message}`);
}

async function failure(promise: Promise<unknown>): Promise<VirtxError> {
  const error = await promise.then(() => undefined, (error: unknown) => error);
  assert.ok(error instanceof VirtxError, String(error));
  return error;
}

Deno.test("a dry run tells all that is in the way of a creation, changes nothing, and the creation says the same", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const db1 = await vms.create({ vmdef: DB1, host: "" });
  await Deno.writeTextFile(host.shared.at("/vms/ds/there.qcow2"), "something");
  const wrong: Vmdef = {
    ...DB1,
    name: "db2",
    disks: [
      diskAt("/vms/ds/missing.qcow2"),
      diskAt("/vms/ds/there.qcow2", { size: 8 }),
      diskAt("/vms/ds/thick.raw", { size: PIB / 1024, prov: DiskProvisioning.thick }),
      diskAt("/dev/sdx", { size: 0, prov: DiskProvisioning.none }),
    ].map((disk, at) => at === 0 || at === 3 ? { ...disk, size: 0, prov: DiskProvisioning.none } : disk),
  };
  const before = await host.state();
  const verdict = await vms.checkCreate({ vmdef: wrong, host: "" });
  const expected: [string, RegExp][] = [
    ["vmdef.osdisk.path", new RegExp(`^VM "db1" \\(${db1}\\) uses disk "/vms/ds/db1/disk0\\.qcow2"$`)],
    ["vmdef.nets[0].mac", /^VM "db1" .* has the MAC address 52:54:00:00:00:01; omit/],
    ["vmdef.genid", /^VM "db1" .* has the generation id .*; use "auto" to generate a new/],
    ["vmdef.disks[0].path", /"\/vms\/ds\/missing\.qcow2": .*not exist|No such file/],
    ["vmdef.disks[1].path", /already exists; without a size it is used as it is/],
    ["vmdef.disks[3].path", /--block-devices/],
    [
      "vmdef.disks[2].size",
      /^thick disks need 1 TiB at once, but [\d.]+ [MGT]iB are free below \/vms\/ds$/,
    ],
  ];
  const found = told(verdict.obstacles);
  assert.equal(found.length, expected.length, found.join("\n"));
  for (const [at, [field, message]] of expected.entries()) {
    assert.equal(verdict.obstacles[at]?.field, field, found[at]);
    assert.match(verdict.obstacles[at]?.message ?? "", message);
  }
  assert.ok(!verdict.fits);
  assert.deepEqual(await host.state(), before);

  const refused = await failure(vms.create({ vmdef: wrong, host: "" }));
  // How much is free may have changed meanwhile.
  const withoutFree = (lines: readonly string[]) =>
    lines.map((line) => line.replace(/[\d.]+ [MGT]iB are free/, ""));
  assert.deepEqual(withoutFree(told(refused.issues)), withoutFree(found));
  assert.equal(refused.kind, "conflict");
  assert.match(refused.message, /^Cannot create VM "db2" for 7 reasons$/);
  assert.deepEqual(await host.state(), before);
});

Deno.test("a change that is possible but may surprise is carried out, with a warning", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const vmdef: Vmdef = {
    ...DB1,
    memory: { total: 900 * 1024, hp: false },
    osdisk: diskAt("/vms/ds/db1/disk0.qcow2", { size: 64 * 1024 * 1024 }),
    nets: [BRIDGED, { name: "nonet", nettype: NetType.network, model: 0, mac: "" }],
  };
  const verdict = await vms.checkCreate({ vmdef, host: "" });
  assert.deepEqual([verdict.fits, verdict.obstacles], [true, []]);
  const expected = [
    /^vmdef\.memory\.total: it can never start here: this host has [\d.]+ [MGT]iB of memory in all$/,
    /^vmdef\.nets\[0\]\.name: it cannot start here: there is no bridge "nobridge0" on this host$/,
    /^vmdef\.nets\[1\]\.name: it cannot start here: libvirt has no active network "nonet" on this host$/,
    /^vmdef\.osdisk\.size: the new disks can grow to 64 TiB, but [\d.]+ [MGT]iB are free below \/vms\/ds$/,
  ];
  assert.equal(verdict.warnings.length, expected.length, told(verdict.warnings).join("\n"));
  for (const [at, line] of told(verdict.warnings).entries()) assert.match(line, expected[at] ?? /^$/);
  const operation = new OperationHandle();
  const uuid = await vms.create({ vmdef: { ...vmdef, osdisk: DB1.osdisk }, host: "" }, undefined, operation);
  assert.equal((await vms.get(uuid)).def.name, "db1");
  const warnings = verdict.warnings.slice(0, 3).map(({ message }) => message);
  assert.equal(operation.warning, warnings.join("; "));
});

Deno.test("a VM keeps what it has: only what an update brings in is compared with others", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const db1 = await vms.create({ vmdef: DB1, host: "" });
  const db2 = await vms.create({
    vmdef: { ...DB1, name: "db2", osdisk: diskAt("/vms/ds/db2.qcow2", { size: 8 }), nets: [], genid: "" },
    host: "",
  });
  const { def } = await vms.get(db1);
  assert.ok((await vms.checkUpdate(db1, { vmdef: { ...def, vlanid: 3 }, deletestorage: false })).fits);
  await vms.update(db1, { vmdef: { ...def, vlanid: 3 }, deletestorage: false });
  const { def: other } = await vms.get(db2);
  const vmdef = { ...other, name: "-x", nets: [BRIDGED] };
  assert.match(
    told((await failure(vms.checkUpdate(db2, { vmdef, deletestorage: false }))).issues).join(),
    /vmdef\.name: must not begin with "-"/,
  );
  const before = await host.state();
  const taking = { vmdef: { ...other, nets: [BRIDGED] }, deletestorage: false };
  const verdict = await vms.checkUpdate(db2, taking);
  assert.deepEqual(verdict.obstacles.map(({ field }) => field), ["vmdef.nets[0].mac"]);
  assert.match(
    (await failure(vms.update(db2, taking))).message,
    /^Cannot change VM "db2": VM "db1" .* has the MAC address/,
  );
  assert.deepEqual(await host.state(), before);
});

Deno.test("a file with a second name is no new disk, unless virtxd itself has given it that", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const file = shared.at("/vms/ds/there.raw");
  await Deno.writeFile(file, new Uint8Array(1 << 20));
  const osdisk = diskAt("/vms/ds/there.raw", { size: 0, prov: DiskProvisioning.none });
  const found = async () => told((await vms.checkCreate({ vmdef: { ...DB1, osdisk }, host: "" })).obstacles);
  assert.deepEqual(await found(), []);
  await Deno.link(file, shared.at("/vms/ds/.there.raw.tag.tmp")); // as while it is created
  assert.deepEqual(await found(), []);
  await Deno.link(file, shared.at("/vms/ds/second.raw"));
  const [problem = "", ...others] = await found();
  assert.match(problem, /^vmdef\.osdisk\.path: Cannot use disk ".*there\.raw": it has another name/);
  assert.deepEqual(others, []);
  // A VM may write to it by the other name.
  const reader = { ...DB1, osdisk: { ...osdisk, readonly: true } };
  assert.deepEqual(told((await vms.checkCreate({ vmdef: reader, host: "" })).obstacles), [problem]);
  await Deno.remove(shared.at("/vms/ds/second.raw"));
  const vm = await vms.create({ vmdef: { ...DB1, osdisk }, host: "" });
  await Deno.link(file, shared.at("/vms/ds/second.raw"));
  const { def } = await vms.get(vm);
  await vms.update(vm, { vmdef: { ...def, vlanid: 3 }, deletestorage: false }); // it has the disk already
});

Deno.test("two creations at once do not get one MAC address", async () => {
  await using host = await VmHost.start();
  const outcomes = await Promise.allSettled(["a", "b"].map((name) =>
    host.vms.create({
      vmdef: { ...DB1, name, genid: "", osdisk: diskAt(`/vms/ds/${name}.qcow2`, { size: 8 }) },
      host: "",
    })
  ));
  assert.deepEqual(outcomes.map(({ status }) => status).toSorted(), ["fulfilled", "rejected"]);
});

Deno.test("ids that a VM of another host has are refused, and only ids that are asked for are looked for", async () => {
  await using host = await VmHost.start();
  const { vms, registry } = host;
  const { monitor, inventory } = host.host;
  const [db1, virt2] = [numberedUuid(7), numberedUuid(2000)];
  inventory.putHost(hostEntry({ uuid: virt2, def: { ...hostEntry().def, name: "virt2" } }));
  await registry.of(virt2).write(db1, buildDomainXml(db1, DB1, monitor.context(DB1.firmware)));
  const vmdef = { ...DB1, name: "db2", osdisk: diskAt("/vms/ds/db2.qcow2", { size: 8 }) };
  const whose = `VM "${db1}" on host "virt2" has`;
  const expected = [
    `vmdef.nets[0].mac: ${whose} the MAC address ${MAC}; omit it to generate a new one`,
    `vmdef.genid: ${whose} the generation id ${GENID}; use "auto" to generate a new one`,
  ];
  assert.deepEqual(told((await vms.checkCreate({ vmdef, host: "" })).obstacles), expected);
  const refused = await failure(vms.create({ vmdef, host: "" }));
  assert.deepEqual([refused.kind, told(refused.issues)], ["conflict", expected]);

  const { ofOthers } = registry;
  registry.ofOthers = () => assert.fail("the definitions of all hosts are read");
  const fresh = { ...vmdef, nets: [{ ...BRIDGED, mac: "" }], genid: "" };
  const db2 = await vms.create({ vmdef: fresh, host: "" });
  const { def } = await vms.get(db2);
  await vms.update(db2, { vmdef: { ...def, vlanid: 3 }, deletestorage: false });
  registry.ofOthers = ofOthers;
  const taking = { vmdef: { ...def, nets: [BRIDGED] }, deletestorage: false };
  const { obstacles } = await vms.checkUpdate(db2, taking);
  assert.deepEqual(obstacles.map(({ field }) => field), ["vmdef.nets[0].mac"]);
});

Deno.test("a name that another VM of the cluster has is refused, and given to a second one who asks for that", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const { monitor, inventory } = host.host;
  const db1 = await vms.create({ vmdef: DB1, host: "" });
  const there = vmInfo({ uuid: numberedUuid(7), name: "there", host: numberedUuid(2000) });
  inventory.putHost(hostEntry({ uuid: there.host, def: { ...hostEntry().def, name: "virt2" } }));
  inventory.putVm(there);
  const own = { nets: [], genid: "", osdisk: diskAt("/vms/ds/second.qcow2", { size: 8 }) };
  const name = inventory.host(monitor.uuid)?.def.name ?? "";
  const cases: [vmdef: Vmdef, uuid: string, on: string][] = [
    [{ ...DB1, ...own }, db1, name],
    [{ ...DB1, ...own, name: "there" }, there.uuid, "virt2"],
  ];
  for (const [vmdef, uuid, on] of cases) {
    const message = `a VM named "${vmdef.name}" already exists on ${on} (${uuid}); ` +
      "choose another name, or use --allow-duplicate-name";
    const subjects = [{ kind: "vm", name: vmdef.name, uuid }];
    const issue = {
      field: "vmdef.name",
      message,
      message_fields: { subjects },
    };
    const refused = await failure(vms.create({ vmdef, host: "" }));
    assert.partialDeepStrictEqual(
      [refused.kind, refused.issues.length, refused.issues],
      ["duplicate", 1, [
        issue,
      ]],
    );
    assert.deepEqual((await vms.checkCreate({ vmdef, host: "" })).obstacles, refused.issues);
    assert.ok((await vms.checkCreate({ vmdef, host: "", duplicateName: true })).fits);
  }
  const second = await vms.create({ vmdef: { ...DB1, ...own }, host: "", duplicateName: true });
  const { def } = await vms.get(second);
  const update = (name: string, duplicateName: boolean) =>
    vms.update(second, { vmdef: { ...def, name }, deletestorage: false, duplicateName });
  await update("db1", false); // it has that name already
  assert.equal((await failure(update("there", false))).kind, "duplicate");
  await update("there", true);
  assert.equal((await vms.get(second)).def.name, "there");
});

Deno.test("a thick disk gets a warning on ZFS, where it reserves nothing", async () => {
  await using host = await VmHost.start();
  const warnings = async (prov: DiskProvisioning) => {
    const vmdef = { ...DB1, osdisk: diskAt("/vms/ds/db1/disk0.qcow2", { size: 8, prov }) };
    return told((await host.vms.checkCreate({ vmdef, host: "" })).warnings).filter((one) => /ZFS/.test(one));
  };
  assert.deepEqual(await warnings(DiskProvisioning.thick), []);
  host.storage.pools.typeOf = () => "zfs";
  assert.deepEqual(await warnings(DiskProvisioning.thin), []);
  assert.match(
    (await warnings(DiskProvisioning.thick)).join(),
    /^vmdef\.osdisk\.prov: a thick disk reserves no/,
  );
});
