// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import type { Image } from "../../../model/api.gen.ts";
import { ignoring, orFailure, VirtxError } from "../../../model/error.ts";
import { testName, testOf } from "../../../model/test_vm.ts";
import { isUuid } from "../../../model/uuid.ts";
import { isWritten } from "../../../model/vm.ts";
import { uploadPath, type Uploads } from "../../../storage/images/uploads.ts";
import { bootCd, DISK_MIB } from "../model/guest.ts";
import type { TestApi } from "./api.ts";

/** No token can have this name. */
const UPLOADER = "cluster test";

export interface FixturesOptions {
  /** In the name of root, so that it works after a cancellation and without the requester's token. */
  readonly api: Pick<TestApi, "call">;
  readonly inventory: Pick<Inventory, "vms">;
  readonly uploads: Pick<Uploads, "write" | "delete">;
}

/** What tests create. Each VM and image records the ID of its test, and nothing else is ever removed. */
export class Fixtures {
  constructor(private readonly o: FixturesOptions) {}

  /** Returns the path of the boot CD. */
  async addCd(test: string): Promise<string> {
    const cd = bootCd();
    const folder = uploadPath(UPLOADER, test);
    const file = `virtx-test.${test}.iso`;
    await this.o.uploads.write(folder, { file, offset: 0, size: cd.length }, ReadableStream.from([cd]));
    const body = { name: testName(test), from: `${folder}/${file}` };
    return (await this.o.api.call("POST /images", { body }) as Image).iso ?? "";
  }

  /** The tests that have a VM or an image. */
  async tests(): Promise<ReadonlySet<string>> {
    const { items } = await this.o.api.call("GET /images");
    const all = [...Array.from(this.o.inventory.vms(), testOf), ...items.map(testOfImage)];
    return new Set(all.filter((test) => test !== undefined));
  }

  vmsOf(test: string): readonly string[] {
    return [...this.o.inventory.vms()].filter((vm) => testOf(vm) === test).map(({ uuid }) => uuid);
  }

  /** Removes as much as it can. @throws VirtxError the first failure */
  async removeAll(test: string): Promise<void> {
    const { api, uploads } = this.o;
    const outcomes = await Array.fromAsync(this.vmsOf(test), (uuid) => orFailure(this.removeVm(test, uuid)));
    const failure = outcomes.find((outcome) => outcome instanceof VirtxError);
    if (failure) throw failure;
    const image = (await api.call("GET /images")).items.find((image) => testOfImage(image) === test);
    await uploads.delete(uploadPath(UPLOADER, test));
    if (image) await api.call("DELETE /images/{name}", { name: image.name }).catch(ignoring("not_found"));
  }

  /** The VM goes last, because its backups are found through it. */
  async removeVm(test: string, uuid: string): Promise<void> {
    const { api } = this.o;
    const { def, runinfo } = await api.call("GET /vms/{uuid}", { uuid }).catch(ignoring("not_found")) ?? {};
    if (def === undefined || testOf(def) !== test) return;
    const refusal = (why: string): VirtxError =>
      new VirtxError("conflict", `Cannot delete VM "${def.name}": ${why}`);
    if (def.deletion_protection) throw refusal("somebody has protected it");
    if (def.disks.some(isWritten) || def.osdisk.size > DISK_MIB || !def.osdisk.path.includes(def.name)) {
      throw refusal("somebody has changed its disks; delete or rename it yourself");
    }
    const running = await api.call("GET /operations", {
      query: { vm: uuid, host: runinfo?.host, state: "running" },
    });
    if (running.items.length > 0) throw refusal("an operation on it is still running");
    const backups = await api.call("GET /vms/{uuid}/backups", { uuid, query: { partial: true } });
    for (const { name } of backups.items.toReversed()) {
      await api.call("DELETE /vms/{uuid}/backups", { uuid, query: { name } });
    }
    // A migration puts the old file of a local disk into the trash of its source.
    for (const { id, host, files } of (await api.call("GET /trash", { query: { vm: uuid } })).items) {
      const isOldCopy = files.length === 1 && files[0]?.path === def.osdisk.path;
      if (isOldCopy) await api.call("DELETE /trash/{uuid}", { uuid: id, query: { host } });
    }
    await api.call("DELETE /vms/{uuid}", {
      uuid,
      body: { deletestorage: true, now: true, stop: { force: 1 } },
    });
  }
}

function testOfImage({ name, origin }: Image): string | undefined {
  const [, test = ""] = /^virtx-test\.(.+)\.iso$/.exec(origin) ?? [];
  return isUuid(test) && name === testName(test) ? test : undefined;
}
