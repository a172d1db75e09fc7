// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { readAs } from "../../../../lib/client/read.ts";
import { requestFor } from "../../../../lib/client/routes.ts";
import { sendFile } from "../../../../lib/client/upload.ts";
import { ApiClient } from "../../../../lib/http/client.ts";
import { gzipSync } from "node:zlib";
import { DiskBus, DiskDevice, Firmware } from "../../../../lib/model/enums.ts";
import type { Disk } from "../../../../lib/model/vm.ts";
import type { VmScope } from "../../../../lib/model/access/vm_scope.ts";
import { efidisk } from "../../../support/imports/efidisk.ts";
import { emptyIso, item, ovf, PROXMOX, PROXMOX_UUID, vma } from "../../../support/imports/samples.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const MIB = 2 ** 20, CD = { device: DiskDevice.cdrom, bus: DiskBus.sata };

function defined(name: string, more: Partial<Disk> = {}, ...disks: readonly Disk[]): object {
  return {
    vmdef: { ...SMALL_VMDEF, name, osdisk: diskAt(`/vms/ds/${name}.qcow2`, { size: 1, ...more }), disks },
  };
}

Deno.test("operators bring their own files, within their quota", async (t) => {
  await using host = await SecuredDaemon.start();
  using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
  const userOf = (token: string) => async (line: string, sent?: object) => {
    const [method = "", path] = line.split(" "), isBinary = sent instanceof Uint8Array;
    const headers = {
      authorization: `Bearer ${token}`,
      ...!isBinary && { "content-type": "application/json" },
    };
    const body = isBinary ? new Uint8Array(sent) : JSON.stringify(sent);
    const response = await fetch(host.url + path, { client, method, headers, body });
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.status} ${text}`);
    return JSON.parse(text || "null");
  };
  const admin = userOf(await host.createToken("root", "admin"));
  const operator = async (name: string, scope?: VmScope) =>
    userOf(
      (await admin("POST /tokens", { name, role: "operator", expires: Date.now() + 3_600_000, scope })).token,
    );
  const blue = await operator("blue", { name: "blue*", limits: { disk: 10 } });
  const red = await operator("red", { name: "red*" }), ada = await operator("ada");
  const upload = async (user: typeof admin, file: string, bytes: Uint8Array) => {
    await user(`PUT /uploads/u?file=${file}&size=${bytes.length}`, bytes);
    return `${(await user("GET /uploads/u")).path}/${file}`;
  };

  await t.step("uploads are private, and nothing else is a source", async () => {
    const theirs = await upload(red, "a.raw", randomBytes(MIB));
    for (const user of [blue, ada]) {
      const { path, files } = await user("GET /uploads/u");
      assert.deepEqual(files, []);
      await user("DELETE /uploads");
      for (const from of [theirs, "/vms/ds/a.raw", `${host.url}/healthz`]) {
        await assert.rejects(
          user("POST /images", { name: "a", from, checksum: "0".repeat(64) }),
          /role_required/,
        );
      }
      for (const from of [`${path}/../a.raw`, `${path}/a.raw.part`]) {
        await assert.rejects(user("POST /images", { name: "a", from }), /400 .*from must be/);
      }
      await assert.rejects(user(`GET /ova?path=${theirs}`), /role_required/);
      await assert.rejects(user("POST /ova/import", { ...defined("blue"), ova: theirs }), /role_required/);
    }
    const { owner, origin } = await red("POST /images", { name: "base", from: theirs });
    assert.deepEqual([owner, origin], ["red", "a.raw"]);
  });

  await t.step("images are private, also if a name is used again", async () => {
    const { iso } = await blue("POST /images", { name: "cd", from: await upload(blue, "a.iso", emptyIso()) });
    const vm = await blue("POST /vms", defined("blue", {}, disk(iso, CD)));
    await blue(`DELETE /vms/${vm}`, { deletestorage: true });
    await blue("DELETE /images/cd");
    await red("POST /images", { name: "cd", from: await upload(red, "a.iso", emptyIso()) });
    await assert.rejects(
      blue(`POST /trash/${(await blue("GET /trash")).items[0].id}/restore`),
      /another user/,
    );
    await assert.rejects(blue("POST /vms", defined("blue", {}, disk(iso, CD))), /another user/);
    await assert.rejects(blue("POST /vms", defined("blue", { image: "base" })), /another user/);
    for (const user of [blue, ada]) await assert.rejects(user("DELETE /images/cd"), /role_required/);
    assert.deepEqual((await blue("GET /images")).items, []);
    await red("POST /vms", defined("red", { image: "base" }, disk(iso, CD)));
    await blue("DELETE /uploads");
  });

  await t.step("uploads and images count, also when they unpack to more", async () => {
    const announce = (mib: number) => blue(`PUT /uploads/v?file=a&size=${mib * MIB}&dry_run=true`);
    await assert.rejects(announce(11), /11 MiB requested/);
    const from = await upload(blue, "a.raw", randomBytes(6 * MIB));
    await assert.rejects(announce(5), /images and uploads 6 MiB/);
    await blue("POST /images", { name: "big", from });
    await assert.rejects(blue("POST /images", { name: "two", from }), /takes more than the 3 MiB/);
    await blue("DELETE /uploads");
    const packed = await upload(blue, "a.raw.gz", gzipSync(Buffer.alloc(9 * MIB, 1)));
    await assert.rejects(
      blue("POST /images", { name: "two", from: packed }),
      /unpacks to more than the 3 MiB/,
    );
    await assert.rejects(blue("POST /vms", defined("blue", { size: 3 })), /images and uploads 8 MiB/);
    await blue("DELETE /images/big");
    await blue("DELETE /uploads");
    await announce(10);
  });

  await t.step("an import keeps to the scope and the quota", async () => {
    const ova = await upload(
      blue,
      "a.vma",
      Buffer.concat(vma(PROXMOX, { "drive-scsi0": randomBytes(6 * MIB) })),
    );
    const { vmdef: { osdisk: { source } }, uuid } = await blue(`GET /ova?path=${ova}`);
    assert.equal(uuid, undefined);
    const imported = (name: string, size = 6, more = {}) =>
      blue("POST /ova/import", { ...defined(name, { source, size }), ova, ...more });
    await assert.rejects(imported("red2"), /your token is for the VMs/);
    await assert.rejects(imported("blue2", 1), /at least the 6 MiB/);
    await assert.rejects(imported("blue2", 6, { uuid: PROXMOX_UUID }), /cannot choose a UUID/);
    await assert.rejects(imported("blue2", 6, { restore_domain: true }), /XML needs the admin role/);
    await assert.rejects(imported("blue2"), /its boot disk virtio1 .* cannot be imported/);
    const allow = ["lost-boot-disk"];
    await imported("blue2", 6, { allow });
    await assert.rejects(imported("blue3", 6, { allow }), /disks 6 MiB/);
    await blue("DELETE /uploads");
  });

  await t.step("datastores lead a scoped token to no disk or UEFI variables outside its upload", async () => {
    const datastores = { nas: "/vms/ds/nas" };
    const images = host.root.at("ds/nas/images/100");
    await Deno.mkdir(images, { recursive: true });
    await Deno.writeFile(`${images}/vm-100-disk-0.raw`, randomBytes(MIB));
    await Deno.writeFile(`${images}/vm-100-disk-1.raw`, await efidisk("OVMF_VARS_4M.fd", []));
    const read = (user: typeof admin, path: string) =>
      user(`GET /ova?${new URLSearchParams({ path, datastores: JSON.stringify(datastores) })}`);
    const configured = (scsi0: string) =>
      Buffer.from(
        `bios: ovmf\nmachine: q35\nscsi0: ${scsi0}\nefidisk0: nas:100/vm-100-disk-1.raw,efitype=4m\n`,
      );
    const theirs = configured("nas:100/vm-100-disk-0.raw");
    await Deno.writeFile(host.root.at("ds/100.conf"), theirs);
    const allowed = await read(admin, "/vms/ds/100.conf");
    assert.doesNotMatch(allowed.warnings.join(), /efidisk0|UEFI/);

    await upload(red, "vm-100-disk-2.raw", randomBytes(MIB));
    const ova = await upload(red, "100.conf", configured("local:vm-100-disk-2"));
    await assert.rejects(read(red, await upload(red, "101.conf", theirs)), /outside its archive/);
    const own = await read(red, ova);
    assert.match(own.warnings.join(), /efidisk0 cannot be read: .*outside its archive/);
    const imported = (source: string) => {
      const osdisk = diskAt("/vms/ds/red-uefi.qcow2", { size: 1, source });
      const vmdef = { ...SMALL_VMDEF, name: "red-uefi", firmware: Firmware.uefi, osdisk };
      return red("POST /ova/import", { vmdef, ova, datastores });
    };
    const foreign = allowed.vmdef.osdisk.source.replace("/vms/ds/100.conf", ova);
    await assert.rejects(imported(foreign), /outside its archive/);
    const uuid = await imported(own.vmdef.osdisk.source);
    const operations = JSON.stringify(await admin(`GET /operations?vm=${uuid}`));
    assert.match(operations, /not imported: UEFI variables: .*outside its archive/);
    await red(`DELETE /vms/${uuid}`, { deletestorage: true, now: true });
    await red("DELETE /uploads");
  });

  await t.step("an uploaded folder may have disks that are named like ours", async () => {
    const data = randomBytes(MIB);
    await upload(red, "os.raw", data);
    const ova = await upload(red, "b.ovf", Buffer.from(ovf().replace("os.vmdk", "os.raw")));
    await red("POST /ova/import", {
      ...defined("red3", { path: "/vms/ds/red3.raw", source: `${ova}/os.raw` }),
      ova,
    });
    assert.ok(data.equals(await Deno.readFile(host.root.at("ds/red3.raw"))));
  });

  await t.step("an imported CD escapes no quota, and poses as no image", async () => {
    const imported = async (user: typeof admin, name: string, path: string) => {
      await user("DELETE /uploads");
      await upload(user, "tools.iso", emptyIso());
      const ova = await upload(
        user,
        "a.ovf",
        Buffer.from(ovf(item(15, 9, { HostResource: "ovf:/file/cd" }))),
      );
      await user("POST /ova/import", {
        ...defined(name, {}, disk(path, { ...CD, source: `${ova}/tools.iso` })),
        ova,
      });
    };
    await assert.rejects(imported(blue, "blue4", "/vms/ds/cd0.iso"), /imported CD would not count/);
    for (const path of ["/vms/ds/.iso/cd0.iso", "/vms/ds/debian.iso"]) {
      await assert.rejects(imported(red, "red4", path), /must be named like/);
    }
    await imported(red, "red4", "/vms/ds/ovf-env0.iso");
    await admin(`PUT /defaults/offers/${encodeURIComponent("/vms/ds/*.iso")}`);
    await assert.rejects(
      blue("POST /vms", defined("blue4", {}, disk("/vms/ds/ovf-env0.iso", CD))),
      /not offered/,
    );
  });
});

Deno.test("the client streams a file in parts, and the socket does not take it for a flood", async () => {
  await using host = await SecuredDaemon.start();
  using api = new ApiClient({ address: `unix:${host.socket}` });
  const data = Buffer.alloc(128 * MIB + 1, randomBytes(1_001));
  const upload = readAs("Upload", (await api.request("GET", "/uploads/a")).body);
  await sendFile(upload, { name: "a", size: data.length }, (query, start, end) => {
    const body = () => new Blob([data.subarray(start, end)]).stream();
    return api.request("PUT", requestFor("PUT /uploads/{name}", { name: "a", query, body }).path, body);
  }, () => {});
  assert.equal(
    Buffer.compare(data, await Deno.readFile(host.root.at(`${upload.path.slice("/vms/".length)}/a`))),
    0,
  );
});
