// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import type { Disk, Vmdef } from "../../../../lib/model/vm.ts";
import type { VmScope } from "../../../../lib/model/access/vm_scope.ts";
import { emptyIso } from "../../../support/imports/samples.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const NEW = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
const CD = { device: DiskDevice.cdrom, bus: DiskBus.sata };

/** The text fields of a definition that cannot name stored data. */
const PLAIN_SETTING = new RegExp(
  "^vmdef\\.(name|description|genid|machine|cpudef\\.model|cpu_pin|cpu_features|(osdisk|disks)\\.serial|" +
    "boot_order|(osdisk|disks|nets)\\.(id|label)|nets\\.(name|mac|ip|extra_ips|firewall)|custom\\.(name|value)|smbios\\.\\w+|" +
    "cloud_init\\.(user|ssh_keys|packages|address|gateway|dns|extra_addresses|extra_gateway))$",
);

/** All other text fields that need no check of their own, by the reason. */
const UNCHECKED: Readonly<Record<string, RegExp>> = {
  "a host": /^(VmCreate|VmLaunch|VmImportOva|VmMigrate|BackupTest|BackupRestore|TrashRestore) host$/,
  "plain settings of the restored definition": /^BackupRestore hardware\.(machine|cpu_model)$/,
  "a name, which must be in the scope; its paths must be free": /^TrashRestore name$/,
  "NICs of the deleted VM; those that remain are checked": /^TrashRestore remove_nets$/,
  "ignored in requests, see the step on origins below": /^Vm\w+ vmdef\.(osdisk|disks)\.origin$/,
  "a lock, which grants nothing, and words about its holder":
    /^Stack(Lock client|(Lock|LockRenew|Unlock) stack)$/,
  "text for the guest":
    /^(VmImportOva environment\.[\w.]+|VmBoot cloud_init\.value|VmGuest(Password|Keys) (user|password|keys))$/,
  "a part of the VM in the path":
    /^(VmBoot snapshot|Snapshot\w+ (name|description|exclude)|VmBackup exclude|Backup(Config|Screenshot|Test|Data|Extents|Verify) (name|since))$/,
  "a condition on the named snapshot, which selects nothing": /^SnapshotRevert id$/,
  "the start of the VM in the path": /^VmMigrate start\.(cloud_init\.value|snapshot)$/,
  "a route that no scoped token may call": /^StorageFiles (host|kind|search)$/,
  "problems of its own VMs, see features/notifications/daemon_test.ts":
    /^Problem(Mute|Unmute) (problems|note)$/,
  "a port of the VM in the path": /^VmTunnel port$/,
  "a VM in the scope, and a network and ports that are given to the token":
    /^PortForward(Create|Set) (ports|listen|network|vm|mac)$/,
  "a request that is checked by itself": /^VmBatch items\.(uuid|host)$/,
  "tags, which are checked as an update; see cli/selections_test.ts": /^VmTag (set\.(name|value)|remove)$/,
  "a position among the changes of a batch": /^BatchGet since$/,
  "a pool, in which each VM has its own directory": /^(VmBackup|VmRestore|BackupRestore) pool$/,
  "part of a definition that is checked as a whole, see the restores below":
    /^(Vm|Backup)Restore (backup|disks|exclude|plan|name|(pairs|nets|custom)\.\w+)$/,
  "an upload or an image, see uploads_test.ts":
    /^(Vm\w+ vmdef\.(osdisk|disks)\.image|UploadPut (file|size|offset)|ImageAdd (name|from|checksum)|OvaGet (path|vm|size)|VmImportOva (ova|uuid))$/,
  "a document, or the VM's own placeholder; see vm/changes/user_data_test.ts": /^Vm\w+ vmdef\.user_data$/,
  "a forward that a dry run overlooks, which grants nothing": /^PortForward(Create|Set) replaces$/,
  "stays within the upload; see uploads_test.ts": /^(OvaGet|VmImportOva) datastores$/,
};

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly enum?: unknown;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly allOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
}

interface Route {
  readonly operationId: string;
  readonly "x-virtx-access": string;
  readonly parameters?: readonly { name: string; in: string; required?: boolean; schema: Schema }[];
  readonly requestBody?: { content: Record<string, { schema: Schema; example?: unknown }> };
  readonly responses: Readonly<Record<string, { content?: object }>>;
}

/** The dotted names of all fields that take free text. */
function textFields(schema: Schema, named: Readonly<Record<string, Schema>>, at = ""): readonly string[] {
  const { $ref, properties = {}, additionalProperties, items, allOf = [], anyOf = [], oneOf = [] } = schema;
  const parts = [
    $ref && named[$ref.replace(/.*\//, "")],
    items,
    additionalProperties,
    ...allOf,
    ...anyOf,
    ...oneOf,
  ];
  return [
    ...schema.type?.includes("string") && !schema.enum ? [at.slice(1)] : [],
    ...parts.flatMap((part) => typeof part === "object" ? textFields(part, named, at) : []),
    ...Object.entries(properties).flatMap(([name, part]) => textFields(part, named, `${at}.${name}`)),
  ];
}

function file(name: string): string {
  return `/vms/ds/${name}.qcow2`;
}

function defined(name: string, ...disks: readonly Disk[]): { readonly vmdef: Vmdef } {
  return { vmdef: { ...SMALL_VMDEF, name, osdisk: disk(file(name), NEW), disks } };
}

/** A user of the API, whose requests are written as `PUT /vms/…`. */
function userOf(url: string, client: Deno.HttpClient, token: string) {
  const send = async (line: string, body?: unknown) => {
    const [method = "", path] = line.split(" ");
    const headers = {
      "authorization": `Bearer ${token}`,
      "content-type": "application/json",
      "prefer": "accept-losses",
    };
    const response = await fetch(url + path, { client, method, headers, body: JSON.stringify(body) });
    return { status: response.status, text: await response.text() };
  };
  return {
    async does(line: string, body?: unknown) {
      const { status, text } = await send(line, body);
      assert.ok(status < 300, `${line}: ${text}`);
      return JSON.parse(text || "null");
    },
    async isRefused(line: string, body?: unknown, why = /"denied"/, expected = 403) {
      const { status, text } = await send(line, body);
      assert.equal(status, expected, `${line} ${JSON.stringify(body)}: ${text}`);
      assert.match(text, why);
      assert.doesNotMatch(text, /[a-z][A-Z]\w+ is (not allowed|only for)/, "names an operation id");
    },
  };
}

Deno.test("a scoped token reaches only data that it made, that its VMs had, or that is offered", async (t) => {
  await using host = await SecuredDaemon.start();
  using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
  const admin = userOf(host.url, client, await host.createToken("root", "admin"));
  // These scopes see all VMs, so that the guards refuse them, and not the privacy filter.
  const team = async (name: string, scope: VmScope) => {
    const request = {
      name,
      role: "operator",
      expires: Date.now() + 3_600_000,
      scope: { ...scope, private: false },
    };
    return userOf(host.url, client, (await admin.does("POST /tokens", request)).token);
  };
  const restoring = async (vm: string) => {
    const { items } = await admin.does("GET /trash");
    return `POST /trash/${items.find((entry: { vm: string }) => entry.vm === vm).id}/restore`;
  };
  const [blue, red] = [await team("blue", { name: "blue*" }), await team("red", { name: "red*" })];
  const own: string = await blue.does("POST /vms", defined("blue"));
  const attaching = (...disks: readonly Disk[]) => [`PUT /vms/${own}`, defined("blue", ...disks)] as const;
  const live: string = await red.does("POST /vms", defined("red"));
  const gone: string = await red.does("POST /vms", defined("red-gone", disk(file("kept"), NEW)));
  await red.does(`PUT /vms/${gone}`, defined("red-gone"));
  const backups = new Map<string, string>();
  for (const vm of [live, gone]) backups.set(vm, (await red.does(`POST /vms/${vm}/backups`)).name);
  await red.does(`DELETE /vms/${gone}`, { deletestorage: true });
  for (const name of ["tools.iso", "stray.raw"]) {
    await Deno.writeFile(host.root.at(`ds/${name}`), new Uint8Array(1 << 20));
  }

  const { paths, components: { schemas } } = await admin.does("GET /openapi.json");
  const routes = Object.entries<Record<string, Route>>(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({
      ...route,
      line: `${method.toUpperCase()} ${path}`,
      access: route["x-virtx-access"],
      query: route.parameters?.filter((parameter) => parameter.in === "query") ?? [],
      json: route.requestBody?.content["application/json"],
    }))
  );

  await t.step("only an administrator ignores a lack of memory", async () => {
    const operator = userOf(host.url, client, await host.createToken("operator", "operator"));
    const forced = { ignore_memory: true };
    for (const user of [blue, operator]) {
      await user.isRefused(`POST /vms/${own}/runstate/boot`, forced, /role_required/);
      await user.isRefused(`POST /vms/${own}/runstate/migrate`, { host: "", ...forced }, /role_required/);
      await user.isRefused(`POST /vms/${own}/runstate/migrate`, { host: "", start: forced }, /role_required/);
    }
    await admin.does(`POST /vms/${own}/runstate/boot?dry_run=true`, forced);
  });

  await t.step("every route refuses the VMs, backups and trash of others", async () => {
    const entry = (await restoring(gone)).split("/")[2] ?? "";
    assert.ok(routes.length > 100);
    // No token opens the operations between clusters. They all check a remote's key in the same place.
    await blue.isRefused(`POST /replication/vms/${live}/release`, {}, /key of a remote/, 401);
    await blue.isRefused(`POST /replication/vms/${own}/discard`, { generation: 1 }, /key of a remote/, 401);
    await blue.isRefused("POST /vault/catalog", {}, /key of a vault/, 401);
    await blue.isRefused(
      `POST /vault/vms/${live}/backup`,
      { name: "20260101-000000", id: live },
      /key of a vault/,
      401,
    );
    for (const { line, access, query, json, responses } of routes) {
      if (access === "public" && /^POST \/(replication|vault)\//.test(line)) continue;
      if (access === "viewer" || access === "public") {
        const types = Object.values(responses).flatMap(({ content = {} }) => Object.keys(content));
        assert.deepEqual(
          types.filter((type) => !/json$|pem-cert|^text\//.test(type)),
          [],
          `${line} sends data`,
        );
        if (line === "POST /kept-disks/pairing") {
          // It only reads, and must not read the disks of another team's VM.
          const request = { name: "x", custom: [], labels: ["data"], replaces: live };
          await blue.isRefused(line, request, /Cannot replace/, 404);
          continue;
        }
        if (line === "POST /remotes/{name}/login") {
          await blue.isRefused("POST /remotes/other/login", {}, /without a scope/, 403);
          continue;
        }
        if (/ \/(account\/|login$|enrolment)/.test(line)) continue; // they act on the sender's own account
        assert.match(
          line,
          /^GET | \/(placement\/\w+|oidc\/device|session(\/\w+)?|cluster\/(hosts|certificates\/expired))$/,
          `${line} is a change without a check`,
        );
        continue;
      }
      if (/ \/(uploads|stack-locks)/.test(line)) continue; // each user has their own
      for (const uuid of access === "operator" ? [live, gone, entry] : [own]) {
        const name = backups.get(uuid) ?? "20260101-000000";
        const search = query.some((one) => one.name === "name")
          ? `?name=${name}${line.endsWith("/backups/config") ? "&file=domain.xml" : ""}`
          : line === "GET /ova"
          ? "?path=/vms/ds/red.ova"
          : "";
        if (line === "POST /batches") {
          for (const route of schemas.Batch.properties.route.enum) {
            const bodies: Record<string, object> = {
              migrate: { host: "" },
              snapshots: { name },
              revert: { name },
              tags: {},
            };
            const { items: [{ error }] } = await blue.does(line, {
              route,
              items: [{ uuid, body: bodies[route.replace(/.*\//, "")] }],
            });
            assert.equal(error.code, /(promote|switchover)$/.test(route) ? "role_required" : "denied", route);
          }
          continue;
        }
        await blue.isRefused(
          line.replace(/\{\w+\}/, uuid) + search,
          json?.example,
          /"(denied|role_required)"/,
        );
      }
    }
  });

  await t.step("every field that can name data refuses that of others", async () => {
    const files = [file("kept"), file("red"), "/vms/ds/stray.raw"];
    const ofDisks: Readonly<Record<string, readonly Disk[]>> = {
      path: [
        ...[{}, { readonly: true }, { ...NEW, size: 0 }, { ...NEW, prov: DiskProvisioning.none }]
          .flatMap((how) => files.map((path) => disk(path, how))),
        disk("/vms/ds/tools.iso", CD),
        disk("/dev/disk/by-id/wwn-0x5000", { ...NEW, device: DiskDevice.lun, bus: DiskBus.virtioScsi }),
        disk("/dev/virtxd.san/red"),
        disk("iscsi://127.0.0.1/iqn.2026-01.org.example:red/1"),
      ],
      source: [...files, "/vms/ds/red.ova/disk.vmdk", "/vms/ds/red.vma/drive-scsi0", "/srv/red.img"].map((
        source,
      ) => disk(file("copy"), { ...NEW, source })),
      backup: [...backups].map(([vm, name]) => disk(file("copy"), { ...NEW, backup: `${vm}/${name}/0` })),
    };
    const changed = (more: Partial<Vmdef>) => ({ vmdef: { ...defined("blue2").vmdef, ...more } });
    const probes = new Map<string, readonly unknown[]>([
      ["clone_of", [live, gone].map((clone_of) => ({ ...changed({}), clone_of }))],
      [
        "snapshot",
        [live, gone].map((clone_of) => ({
          ...changed({ osdisk: ofDisks.source?.[1] ?? assert.fail() }),
          clone_of,
          snapshot: "first",
        })),
      ],
      [
        "uuid",
        [...backups.keys()].map((uuid, at) => ({
          ...changed({ osdisk: ofDisks.backup?.[at] ?? assert.fail() }),
          uuid,
        })),
      ],
      ["renumber", files.map((path) => ({ ...changed({ osdisk: disk(path) }), renumber: [path] }))],
      ["vmdef.mappings", [changed({ mappings: ["share"] })]],
      ["vmdef.cloud_init_secret", [changed({ cloud_init_secret: "red" })]],
    ]);
    for (const [field, disks] of Object.entries(ofDisks)) {
      probes.set(`vmdef.osdisk.${field}`, disks.map((osdisk) => changed({ osdisk })));
      probes.set(`vmdef.disks.${field}`, disks.map((one) => changed({ disks: [one] })));
    }
    const ova = `${(await blue.does("GET /uploads/u")).path}/a.ova`;
    const unused = new Set(probes.keys());
    for (const { operationId, line, query, json } of routes.filter(({ access }) => access === "operator")) {
      const properties = Object.fromEntries(query.map(({ name, schema }) => [name, schema]));
      for (const field of textFields({ properties, allOf: json ? [json.schema] : [] }, schemas)) {
        const named = `${operationId} ${field}`, bodies = probes.get(field);
        if (PLAIN_SETTING.test(field) || Object.values(UNCHECKED).some((rule) => rule.test(named))) continue;
        if (named === "VmCreate replaces") {
          for (const vm of [live, gone]) {
            await blue.isRefused(`${line}?dry_run=true&replaces=${vm}`, changed({}));
          }
          continue;
        }
        assert.ok(bodies, `${named}: if it can name data, check it in TokenGuard and probe it; else list it`);
        const more = operationId === "VmImportOva" && { ova };
        for (const body of bodies) {
          await blue.isRefused(line.replace("{uuid}", own), { ...Object(body), ...more });
        }
        unused.delete(field);
      }
    }
    assert.deepEqual([...unused], []);
    await blue.isRefused(...attaching(disk(file("kept"), NEW)), /already exists/, 507);
    for (const path of ["/dev/\0", "/vms/ds/x/../kept.qcow2", "iscsi://", "kept"]) {
      await blue.isRefused(...attaching(disk(path)));
    }
  });

  await t.step("a request cannot set the origin of a disk", async () => {
    const origin = file("red");
    const { vmdef } = defined("blue-origin");
    const uuid = await blue.does("POST /vms", { vmdef: { ...vmdef, osdisk: { ...vmdef.osdisk, origin } } });
    const created = (await blue.does(`GET /vms/${uuid}`)).def;
    assert.equal(created.osdisk.origin, undefined);
    const disks = [disk(file("blue-origin2"), { ...NEW, origin })];
    await blue.does(`PUT /vms/${uuid}`, {
      vmdef: { ...created, osdisk: { ...created.osdisk, origin }, disks },
    });
    const updated = (await blue.does(`GET /vms/${uuid}`)).def;
    assert.deepEqual([updated.osdisk.origin, updated.disks[0].origin], [undefined, undefined]);
    await admin.does(`DELETE /vms/${uuid}`);
  });

  await t.step("an old backup gives a former owner neither the VM's UUID nor its data", async () => {
    const uuid = await red.does("POST /vms", defined("red-old", disk(file("old"), NEW)));
    const { name } = await red.does(`POST /vms/${uuid}/backups`);
    await admin.does(`PUT /vms/${uuid}`, defined("other", disk(file("old"))));
    await admin.does(`POST /vms/${uuid}/backups`);
    await admin.does(`DELETE /vms/${uuid}`);
    const body = defined("red-old", disk(file("back"), { ...NEW, backup: `${uuid}/${name}/0` }));
    await red.isRefused("POST /vms", { ...body, uuid });
    await red.isRefused(`POST /vms/${uuid}/backups/restore`, { backup: name });
    await red.isRefused("POST /vms?dry_run=true", body);
  });

  await t.step("a restore counts as the create or update that it performs", async () => {
    const [asNew, inPlace] = [`POST /vms/${live}/backups/restore`, `POST /vms/${live}/restore`];
    const backup = backups.get(live);
    await blue.isRefused(asNew, { backup, name: "blue-copy" });
    await blue.isRefused(`POST /vms/${own}/restore`, { backup }, /no backup/, 404);
    await red.isRefused(asNew, { backup, name: "blue-copy" });
    await red.isRefused(
      asNew,
      { backup, name: "red2", nets: [{ name: "vtx.closed", nettype: 1 }] },
      /network/,
    );
    assert.ok((await red.does(`${asNew}?dry_run=true`, { backup, name: "red2" })).fits);
    assert.ok((await red.does(`${inPlace}?dry_run=true`, { backup })).fits);

    const custom = { name: "team", value: "teal" };
    const teal = await team("teal", { custom, limits: { vms: 2, disk: 20 } });
    const vm = await admin.does("POST /vms", defined("lime"));
    const early = (await admin.does(`POST /vms/${vm}/backups`)).name;
    await admin.does(`PUT /vms/${vm}`, { vmdef: { ...defined("lime").vmdef, custom: [custom] } });
    const copying = `POST /vms/${vm}/backups/restore`;
    await teal.isRefused(copying, { backup: early, name: "lime2", custom: [{ ...custom, value: "red" }] });
    const copy = await teal.does(copying, { backup: early, name: "lime2" });
    assert.deepEqual((await admin.does(`GET /vms/${copy}`)).def.custom, [custom]);
    await teal.isRefused(copying, { backup: early, name: "lime3" }, /limit_exceeded/);
    const adding = { backup: early, pairs: [{ saved: file("lime"), present: "" }] };
    await teal.isRefused(`POST /vms/${vm}/restore`, adding, /limit_exceeded/);
    await teal.does(`POST /vms/${vm}/restore`, { backup: early });
  });

  await t.step("the owner gets all of that back", async () => {
    const copy = disk(file("copy"), { ...NEW, backup: `${gone}/${backups.get(gone)}/0` });
    await red.does(`GET /vms/${gone}/backups/extents?name=${backups.get(gone)}`);
    await red.does(`PUT /vms/${live}`, defined("red", disk(file("kept")), copy));
    assert.equal((await red.does(await restoring(gone))).vm, gone);
    await red.does(`PUT /vms/${live}`, { ...defined("red"), deletestorage: true });
    await red.does(`DELETE /vms/${live}`);
    await blue.isRefused(await restoring(live));
    await red.does(await restoring(live));
    await red.does(`PUT /vms/${gone}`, defined("red-gone", disk(file("copy")), disk(file("red"))));
  });

  await t.step("what is offered can be read, but not written", async () => {
    const offer = `/defaults/offers/${encodeURIComponent("/vms/ds/*s*.*")}`;
    const offered = attaching(disk("/vms/ds/tools.iso", CD), disk("/vms/ds/stray.raw", { readonly: true }));
    await admin.isRefused("PUT /defaults/offers/%2Fetc%2F*", undefined, /below \/vms\/ds/, 400);
    await admin.does(`PUT ${offer}`);
    await blue.does(...offered);
    await blue.isRefused(...attaching(disk("/vms/ds/stray.raw")));
    await admin.does(`DELETE ${offer}`);
    await blue.does(...offered);
    await blue.does(...attaching());
    await blue.isRefused(...offered);
  });

  await t.step("ISO images are offered to all", async () => {
    await Deno.writeFile(host.root.at("ds/setup.iso"), emptyIso());
    const { iso } = await admin.does("POST /images", { name: "setup", from: "/vms/ds/setup.iso" });
    await blue.does(...attaching(disk(iso, CD)));
    await blue.does(...attaching());
    await blue.isRefused("POST /vms", defined("blue2", disk("/vms/ds/.iso/../tools.iso", CD)), /path/, 400);
  });

  await t.step("a revert of the definition counts as an update", async () => {
    const pink = await team("pink", { name: "pink*", limits: { memory: 128 } });
    const sized = (total: number) => ({ vmdef: { ...defined("pink").vmdef, memory: { total, hp: false } } });
    const vm: string = await admin.does("POST /vms", sized(256));
    for (const [name, next] of [["large", 128], ["small", 64]] as const) {
      await admin.does(`POST /vms/${vm}/snapshots`, { name });
      await admin.does(`PUT /vms/${vm}`, sized(next));
    }
    const revert = `POST /vms/${vm}/snapshots/revert`;
    await pink.isRefused(
      revert,
      { name: "large", definition: true },
      /192 MiB requested, 64 MiB of 128 MiB left/,
    );
    await blue.isRefused(revert, { name: "small", definition: true });
    await pink.does(revert, { name: "large" });
    await pink.isRefused(revert, { name: "small", id: "other" }, /replaced meanwhile/, 422);
    await pink.does(revert, { name: "small", definition: true, id: "other" }); // the guard sets its own
    await pink.does(revert, { name: "small", definition: true });
    assert.equal((await pink.does(`GET /vms/${vm}`)).def.memory.total, 128);
    await admin.does(`DELETE /vms/${vm}`, { deletestorage: true, now: true });
  });

  await t.step("only its team undoes a restore, and a new name must be in the scope", async () => {
    const { vmdef } = defined("red-undo");
    const vm: string = await red.does("POST /vms", { vmdef, host: "" });
    const { name } = await red.does(`POST /vms/${vm}/backups`);
    const osdisk = {
      ...vmdef.osdisk,
      path: file("red-again"),
      source: vmdef.osdisk.path,
      backup: `${vm}/${name}/0`,
    };
    await red.does(`PUT /vms/${vm}`, { vmdef: { ...vmdef, osdisk }, deletestorage: true });
    const undoing = (await restoring(vm)).replace(/restore$/, "undo");
    await blue.isRefused(undoing);
    await admin.does(`DELETE /trash/${(await red.does(undoing)).entry}`);
    await red.does(`DELETE /vms/${vm}`, { deletestorage: true });
    await red.isRefused(await restoring(vm), { name: "blue-stolen" });
    await red.does(await restoring(vm), { name: "red-renamed" });
  });

  await t.step("a claim ends when the disk goes to another team, or is replaced", async () => {
    const kept = disk(file("kept"));
    const trashed = await red.does("POST /vms", defined("red3", kept));
    await red.does(`DELETE /vms/${trashed}`, { deletestorage: true });
    await admin.does(...attaching(kept));
    await blue.does(...attaching());
    await red.isRefused("POST /vms", defined("red4", kept));
    await red.isRefused(await restoring(trashed), undefined, /kept\.qcow2/);
    await blue.does("POST /vms?dry_run=true", defined("blue2", kept));
    await Deno.copyFile(host.root.at("ds/red.qcow2"), host.root.at("ds/other"));
    await Deno.rename(host.root.at("ds/other"), host.root.at("ds/kept.qcow2"));
    await blue.isRefused(...attaching(kept));
  });

  await t.step("a backing file is no way to another disk", async () => {
    await blue.does(...attaching(disk(file("top"), NEW)));
    await blue.does(...attaching());
    const args = ["rebase", "-u", "-F", "qcow2", "-b", "kept.qcow2", host.root.at("ds/top.qcow2")];
    assert.ok((await new Deno.Command("qemu-img", { args }).output()).success);
    await blue.isRefused(...attaching(disk(file("top"))));
  });

  await t.step("VMs get the token's field, and its quota counts real sizes", async () => {
    const scope = { custom: { name: "team", value: "green" }, limits: { disk: 20 } };
    const green = await team("green", scope);
    assert.deepEqual(await green.does("GET /whoami"), {
      name: "green",
      role: "operator",
      scope: { ...scope, networks: [], firewalls: [] },
    });
    const vm = await green.does("POST /vms", defined("green", disk(file("a"), NEW)));
    const swapped = defined("green", disk(file("b"), NEW)),
      overQuota = /8 MiB requested, 4 MiB of 20 MiB left/;
    await green.isRefused(`PUT /vms/${vm}`, swapped, overQuota);
    await green.does(`PUT /vms/${vm}?dry_run=true`, { ...swapped, deletestorage: true });
    await green.does(`PUT /vms/${vm}`, defined("green"));
    await green.isRefused("POST /vms", defined("green2"), overQuota);
    await green.does(`PUT /vms/${vm}`, defined("green", disk(file("a"))));
    await green.does(
      `PUT /vms/${vm}?dry_run=true`,
      defined("green", disk(file("a")), disk(file("b"), { ...NEW, size: 4 })),
    );
    await admin.does(`PUT /vms/${vm}`, { vmdef: { ...swapped.vmdef, custom: [scope.custom] } });
    await green.does(`PUT /vms/${vm}`, swapped);
    assert.deepEqual((await green.does(`GET /vms/${vm}`)).def.custom, [scope.custom]);
    for (const how of [{}, { size: 1 }, { man: DiskManagement.managed }]) {
      const both = defined(
        "green",
        disk(file("a"), how),
        disk(file("b"), how),
        disk(file("c"), { ...NEW, size: 1 }),
      );
      await green.isRefused(
        `PUT /vms/${vm}`,
        both,
        /1 MiB requested, 0 MiB of 20 MiB left .disks 16 MiB, detached disks 8 MiB/,
      );
    }
    await green.does(`DELETE /vms/${vm}`, { deletestorage: true });
    await green.does("POST /vms", { vmdef: { ...SMALL_VMDEF, osdisk: disk(file("a")) } });
    await green.isRefused(await restoring(vm), undefined, /16 MiB requested, 12 MiB of 20 MiB left/);
  });
});
