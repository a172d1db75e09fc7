// SPDX-License-Identifier: GPL-2.0-or-later
import { layersOver, plainImageProblem } from "../domain_xml/checks/disk_files.ts";
import { parseAllDisks, parseDomainXml } from "../domain_xml/parse.ts";
import { readTree } from "../domain_xml/copies/snapshots.ts";
import type { DiskUsage } from "../model/api.gen.ts";
import { OFF } from "../model/cluster/desired_state.ts";
import { hostFileProblem, isHostFile, supports } from "../model/storage/disk_ref.ts";
import type { Mode } from "../model/dry_run.ts";
import { DiskDevice, DiskProvisioning } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { filesOfDisk } from "../model/storage/snapshot_tree.ts";
import { lastingTree } from "../model/storage/temporary_layers.ts";
import { isWritten } from "../model/vm.ts";
import { onStorage } from "../posix/storage_error.ts";
import { toMiB } from "../storage/image.ts";
import type { DiskSpaceUseCases } from "./interfaces/disk_use_cases.ts";
import type { OperationControl } from "./operations/operation_handle.ts";
import { LayeredVm } from "./snapshots/layered_vm.ts";
import type { SnapshotsOptions } from "./snapshots/snapshots.ts";
import { allDisks } from "../model/vm.ts";
import { msg, safe } from "../model/message.ts";
import { given } from "../std/given.ts";
import { quoteIfNeeded } from "../std/quote.ts";
import { physicalMiB, sparsifyAll } from "./sparsify.ts";

/** Tells what the disks of this host's VMs take on the storage, and gives back what they do not need. */
export class DiskSpace implements DiskSpaceUseCases {
  constructor(private readonly o: SnapshotsOptions) {}

  async usage(uuid: string): Promise<readonly DiskUsage[]> {
    const { vms, storage } = this.o;
    const verb = "measure the disks of";
    const xml = vms.find(uuid, verb).xml ?? await vms.askDefinition(uuid, verb);
    return await onStorage(msg`Cannot ${vms.what(uuid, verb)}`, () => {
      const tree = readTree(xml);
      const disks = allDisks(parseDomainXml(xml).def).filter(({ path, device }) =>
        path !== "" && device !== DiskDevice.cdrom
      );
      return Promise.all(disks.map(async ({ path, id, label }) => {
        const { capacity = 0, allocation = 0 } = await storage.disks.measure(path).catch(unlessUnknown) ?? {};
        const [top] = layersOver(xml, path);
        const grown = top === undefined ? undefined : await storage.disks.measure(top).catch(unlessUnknown);
        const files = filesOfDisk(tree, path);
        const lasting = filesOfDisk(lastingTree(tree), path);
        const snapshots = await this.#physicalMiB(lasting);
        const temporary = await this.#physicalMiB(files.filter((file) => !lasting.includes(file)));
        return {
          path,
          ...given({ id, label }),
          size: toMiB(grown?.capacity ?? capacity),
          physical: toMiB(allocation) + snapshots + temporary,
          snapshots,
        };
      }));
    });
  }

  async sparsify(
    uuid: string,
    control?: OperationControl,
    { isDryRun }: Mode = {},
  ): Promise<{ readonly freed: number }> {
    const { vms, work, storage, cloneBases, log } = this.o;
    const what = vms.what(uuid, "sparsify");
    return await work.onStorage(uuid, "sparsify", async ({ signal }) => {
      await using vm = await LayeredVm.open(this.o, uuid, "sparsify", OFF, { isDryRun });
      // The new time of a backing file would look like damage to its clones.
      await cloneBases.requireNone(vm.domain, "sparsify");
      if (isDryRun) return { freed: 0 };
      return await onStorage(msg`Cannot ${what}`, async () => {
        const files = thinFiles(vm.domain.xml, control);
        const freed = await sparsifyAll(storage, files, control, AbortSignal.any([signal, work.closing]));
        log.info("disks sparsified", { vm: uuid, mib: freed });
        return { freed };
      });
    }, { kind: isDryRun ? "snapshot" : "sparsify", signal: control?.signal, isDryRun });
  }

  async #physicalMiB(files: readonly string[]): Promise<number> {
    const sizes = await Promise.all(files.map((file) => physicalMiB(this.o.storage, file)));
    return sizes.reduce((sum, mib) => sum + mib, 0);
  }
}

/** The thin disks that a VM writes to, with their layers. It warns about the other disks. */
function thinFiles(xml: string, control: OperationControl | undefined): readonly string[] {
  const { thin = [], other = [], outside = [] } = Object.groupBy(
    parseAllDisks(xml).filter(isWritten),
    ({ path, prov }) => {
      if (isHostFile(path)) return "outside";
      const isPlain = supports(path, "sparsify") && plainImageProblem(xml, path) === undefined;
      return isPlain && prov !== DiskProvisioning.thick ? "thin" : "other";
    },
  );
  for (const { path } of outside) control?.warn(msg`skipped: disk "${path}" ${hostFileProblem(path)}`);
  if (other.length > 0) {
    control?.warn(
      msg`skipped, because they are not thin files: ${
        safe(other.map(({ path }) => path).map(quoteIfNeeded).join(", "))
      }`,
    );
  }
  const tree = readTree(xml);
  return thin.flatMap((
    { path },
  ) => [path, ...filesOfDisk(tree, path).filter((file) => file.endsWith(".qcow2"))]);
}

/** A disk that is missing, or that only libvirt reaches, does not hide the others. */
function unlessUnknown(error: unknown): undefined {
  if (!(error instanceof VirtxError) || (error.kind !== "invalid" && error.kind !== "denied")) throw error;
}
