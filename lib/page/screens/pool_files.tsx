// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { amount, counted } from "../../cli/output/human.ts";
import type { PoolItem } from "../../client/storage.ts";
import type { PoolFile, PoolFileList } from "../../model/api.gen.ts";
import { isBelow } from "../../model/paths.ts";
import type { PoolFileKind } from "../../model/storage/pool_file.ts";
import { useAnswer } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { changesMade, REFRESH_MS } from "../live/listed.ts";
import { go, parameter, setParameter } from "../live/location.ts";
import { useObserved } from "../live/observable.ts";
import { Ago } from "../parts/basics.tsx";
import { List } from "../parts/list.tsx";
import { Badge, capitalised, VmLink } from "../parts/states.tsx";
import { twoLines } from "../objects/common.tsx";
import { orphanOffers } from "./orphans.tsx";
import { advised } from "../parts/advice.tsx";
import { emptyPoolTrash } from "../objects/pool_trash.ts";

const PAGE = 50;
const TYPING_MS = 250;
const VMS_SHOWN = 3;

const KIND_WORDS: Readonly<Record<PoolFileKind, readonly [one: string, many: string]>> = {
  disk: ["Disk", "Disks"],
  iso: ["ISO", "ISOs"],
  image: ["Image", "Images"],
  backup: ["Backups", "Backups"],
  replica: ["Replica", "Replicas"],
  trash: ["Trash", "Trash"],
  orphan: ["Orphan", "Orphans"],
  unknown: ["Unknown", "Unknown"],
  other: ["Other", "Other"],
};

/** What a pool has, the largest first. The server filters and pages. */
export function PoolFiles(
  { pool, host }: { readonly pool: PoolItem; readonly host: string | undefined },
): JSX.Element {
  const kind = parameter("kind");
  const [search, setSearch] = useState("");
  const [offset, setOffset] = useState(0);
  const changes = useObserved(changesMade);
  const scanned = useRef<number>(undefined);
  const query = { host, kind: kind || undefined, search: search.trim(), offset, limit: PAGE };
  const { value, error } = useAnswer([pool.uuid, query, changes], async (signal) => {
    // The page opens with a new scan, and shows none from before a change.
    const isOutdated = scanned.current !== changes;
    for (let refresh = isOutdated || undefined;; refresh = undefined) {
      const list = await ask("GET /storage/{uuid}/files", {
        uuid: pool.uuid,
        query: { ...query, refresh },
        signal,
      });
      if (list.scanning && (isOutdated || list.ts === 0)) continue;
      scanned.current = changes;
      return list;
    }
  }, { everyMs: REFRESH_MS, afterMs: search ? TYPING_MS : 0 });
  const nameOf = ({ path }: PoolFile): string => shortName(path, pool.name);
  return (
    <List
      title="Contents"
      rows={value?.items}
      error={error}
      name={nameOf}
      id={({ path, kind, id }) => `${kind} ${path} ${kind === "trash" && id}`}
      empty={kind || search || offset > 0 ? "Nothing matches." : "The pool is empty."}
      actions={[{
        label: "Empty trash",
        may: !!value?.kinds.some(({ kind, size }) => kind === "trash" && size > 0) && "admin",
        isDangerous: true,
        run: () => emptyPoolTrash(pool.name, host),
      }]}
      filter={
        <input
          type="search"
          aria-label="Filter Contents"
          placeholder="Filter"
          value={search}
          onInput={({ currentTarget }) => [setSearch(currentTarget.value), setOffset(0)]}
        />
      }
      columns={[
        [
          "Name",
          (file) =>
            twoLines(nameOf(file), file.kind !== "backup" && file.files > 1 && counted(file.files, "file")),
        ],
        [
          "Kind",
          ({ kind }) =>
            kind === "orphan" ? <Badge tone="warn" text="Orphan" /> : KIND_WORDS[kind]?.[0] ?? kind,
        ],
        ["Size", (file) => <Size {...file} />],
        ["Used by", (file) => <Users {...file} />],
        ["Written", ({ modified }) => modified ? <Ago time={modified} /> : null],
      ]}
      rowActions={(file) =>
        file.kind === "orphan" ? orphanOffers(pool, file, host) : file.kind === "trash"
          ? [{
            label: "Open",
            may: true,
            run: () => go("/ui/storage/trash"),
          }]
          : []}
      footer={value && <Pager list={value} offset={offset} setOffset={setOffset} />}
    >
      {value && (
        <div class="kinds" role="group" aria-label="Kind">
          {totalsOf(value, kind).map(([key, title, size]) => (
            <button
              key={key}
              type="button"
              aria-pressed={key === kind}
              onClick={() => [setParameter("kind", key), setOffset(0)]}
            >
              {title} <span class="muted">{amount(size)}</span>
            </button>
          ))}
        </div>
      )}
    </List>
  );
}

/** Without the pool's own path, and without virtxd's directory. */
function shortName(path: string, pool: string): string {
  const root = isBelow(path, `${pool}/ds`) && pool === "/vms" ? `${pool}/ds` : pool;
  return path.slice(root.length + 1).replace(/^\.virtxd\//, "");
}

/** The buttons of the filter. Orphans always have one, since none is an answer too. */
function totalsOf({ kinds }: PoolFileList, chosen: string): readonly (readonly [string, string, number])[] {
  const sizes = new Map<string, number>(kinds.map(({ kind, size }) => [kind, size]));
  return [
    ["", "All", kinds.reduce((sum, { size }) => sum + size, 0)],
    ...Object.entries(KIND_WORDS).filter(([kind]) => sizes.has(kind) || kind === "orphan" || kind === chosen)
      .map(([kind, [, title]]) => [kind, title, sizes.get(kind) ?? 0] as const),
  ];
}

function Size({ size, snapshots, vms: [vm] }: PoolFile): JSX.Element {
  const part = snapshots !== undefined && `${amount(snapshots)} in snapshots`;
  return twoLines(amount(size), part && vm ? <a href={`/ui/vms/${vm}/snapshots`}>{part}</a> : part);
}

function Users({ vms, note }: PoolFile): JSX.Element {
  if (vms.length === 0) return <span class="muted">{capitalised(note)}</span>;
  const links = vms.slice(0, VMS_SHOWN).map((uuid, at) => (
    <span key={uuid}>
      {at > 0 && ", "}
      <VmLink uuid={uuid} />
    </span>
  ));
  return twoLines(
    <>{links}{vms.length > VMS_SHOWN && ` and ${vms.length - VMS_SHOWN} more`}</>,
    advised(note),
  );
}

function Pager(
  { list: { total, ts }, offset, setOffset }: {
    readonly list: PoolFileList;
    readonly offset: number;
    readonly setOffset: (offset: number) => void;
  },
): JSX.Element {
  return (
    <p class="bar muted">
      <span>
        {total > offset && `${offset + 1}–${Math.min(total, offset + PAGE)} of ${total}. `}Scanned{" "}
        <Ago time={ts} />.
      </span>
      {offset > 0 && <button type="button" onClick={() => setOffset(offset - PAGE)}>Previous</button>}
      {total > offset + PAGE && <button type="button" onClick={() => setOffset(offset + PAGE)}>Next</button>}
    </p>
  );
}
