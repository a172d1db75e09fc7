// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { ImportCandidate } from "../../../../model/api.gen.ts";
import { DiskDevice } from "../../../../model/enums.ts";
import { orRefusal, VirtxError } from "../../../../model/error.ts";
import { SHARED_ROOT } from "../../../../model/paths.ts";
import { type ImportedNic, importFormat, inOva } from "../../../../model/storage/ova.ts";
import { allDisks } from "../../../../model/vm.ts";
import { onStorage } from "../../../../posix/storage_error.ts";
import type { Tree } from "../../../../posix/tree.ts";
import { mapConcurrently } from "../../../../std/concurrently.ts";
import type { Appliances } from "../../../../storage/images/appliances.ts";
import type { ForeignVm } from "../../../../vm/foreign/foreign_vm.ts";
import { lossWarnings, skipBackupWarnings } from "../../../../vm/foreign/losses.ts";
import { sourceObstacles } from "../../../../vm/foreign/obstacles.ts";
import { importedName, readForeignVm } from "../../../../vm/foreign/proposal.ts";
import type { VmUseCases } from "../../../../vm/interfaces/use_cases.ts";
import { lookUp } from "../../model/plan.ts";
import type { Entry } from "../../schema/plans.ts";
import type { FoundVm, FoundVms, Original, OriginalFiles, Source } from "./source.ts";

/** Enough for a copy of /etc/pve, which has nodes/NODE/qemu-server. */
const DEPTH_MAX = 4;
const READERS = 8;
/** A filer's snapshots have old copies of each VM. */
const IGNORED_DIRECTORY = /^[.#@~]|^lost\+found$/;
const DESCRIPTOR = /^(\d+|qemu-server)\.conf$|^[^.].*\.vmt?x$/i;
/** The configuration or the backup of a container of Proxmox. */
const CONTAINER = /(^|\/)(lxc\/\d+\.conf|pct\.conf|vzdump-lxc-[\w-]+\.t(gz|ar(\.(gz|lzo|zst))?))$/;

interface DirectoryOptions {
  readonly directory: string;
  readonly mounts: Readonly<Record<string, string>>;
  /** /vms */
  readonly tree: Tree;
  readonly appliances: Appliances;
  readonly vms: Pick<VmUseCases, "readOva">;
}

/** What a plan calls a NIC's network. VLANs of one bridge are different networks. */
export function networkName({ network, vlan }: ImportedNic): string {
  return vlan ? `${network}.${vlan}` : network;
}

/** A directory with .vmx files, or Proxmox's configurations or backups. */
export class DirectorySource implements Source {
  constructor(private readonly o: DirectoryOptions) {}

  async [Symbol.asyncDispose](): Promise<void> {}

  async survey(signal: AbortSignal): Promise<FoundVms> {
    const { directory, tree, mounts } = this.o;
    const name = directory.slice(SHARED_ROOT.length + 1);
    const files = await onStorage(`Cannot read ${directory}`, async () => {
      if ((await tree.missing(name)).length > 0) throw new VirtxError("not_found", "it does not exist");
      return await Array.fromAsync(this.#descriptors(tree.at(name), DEPTH_MAX, signal));
    });
    const isContainer = (file: string): boolean => CONTAINER.test(`${directory}/${file}`);
    const ofVms = files.filter((file) => !isContainer(file));
    const vms = await mapConcurrently(READERS, ofVms, (file) => this.#find(file), signal);
    const names = new Set(vms.flatMap(({ candidate }) => candidate.datastores));
    const datastores = [...names].map((name) => ({ name, mount: lookUp(mounts, name) ?? "" }));
    return { vms, datastores, containers: files.filter(isContainer) };
  }

  original({ id, uuid }: Entry): Original {
    const fetch = async (): Promise<OriginalFiles> => ({
      path: `${this.o.directory}/${id}`,
      datastores: this.o.mounts,
      diskDatastores: datastoresOf(await this.#read(id)),
      isDownload: false,
    });
    const inspect = async (): Promise<FoundVm> => {
      const found = await this.#find(id);
      const { candidate } = found;
      if (candidate.obstacles.length === 0 && candidate.uuid !== uuid) {
        throw new VirtxError(
          "conflict",
          `"${id}" has the UUID ${candidate.uuid ?? "(none)"}, which is not the plan's`,
        );
      }
      return found;
    };
    return { inspect, fetch, preview: (check) => fetch().then(check), stamp: () => this.#stamp(id) };
  }

  async #stamp(id: string): Promise<string> {
    const { directory, mounts, vms, appliances, tree } = this.o;
    const { vmdef } = await vms.readOva(`${directory}/${id}`, { isAdmin: true, datastores: mounts });
    return await onStorage(`Cannot read "${id}"`, async () => {
      await using source = await appliances.open(`${directory}/${id}`);
      const hash = createHash("sha256");
      for (const name of allDisks(vmdef).flatMap((disk) => inOva(disk.source ?? "")?.name ?? [])) {
        for (const { file } of (await source.measure(name))?.ranges ?? []) {
          const facts = await tree.files.lstat(file);
          hash.update(`${facts?.size} ${facts?.modifiedAt}\n`);
        }
      }
      return hash.digest("hex");
    });
  }

  async *#descriptors(directory: string, depth: number, signal: AbortSignal): AsyncGenerator<string> {
    signal.throwIfAborted();
    const { files } = this.o.tree;
    yield* (await files.names(directory)).filter((name) =>
      DESCRIPTOR.test(name) || CONTAINER.test(name) || importFormat(name) === "vma"
    );
    for (const name of depth > 0 ? await files.directories(directory) : []) {
      if (IGNORED_DIRECTORY.test(name)) continue;
      for await (const file of this.#descriptors(`${directory}/${name}`, depth - 1, signal)) {
        yield `${name}/${file}`;
      }
    }
  }

  async #read(id: string): Promise<ForeignVm> {
    return await onStorage(`Cannot read "${id}"`, async () => {
      await using source = await this.o.appliances.open(`${this.o.directory}/${id}`);
      return await readForeignVm(source, {});
    });
  }

  async #find(id: string): Promise<FoundVm> {
    const found = (candidate: ImportCandidate): FoundVm => ({ candidate, nics: [], canShutDown: false });
    const { directory, mounts, vms } = this.o;
    const unknown = {
      id,
      name: importedName(id),
      running: false,
      cpus: 0,
      memory: 0,
      size: 0,
      networks: [],
      datastores: [],
      obstacles: [],
      warnings: [],
    };
    const vm = await orRefusal(this.#read(id));
    if (vm instanceof VirtxError) return found({ ...unknown, obstacles: [vm.message] });
    const described = {
      ...unknown,
      uuid: vm.uuid,
      name: importedName(vm.def.name || id),
      cpus: (vm.def.cpudef?.sockets ?? 1) * (vm.def.cpudef?.cores ?? 1) * (vm.def.cpudef?.threads ?? 1),
      memory: vm.def.memory?.total ?? 0,
      networks: [...new Set(vm.nics.map(networkName))],
      datastores: [...new Set(datastoresOf(vm))].filter(Boolean),
    };
    const proposal = await orRefusal(
      vms.readOva(`${directory}/${id}`, { isAdmin: true, datastores: mounts }),
    );
    if (proposal instanceof VirtxError) {
      const refused = found({ ...described, obstacles: [proposal.message] });
      return {
        ...refused,
        losses: lossWarnings(vm),
        facts: vm.facts,
        sourceObstacles: sourceObstacles(vm.facts),
      };
    }
    const candidate = {
      ...described,
      running: proposal.locks !== undefined,
      size: allDisks(proposal.vmdef).reduce((sum, { size }) => sum + size, 0),
      warnings: [
        ...proposal.locks ? [`it seems to be running: ${proposal.locks.join(", ")}`] : [],
        // Only a warning, since a copy or a backup does not show what was changed since.
        ...vm.facts?.startsAtBoot
          ? ['turn off "Start at boot" in Proxmox, or it may run there and here']
          : [],
        ...skipBackupWarnings(vm.disks),
      ],
    };
    return { ...found(candidate), facts: vm.facts, sourceObstacles: proposal.obstacles };
  }
}

function datastoresOf({ disks }: ForeignVm): readonly string[] {
  return disks.filter(({ device }) => device !== DiskDevice.cdrom).map(({ datastore = "" }) => datastore);
}
