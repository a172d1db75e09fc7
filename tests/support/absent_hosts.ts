// SPDX-License-Identifier: GPL-2.0-or-later
/** Hosts that exist only on the shared storage, to make a cluster large. */
import { silentLogger } from "../../lib/diagnostics/log.ts";
import type { Authority } from "../../lib/pki/authority.ts";
import type { FileFacts } from "../../lib/posix/files.ts";
import { Libc } from "../../lib/posix/libc.ts";
import { LocalFiles } from "../../lib/posix/local_files.ts";
import { Tree } from "../../lib/posix/tree.ts";
import type { RecordSeal } from "../../lib/registry/record_seal.ts";
import { Registry } from "../../lib/registry/registry.ts";
import { Storage } from "../../lib/storage/host/storage.ts";
import { DefinitionIndex, type DefinitionIndexOptions } from "../../lib/vm/ownership/definition_index.ts";
import { LinkedClones } from "../../lib/vm/ownership/linked_clones.ts";
import { SealedHosts } from "../unit/registry/support/sealed_hosts.ts";
import { run } from "./run.ts";
import { testDomainXml } from "./test_driver.ts";

/** The index of a host whose VMs are off. */
export function indexOf(
  registry: Registry,
  { paths }: Storage,
  uuid: string,
  more: Partial<DefinitionIndexOptions> = {},
): DefinitionIndex {
  const storage = { paths, refusal: () => Promise.resolve(undefined) };
  return new DefinitionIndex({
    registry,
    storage,
    monitor: { uuid, guestDisks: () => [] },
    inventory: { vm: () => undefined },
    clones: new LinkedClones({ storage, log: silentLogger }),
    ...more,
  });
}

/** Skips fsync and repeated checks of directories, which would take minutes for 10,000 VMs. */
class UnsyncedFiles extends LocalFiles {
  readonly #directories = new Map<string, FileFacts>();

  override async lstat(path: string): Promise<FileFacts | undefined> {
    const facts = this.#directories.get(path) ?? await super.lstat(path);
    if (facts?.isDirectory) this.#directories.set(path, facts);
    return facts;
  }

  override write(path: string, content: Uint8Array): Promise<void> {
    return Deno.writeFile(path, content);
  }

  override async syncDirectory(): Promise<void> {}
}

/** Adds VMs with a qcow2 image each to a host, and publishes its index. */
async function addVms(
  { root, libc }: { readonly root: string; readonly libc: Libc },
  hostUuid: string,
  count: number,
  seal?: RecordSeal,
): Promise<void> {
  const tree = new Tree(root, new UnsyncedFiles(libc)), registry = new Registry({ tree, hostUuid, seal });
  const model = `${root}/ds/${hostUuid}.qcow2`;
  await run("qemu-img", "create", "-q", "-f", "qcow2", "-o", "cluster_size=512", model, "1M");
  const image = await Deno.readFile(model);
  await Deno.remove(model);
  for (let n = 0; n < count; n++) {
    const uuid = crypto.randomUUID(), name = `${hostUuid}-${n}`;
    Deno.writeFileSync(`${root}/ds/${name}.qcow2`, image);
    await registry.write(uuid, testDomainXml({ uuid, name }));
  }
  const storage = new Storage({ libc, tree, hostUuid, blockDevices: [], log: silentLogger });
  const index = indexOf(registry, storage, hostUuid);
  await index.publish();
  await index.publish();
}

/** Adds a host for each number of VMs, and returns their UUIDs. With a CA, their records are signed. */
export async function addAbsentHosts(
  root: string,
  sizes: readonly number[],
  authority?: Authority,
): Promise<string[]> {
  using libc = Libc.open();
  await using sealed = authority && await SealedHosts.create(authority);
  const uuids: string[] = [];
  for (const size of sizes) {
    const uuid = crypto.randomUUID();
    await using host = await sealed?.start(uuid);
    await addVms({ root, libc }, uuid, size, host?.seal);
    uuids.push(uuid);
  }
  return uuids;
}
