// SPDX-License-Identifier: GPL-2.0-or-later
import type { ImportCandidate } from "../../../../model/api.gen.ts";
import { isInvalid, orFailure, VirtxError } from "../../../../model/error.ts";
import { mapConcurrently } from "../../../../std/concurrently.ts";
import { once } from "../../../../std/once.ts";
import { toMiB } from "../../../../storage/image.ts";
import { lossWarnings, skipBackupWarnings } from "../../../../vm/foreign/losses.ts";
import { sourceObstacles } from "../../../../vm/foreign/obstacles.ts";
import { importedName } from "../../../../vm/foreign/proposal.ts";
import { readProxmox } from "../../../../vm/foreign/proxmox.ts";
import { volumesOf } from "../../../../vm/foreign/proxmox_drives.ts";
import type { Entry } from "../../schema/plans.ts";
import { networkName } from "../plans/directory.ts";
import type { FoundVm, FoundVms, Original, Source } from "../plans/source.ts";
import type { DownloadStorage } from "../plans/download_folder.ts";
import { ProxmoxCluster, type ProxmoxGuest } from "./cluster.ts";
import { ProxmoxOriginal } from "./original.ts";
import type { SshClient } from "./ssh.ts";

/** sshd drops connections at random while more than ten are logging in. */
const READERS = 4;

/** The VMs of all nodes of a Proxmox cluster, over SSH. A VM's ID is its VMID. */
export class ProxmoxSource implements Source {
  readonly #cluster: ProxmoxCluster;

  constructor(private readonly ssh: SshClient, private readonly storage: DownloadStorage) {
    this.#cluster = new ProxmoxCluster(ssh);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.ssh[Symbol.asyncDispose]();
  }

  async survey(signal: AbortSignal): Promise<FoundVms> {
    const users = await this.#users();
    const byNode = await mapConcurrently(
      READERS,
      [...Map.groupBy(await this.#guests(), ({ node }) => node)],
      async ([node, guests]) => {
        const stopped = await orFailure(this.#cluster.stoppedOn(node));
        return guests.map((guest) => {
          if (!(stopped instanceof VirtxError)) return describe(guest, !stopped.has(guest.vmid), users);
          const found = describe(guest, false, users);
          return { ...found, candidate: { ...found.candidate, obstacles: [stopped.message] } };
        });
      },
      signal,
    );
    const vms = byNode.flat();
    const names = new Set(vms.flatMap(({ candidate }) => candidate.datastores));
    const datastores = [...names].map((name) => ({ name, mount: "" }));
    return { vms, datastores, containers: await this.#cluster.containers() };
  }

  original({ id, uuid }: Entry, key: string): Original {
    const cluster = this.#cluster;
    const guest = async (): Promise<ProxmoxGuest> => {
      const [found] = await cluster.guests(id);
      if (!found) throw new VirtxError("not_found", `Proxmox has no VM with the VMID ${id}`);
      // Proxmox reuses the VMID of a deleted VM.
      const present = readProxmox(found.config).uuid;
      if (present === uuid) return found;
      throw new VirtxError(
        "conflict",
        `VMID ${id} has the UUID ${present ?? "(none)"}, which is not the plan's`,
      );
    };
    const inspect = async (): Promise<FoundVm> => {
      const found = await guest();
      return describe(found, !await cluster.isStopped(found), await this.#users());
    };
    return new ProxmoxOriginal({ key, cluster, storage: this.storage, guest, inspect });
  }

  readonly #guests: () => Promise<readonly ProxmoxGuest[]> = once(() => this.#cluster.guests());

  /** The VMIDs that have each volume. */
  readonly #users: () => Promise<VolumeUsers> = once(async () => {
    const users = new Map<string, Set<string>>();
    for (const { vmid, config } of await this.#guests()) {
      for (const id of volumesOf(config).values()) users.getOrInsert(id, new Set()).add(vmid);
    }
    return users;
  });
}

type VolumeUsers = ReadonlyMap<string, ReadonlySet<string>>;

function describe({ vmid, config, hasHa }: ProxmoxGuest, running: boolean, users: VolumeUsers): FoundVm {
  const unknown: ImportCandidate = {
    ...{ id: vmid, name: `vm${vmid}`, running, cpus: 0, memory: 0, size: 0 },
    ...{ networks: [], datastores: [], obstacles: [], warnings: [] },
  };
  try {
    const vm = readProxmox(config);
    const { def, uuid, disks, nics, facts: read } = vm;
    // Many VMs may boot from one image among the ISOs.
    const shared = [...volumesOf(config)].filter(([, id]) =>
      !id.includes(":iso/") && (users.get(id)?.size ?? 0) > 1
    );
    const facts = { ...read, sharedDisks: shared.map(([key]) => key) };
    const candidate = {
      ...unknown,
      uuid,
      name: def.name ? importedName(def.name) : unknown.name,
      cpus: (def.cpudef?.sockets ?? 1) * (def.cpudef?.cores ?? 1),
      memory: def.memory?.total ?? 0,
      size: disks.reduce((sum, { declaredBytes = 0 }) => sum + toMiB(declaredBytes), 0),
      networks: [...new Set(nics.map(networkName))],
      datastores: [...new Set(disks.flatMap(({ datastore }) => datastore ?? []))],
      obstacles: disks.length === 0 ? ["it has no disk"] : [],
      warnings: skipBackupWarnings(disks),
    };
    const restarts = [
      ...facts.startsAtBoot ? [`turn off "Start at boot" in Proxmox (qm set ${vmid} --onboot 0)`] : [],
      ...hasHa ? [`take it out of Proxmox's HA (ha-manager remove vm:${vmid})`] : [],
    ].map((remedy) => `${remedy}, or it may run there and here`);
    const obstacles = sourceObstacles(facts);
    return {
      candidate,
      facts,
      sourceObstacles: obstacles,
      losses: lossWarnings(vm),
      restarts,
      nics: [],
      canShutDown: false,
    };
  } catch (error) {
    if (!(error instanceof VirtxError && isInvalid(error))) throw error;
    return { candidate: { ...unknown, obstacles: [error.message] }, nics: [], canShutDown: false };
  }
}
