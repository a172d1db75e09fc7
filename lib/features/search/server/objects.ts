// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds what is not in the inventory, by reading its list in the user's name. */
import type { BatchRequests } from "../../../api/batches/requests.ts";
import type * as api from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { LABEL } from "../../../model/placement_rules.ts";
import { unbracketed } from "../../../std/address.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { type Searchable, type SearchText, vmTexts } from "../model/matching.ts";
import { isAddressLike, type SearchWord } from "../model/words.ts";

/** These lists are on the shared storage, which may hang. The VMs are found without it. */
const TIMEOUT_MS = 3_000;
const PARALLEL_NETWORKS = 4;

type Reader = Pick<BatchRequests, "read">;
type Source = (
  requests: Reader,
  query: { readonly text: string; readonly words: readonly SearchWord[] },
) => Promise<readonly Searchable[]>;

/** By what a user reads if one cannot be searched. */
const SOURCES: Readonly<Record<string, Source>> = {
  async "networks"(requests, { words }) {
    const { items } = await requests.read<api.NetworkListAnswer>("/networks");
    const networks = items.map(({ name, subnet, subnet6 }): Searchable => ({
      kind: "network",
      name,
      texts: [["address", subnet], ["address", subnet6]],
    }));
    const assigned = await mapConcurrently(
      PARALLEL_NETWORKS,
      words.some(isAddressLike) ? items : [],
      ({ name }) => requests.read<api.NetworkAddresses>(`/networks/${name}/addresses`),
    );
    const vms = assigned.flatMap(({ items }) => items).map(({ vm, name, addresses }): Searchable => ({
      kind: "vm",
      name,
      uuid: vm,
      texts: addressTexts(addresses),
    }));
    return [...networks, ...vms];
  },
  async "firewall groups"(requests) {
    const { items } = await requests.read<api.FirewallListAnswer>("/firewalls");
    return items.map(({ name, tags }) => ({
      kind: "firewall",
      name,
      texts: tags.map((tag) => ["selector", tag]),
    }));
  },
  async "backup jobs"(requests) {
    const { items } = await requests.read<api.BackupJobList>("/backup-jobs");
    return items.map(({ name, selector }) => ({ kind: "backup_job", name, texts: selectorTexts(selector) }));
  },
  async "snapshot jobs"(requests) {
    const { items } = await requests.read<api.SnapshotJobList>("/snapshot-jobs");
    return items.map(({ name, selector }) => ({
      kind: "snapshot_job",
      name,
      texts: selectorTexts(selector),
    }));
  },
  "images": byName("image", "/images"),
  "backup targets": byName("backup_target", "/objects/backup-targets"),
  "vaults": byName("vault", "/objects/vaults"),
  "remotes": byName("remote", "/objects/remotes"),
  "notification targets": byName("notification_target", "/objects/notify"),
  "users": byName("user", "/users"),
  "teams": byName("team", "/teams"),
  "tokens": byName("token", "/tokens"),
  "secrets": byName("secret", "/secrets"),
  async "presets"(requests) {
    const { presets } = await requests.read<api.Defaults>("/defaults");
    return presets.map(({ name }) => ({ kind: "preset", name, texts: [] }));
  },
  async "address sets"(requests) {
    const { items } = await requests.read<api.AddressSetListAnswer>("/address-sets");
    return items.map(({ name, addresses }) => ({
      kind: "address_set",
      name,
      texts: addressTexts(addresses),
    }));
  },
  async "port forwards"(requests) {
    const { items } = await requests.read<api.PortForwardListAnswer>("/port-forwards");
    return items.map(({ name, listen }) => ({ kind: "port_forward", name, texts: addressTexts([listen]) }));
  },
  async "pools"(requests) {
    const { items, lvm = [], network = [] } = await requests.read<api.PoolList>("/storage");
    return [...items, ...lvm, ...network].map(({ path, source }) => ({
      kind: "pool",
      name: path.replace(/.*\//, ""),
      texts: [["id", path], ["address", source]],
    }));
  },
  async "the addresses of hosts"(requests, { words }) {
    if (!words.some(isAddressLike)) return [];
    const { items } = await requests.read<api.HostList>("/hosts");
    return items.map(({ uuid, fields: { name, api } }) => ({
      kind: "host",
      name,
      uuid,
      texts: addressTexts([unbracketed(URL.parse(api)?.hostname ?? "")]),
    }));
  },
  // A part of a name would need every snapshot of every VM from all hosts.
  async "snapshots"(requests, { text }) {
    if (!LABEL.test(text.trim())) return [];
    const query = new URLSearchParams({ name: text.trim(), sizes: "false" });
    const { items } = await requests.read<api.ClusterSnapshotList>(`/snapshots?${query}`);
    return items.map(({ name, vm, vmname }) => ({
      kind: "snapshot",
      name: `${vmname}/${name}`,
      uuid: vm,
      texts: [],
    }));
  },
  async "the trash"(requests) {
    const { items } = await requests.read<api.TrashList>("/trash");
    return items.filter(({ definition }) => definition).map(({ id, vm: uuid, name, custom = [] }) => ({
      kind: "deleted_vm",
      name,
      uuid,
      trash: id,
      texts: vmTexts({ uuid, custom }),
    }));
  },
  // Only a whole name can be looked up without reading every backup.
  async "the backups of deleted VMs"(requests, { text }) {
    const query = new URLSearchParams({
      deleted: "true",
      vmname: text.trim(),
      cached: "true",
      partial: "true",
      limit: "100",
    });
    const { items } = await requests.read<api.BackupList>(`/backups?${query}`);
    return items.map(({ vm: uuid, vmdef }) => ({ kind: "deleted_vm", name: vmdef.name, uuid, texts: [] }));
  },
};

/**
 * A list that the user may not read, or that the cluster lacks, is left out silently. Any other that fails is
 * `missing`.
 */
export async function searchableObjects(
  requests: Reader,
  query: Parameters<Source>[1],
): Promise<{ readonly objects: readonly Searchable[]; readonly missing: api.SearchResults["missing"] }> {
  const missing: { readonly what: string; readonly reason: string }[] = [];
  const lists = await Promise.all(
    Object.entries(SOURCES).map(async ([what, source]) => {
      const reading = source(requests, query).catch((error) =>
        error instanceof VirtxError ? error : Promise.reject(error)
      );
      const list = await settlesWithin(TIMEOUT_MS, reading)
        ? await reading
        : new VirtxError("timeout", "the storage has not answered in time");
      if (!(list instanceof VirtxError)) return list;
      if (list.kind !== "denied" && list.code !== "unimplemented") {
        missing.push({ what, reason: list.message });
      }
      return [];
    }),
  );
  return { objects: lists.flat(), missing };
}

/** For a list whose items have nothing else to be found by. */
function byName(kind: Searchable["kind"], path: string): Source {
  return async (requests) => {
    const { items } = await requests.read<{ readonly items: readonly { readonly name: string }[] }>(path);
    return items.map(({ name }) => ({ kind, name, texts: [] }));
  };
}

function addressTexts(addresses: readonly string[]): readonly SearchText[] {
  return addresses.map((address) => ["address", address]);
}

function selectorTexts({ name, custom }: api.BackupJobSelector): readonly SearchText[] {
  const filters = [name && `name=${name}`, custom && `${custom.name}=${custom.value}`];
  return filters.flatMap((filter): SearchText[] => filter ? [["selector", filter]] : []);
}
