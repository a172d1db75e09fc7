// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { nameList } from "../../cli/output/human.ts";
import { sizeText } from "../../cli/views/pool_words.ts";
import { type PoolItem, poolList } from "../../client/storage.ts";
import type { PoolCheck } from "../../model/api.gen.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../../model/paths.ts";
import { isPathPattern } from "../../model/storage/device_pattern.ts";
import {
  defaultPoolName,
  looksLikeShare,
  NFS_EXAMPLE,
  nfsSource,
  parseNfsExport,
} from "../../model/storage/nfs_export.ts";
import { poolNameProblem } from "../../model/storage/pool.ts";
import { useJson } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { call } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import { cluster } from "../live/store.ts";
import { Note } from "../parts/basics.tsx";
import { flags } from "../parts/flags.ts";
import { FormDialog, type Plan, showForm, showReport } from "../parts/form_dialog.tsx";
import { List, type Offer } from "../parts/list.tsx";
import { showDialog } from "../parts/overlays.tsx";
import { Badge } from "../parts/states.tsx";
import { confirmed, twoLines } from "./common.tsx";
import { ISCSI, lunOffers } from "./luns.tsx";
import { POOL_KIND_WORDS, PoolHealth, PoolSpace } from "./pool_parts.tsx";
import { invalid, NAME } from "./values.ts";
import { advised } from "../parts/advice.tsx";

const FILE_KINDS = [["nfs", "NAS (NFS)"], ["files", "Mounted file system"]] as const;

export const ADD_POOL: Offer = { label: "Add pool", may: "admin", run: () => showDialog(() => <PoolForm />) };

export function addBackupPool(): void {
  showDialog(() => <PoolForm isForBackups />);
}

export const ALLOW_LUNS: Offer = { label: "Allow LUNs", may: "admin", run: () => allowLuns("") };

export function allowLuns(suggested: string): void {
  showForm({
    title: "Allow LUNs",
    action: "Allow",
    initial: { name: suggested },
    fields: () => [{
      key: "name",
      label: "WWN or pattern",
      isRequired: true,
      hint: "Such as 600a0980* or iscsi://10.0.0.5/*/*",
    }],
    plan: ({ name }) => ({
      call: call("PUT /devices/allowed/{name}", { name }),
      words: ["storage", "allow", name],
      effects: [
        "VMs and LVM pools may use, and overwrite, every LUN that matches.",
        isPathPattern(name) &&
        "A path must lead to the same device on every host, or a migration destroys data.",
      ],
      done: `${name} is allowed.`,
    }),
  });
}

export function Pools(): JSX.Element {
  const { value, error } = useListed("GET /storage", {});
  const allowed = useListed("GET /devices/allowed", cluster.may("admin") ? {} : undefined);
  const pools = value && poolList(value).items;
  return (
    <>
      <List
        title="Pools and LUNs"
        rows={pools}
        error={error}
        name={({ name }) => name}
        id={({ uuid }) => uuid}
        empty="No host reports any storage."
        columns={[
          [
            "Path",
            ({ uuid, name, kind, source }) =>
              twoLines(kind === "lun" ? name : <a href={`/ui/storage/pools/${uuid}`}>{name}</a>, source),
          ],
          ["Health", (pool) => <PoolHealth pool={pool} />],
          ["Type", ({ kind, guard, assigned }) =>
            twoLines(
              POOL_KIND_WORDS[kind],
              (kind !== "lun" || guard === "host") && assigned && `Only ${cluster.hostName(assigned)}`,
            )],
          ["Space", (pool) => <PoolSpace pool={pool} />],
          ["VMs", ({ vms }) => vms.length],
        ]}
        actions={[ADD_POOL, ISCSI]}
        rowActions={(pool) => pool.kind === "lun" ? lunOffers(pool) : poolOffers(pool)}
      >
        {!!value?.missing.length && <Note tone="warn">No answer from {nameList(value.missing)}.</Note>}
      </List>
      {cluster.may("admin") && (
        <List
          title="Allowed LUNs"
          rows={allowed.value?.items}
          error={allowed.error}
          name={String}
          empty="None. VMs and LVM pools can only use LUNs that you allow."
          columns={[["WWN or pattern", String]]}
          actions={[ALLOW_LUNS]}
          rowActions={(name) => [confirmed("Forbid", name, {
            isDangerous: true,
            call: call("DELETE /devices/allowed/{name}", { name }),
            words: ["storage", "forbid", name],
            effects: ["VMs that have such a LUN keep it, but can no longer migrate."],
            done: `${name} is no longer allowed.`,
          })]}
        />
      )}
    </>
  );
}

export function poolOffers({ uuid, name, kind, source, hosts, assigned }: PoolItem): readonly Offer[] {
  const isMissing = assigned !== undefined || hosts.some(({ health }) => health === "not_mounted");
  return [
    confirmed("Mount", `${name} on all hosts`, {
      may: kind === "nfs" && isMissing && name !== SHARED_ROOT && "admin",
      call: call("POST /storage", { body: { path: name, source } }),
      skipsDryRun: true,
      words: ["storage", "add", source, ...flags({ name: name.slice(IMAGES_ROOT.length + 1) })],
      effects: [`The hosts that lack it mount ${source}, now and at each boot.`],
      done: `${name} is mounted.`,
    }),
    confirmed("Check", name, {
      may: kind !== "lvm" && "admin",
      call: call("POST /storage/{uuid}/check", { uuid }),
      skipsDryRun: true,
      words: ["storage", "check", name],
      effects: ["Every host tests that it can write to the pool."],
      done: "",
      after: ({ result }) => showVerdicts(result),
    }),
    confirmed("Remove", name, {
      may: name !== SHARED_ROOT && "admin",
      isDangerous: true,
      call: call("DELETE /storage/{uuid}", { uuid }),
      words: ["storage", "forget", name],
      effects: [
        kind === "lvm"
          ? "The empty pool becomes an ordinary LUN."
          : "The cluster stops using the pool. Its data stays.",
        kind === "nfs" && "The hosts unmount it, and its backups are out of reach until you add it again.",
      ],
      done: `${name} was removed.`,
    }),
  ];
}

function PoolForm({ isForBackups = false }: { readonly isForBackups?: boolean }): JSX.Element {
  const luns = useJson("GET /storage", {}).value?.luns?.filter(({ vms }) => vms.length === 0) ?? [];
  return (
    <FormDialog
      title={isForBackups ? "Add a place for backups" : "Add a pool"}
      action="Add pool"
      skipsDryRun
      initial={{
        kind: "nfs",
        source: "",
        host: "",
        path: "",
        lun: "",
        name: "",
        url: "",
        key: "",
        backups: isForBackups,
      }}
      fields={({ kind, source }) => [
        {
          key: "kind",
          label: "Type",
          options: isForBackups
            ? FILE_KINDS
            : [...FILE_KINDS, ["lvm", "LVM on a shared LUN"], ["rbd", POOL_KIND_WORDS.rbd]],
        },
        kind === "nfs" && {
          key: "source",
          label: "NFS address",
          isRequired: true,
          placeholder: NFS_EXAMPLE,
          hint: "On the NAS, turn on NFS 4.1, and give the hosts write access without root squash.",
        },
        kind === "nfs" &&
        { key: "name", label: "Name", isHalf: cluster.hosts.size > 1, placeholder: suggestedName(source) },
        kind === "nfs" && cluster.hosts.size > 1 && {
          key: "host",
          label: "Hosts",
          isHalf: true,
          options: [
            ["", "All"],
            ...cluster.hostsByName.map(({ uuid }) => [uuid, `Only ${cluster.hostName(uuid)}`] as const),
          ],
        },
        kind === "files" &&
        {
          key: "path",
          label: "Mount point",
          isRequired: true,
          hint: "Such as /vms/ds/fast. Mount it on every host first.",
        },
        (kind === "nfs" || kind === "files") && !isForBackups &&
        { key: "backups", label: "Only for backups", hint: "It takes no disks, and new backup jobs use it." },
        kind === "lvm" && {
          key: "lun",
          label: "LUN",
          isRequired: true,
          hint: "It must be allowed and empty.",
          options: [
            ["", luns.length > 0 ? "Choose…" : "No unused LUNs"],
            ...luns.map(({ uuid, source, capacity }) => [uuid, `${source} (${sizeText(capacity)})`] as const),
          ],
        },
        kind === "lvm" && { ...NAME, isHalf: false },
        kind === "rbd" &&
        { key: "url", label: "URL", isRequired: true, hint: "rbd://USER@MONITOR,MONITOR/POOL" },
        kind === "rbd" &&
        {
          key: "key",
          label: "Key",
          type: "password",
          isRequired: true,
          hint: "From ceph auth get-key client.USER",
        },
      ]}
      plan={({ kind, source, host, path, lun, name, url, key, backups }) =>
        kind === "nfs" ? exportPlan(source, name, host, backups) : ({
          ...kind === "rbd"
            ? { call: call("POST /network-pools", { body: { url, key } }), words: ["storage", "add", url] }
            : kind === "lvm"
            ? {
              call: call("POST /storage/{uuid}/pool", { uuid: lun, body: { name } }),
              words: ["storage", "add", lun, ...flags({ name })],
            }
            : {
              call: call("POST /storage", {
                body: { path: mountPoint(path), backups_only: backups || undefined },
              }),
              words: ["storage", "add", path, ...flags({ "backups-only": backups })],
            },
          effects: [
            kind === "lvm" && "The LUN becomes an LVM volume group.",
            `The hosts check the pool. Then ${
              kind === "files" && backups ? "backups" : "new disks"
            } can be created in it.`,
          ],
          done: "The pool was added.",
        })}
      after={({ result }) =>
        result.hosts.some(({ verdict, warnings }) => verdict !== "ok" || warnings.length > 0) &&
        showVerdicts(result)}
    />
  );
}

function mountPoint(path: string): string {
  if (looksLikeShare(path)) throw invalid("path", "For the address of a share, choose the type NAS");
  return path;
}

function suggestedName(address: string): string {
  const share = parseNfsExport(address.trim());
  return typeof share === "string" ? "That of the directory" : defaultPoolName(share);
}

function exportPlan(address: string, given: string, host: string, isForBackups: boolean): Plan<PoolCheck> {
  const share = parseNfsExport(address);
  if (typeof share === "string") throw invalid("source", `This ${share}`);
  const name = given || defaultPoolName(share);
  const problem = poolNameProblem(name);
  if (problem !== undefined) throw invalid("name", `The name ${problem}`);
  const source = nfsSource(share);
  const path = `${IMAGES_ROOT}/${name}`;
  const hostName = host ? cluster.hostName(host) : undefined;
  const who = hostName ?? (cluster.hosts.size > 1 ? "Each host" : "The host");
  return {
    call: call("POST /storage", {
      body: { path, source, host: host || undefined, backups_only: isForBackups || undefined },
    }),
    words: [
      "storage",
      "add",
      source,
      ...flags({ name: given || undefined, host: hostName, "backups-only": isForBackups }),
    ],
    effects: [
      `${who} mounts ${source} at ${path}, now and at each boot, and checks it.`,
      "If that fails, the mount is removed again.",
      isForBackups && "It takes only backups, no disks.",
    ],
    done: `Pool ${path} was added.`,
  };
}

function showVerdicts({ path, hosts }: PoolCheck): void {
  const badges = {
    ok: { tone: "good", text: "Passed" },
    failed: { tone: "bad", text: "Failed" },
    unknown: { tone: "unknown", text: "Not checked" },
  } as const;
  showReport(
    `Check of ${path}`,
    <ul class="steps">
      {hosts.map(({ host, name, verdict, problems, warnings }) => (
        <li key={host}>
          <p>
            {twoLines(name, advised([...problems, ...warnings.map(({ message }) => message)].join("; ")))}
          </p>
          <Badge {...badges[verdict]} />
        </li>
      ))}
    </ul>,
  );
}

/** The pools that can hold backups, as a choice. */
export async function filePools(
  current: string = SHARED_ROOT,
): Promise<readonly (readonly [string, string])[]> {
  const pools = (await ask("GET /storage")).items.map(({ path, free }) =>
    [path, `${path} (${sizeText(free)} free)`] as const
  );
  return [...new Map([[current, current], ...pools])];
}
