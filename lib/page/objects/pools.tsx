// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount, nameList } from "../../cli/output/human.ts";
import { healthText, isAlarming, sizeText } from "../../cli/views/pool_words.ts";
import { type PoolItem, poolList } from "../../client/storage.ts";
import type { PoolCheck } from "../../model/api.gen.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import { isPathPattern } from "../../model/storage/device_pattern.ts";
import { useJson } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { call, useListed } from "../live/calls.ts";
import { parameter, setParameter } from "../live/location.ts";
import { cluster } from "../live/store.ts";
import { Meter, Note } from "../parts/basics.tsx";
import { flags } from "../parts/flags.ts";
import { FormDialog, showForm, showReport } from "../parts/form_dialog.tsx";
import { List, type Offer } from "../parts/list.tsx";
import { showDialog } from "../parts/overlays.tsx";
import { Badge, VmLink } from "../parts/states.tsx";
import { confirmed, reveal, twoLines } from "./common.tsx";
import { ISCSI, lunOffers } from "./luns.tsx";
import { NAME } from "./values.ts";

const KINDS = {
  nfs: "NFS",
  shared: "Shared file system",
  local: "Local",
  lun: "LUN",
  lvm: "LVM",
  rbd: "Ceph RBD",
};

export const ADD_POOL: Offer = { label: "Add pool", may: "admin", run: () => showDialog(() => <PoolForm />) };

export const ALLOW_LUNS: Offer = {
  label: "Allow LUNs",
  may: "admin",
  run: () =>
    showForm({
      title: "Allow LUNs",
      action: "Allow",
      initial: { name: "" },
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
    }),
};

export function Pools(): JSX.Element {
  const { value, error } = useListed("GET /storage", {});
  const allowed = useListed("GET /devices/allowed", cluster.may("admin") ? {} : undefined);
  const pools = value && poolList(value).items,
    opened = pools?.find(({ uuid }) => uuid === parameter("pool"));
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
          ["Path", ({ name, source }) => twoLines(name, source)],
          ["Health", (pool) => {
            const text = healthText(pool, (uuid) => cluster.hostName(uuid));
            const tone = pool.health === "not_allowed"
              ? "off"
              : pool.health !== "ok" || isAlarming(pool)
              ? "bad"
              : "warn";
            return text === "ok" ? <Badge tone="good" text="Healthy" /> : <Badge tone={tone} text={text} />;
          }],
          ["Type", ({ kind, guard, assigned }) =>
            twoLines(KINDS[kind], guard === "host" && assigned && `Only ${cluster.hostName(assigned)}`)],
          ["Space", ({ free, capacity }) =>
            capacity && free !== undefined
              ? <Meter share={1 - free / capacity}>{amount(free)} free of {amount(capacity)}</Meter>
              : sizeText(capacity)],
          ["VMs", ({ vms }) =>
            vms.length],
        ]}
        actions={[ADD_POOL, ISCSI]}
        rowActions={(pool) =>
          pool.kind === "lun" ? lunOffers(pool) : poolOffers(pool)}
      >
        {!!value?.missing.length && <Note tone="warn">No answer from {nameList(value.missing)}.</Note>}
      </List>
      {opened && (
        <div key={opened.uuid} ref={reveal}>
          <Volumes {...opened} />
        </div>
      )}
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

function poolOffers({ uuid, name, kind }: PoolItem): readonly Offer[] {
  return [
    {
      label: "Volumes",
      may: (kind === "lvm" || kind === "rbd") && "admin",
      run: () => setParameter("pool", uuid),
    },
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
      ],
      done: `${name} was removed.`,
    }),
  ];
}

function Volumes({ uuid, name: pool }: PoolItem): JSX.Element {
  const { value, error } = useListed("GET /storage/{uuid}", { uuid });
  return (
    <List
      title={`Volumes in ${pool}`}
      rows={value?.volumes}
      error={error ?? (value && !value.volumes ? "The pool does not report its volumes." : undefined)}
      name={({ name }) => name}
      empty="No volumes yet."
      columns={[
        ["Name", ({ name }) => name],
        ["Size", ({ size }) => amount(size)],
        ["VM", ({ vm }) => vm ? <VmLink uuid={vm} /> : "None"],
      ]}
      rowActions={({ name, vm }) => [confirmed("Delete", `volume ${name}`, {
        may: !vm && "admin",
        confirmWith: name,
        call: call("DELETE /storage/{uuid}/volumes", { uuid, query: { name } }),
        words: ["storage", "delete", `${pool}/${name}`],
        effects: ["Its data is deleted permanently."],
        done: `Volume ${name} was deleted.`,
      })]}
    />
  );
}

function PoolForm(): JSX.Element {
  const luns = useJson("GET /storage", {}).value?.luns?.filter(({ vms }) => vms.length === 0) ?? [];
  return (
    <FormDialog
      title="Add a pool"
      action="Add pool"
      skipsDryRun
      initial={{ kind: "files", path: "", lun: "", name: "", url: "", key: "" }}
      fields={({ kind }) => [
        {
          key: "kind",
          label: "Type",
          options: [["files", "File system (NFS, CephFS, …)"], ["lvm", "LVM on a shared LUN"], [
            "rbd",
            KINDS.rbd,
          ]],
        },
        kind === "files" &&
        {
          key: "path",
          label: "Mount point",
          isRequired: true,
          hint: "Such as /vms/ds/fast. Mount it on every host first.",
        },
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
      plan={({ kind, path, lun, name, url, key }) => ({
        ...kind === "rbd"
          ? { call: call("POST /network-pools", { body: { url, key } }), words: ["storage", "add", url] }
          : kind === "lvm"
          ? {
            call: call("POST /storage/{uuid}/pool", { uuid: lun, body: { name } }),
            words: ["storage", "add", lun, ...flags({ name })],
          }
          : {
            call: call("POST /storage", { body: { path } }),
            words: ["storage", "add", path],
          },
        effects: [
          kind === "lvm" && "The LUN becomes an LVM volume group.",
          "The hosts check the pool. Then new disks can be created in it.",
        ],
        done: "The pool was added.",
      })}
      after={({ result }) =>
        result.hosts.some(({ verdict, warnings }) => verdict !== "ok" || warnings.length > 0) &&
        showVerdicts(result)}
    />
  );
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
          <p>{twoLines(name, [...problems, ...warnings.map(({ message }) => message)].join("; "))}</p>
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
