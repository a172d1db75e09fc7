// SPDX-License-Identifier: GPL-2.0-or-later
/** What the list of pools and the page of one pool both show. */
import type { JSX } from "preact";
import { amount } from "../../cli/output/human.ts";
import { isAlarming, sizeText, statusText } from "../../cli/views/pool_words.ts";
import type { PoolItem } from "../../client/storage.ts";
import { cluster } from "../live/store.ts";
import { Meter } from "../parts/basics.tsx";
import { Badge } from "../parts/states.tsx";

export const POOL_KIND_WORDS: Readonly<Record<PoolItem["kind"], string>> = {
  nfs: "NFS",
  shared: "Shared file system",
  local: "Local",
  lun: "LUN",
  lvm: "LVM",
  rbd: "Ceph RBD",
};

export function PoolHealth({ pool }: { readonly pool: PoolItem }): JSX.Element {
  const text = statusText(pool, (uuid) => cluster.hostName(uuid));
  const tone = pool.health === "not_allowed"
    ? "off"
    : pool.health !== "ok" || pool.failed_check || isAlarming(pool)
    ? "bad"
    : "warn";
  return text === "ok" ? <Badge tone="good" text="Healthy" /> : <Badge tone={tone} text={text} />;
}

export function PoolSpace({ pool: { free, capacity } }: { readonly pool: PoolItem }): JSX.Element {
  return capacity && free !== undefined
    ? <Meter share={1 - free / capacity}>{amount(free)} free of {amount(capacity)}</Meter>
    : <>{sizeText(capacity)}</>;
}
