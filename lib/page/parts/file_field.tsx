// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount } from "../../cli/output/human.ts";
import type { PoolFile } from "../../model/api.gen.ts";
import type { PoolFileKind } from "../../model/storage/pool_file.ts";
import { useAnswer } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { cluster } from "../live/store.ts";
import { Field, type FieldProps } from "./forms.tsx";

/** How many files of each pool are offered at a time. Typing narrows them down. */
const OFFERED_MAX = 50;
const TYPING_MS = 250;

/** Whether the user may list what pools have. */
export function mayListFiles(): boolean {
  return cluster.may("operator") && !cluster.link.user?.scope;
}

/**
 * A path, with the matching files of all pools to choose from. Any other path can be typed.
 * @param props.host only this host's pools
 */
export function FileField(
  { kinds, host, ...props }: FieldProps & {
    readonly kinds: readonly PoolFileKind[];
    readonly host?: string | undefined;
  },
): JSX.Element {
  const search = props.value.trim();
  const { value: files = [] } = useAnswer(
    mayListFiles() ? [kinds, host, search] : undefined,
    (signal) => findFiles({ kind: kinds.join(","), host, search }, signal),
    { afterMs: search ? TYPING_MS : 0 },
  );
  const offered = files.filter(({ path }) => path !== search);
  return (
    <div>
      <Field {...props} />
      {offered.length > 0 && (
        <ul class="picks" aria-label="Files to choose from">
          {offered.map(({ path, size, note }) => (
            <li key={path}>
              <button type="button" onClick={() => props.set(path)}>
                {path}
                <span class="hint">{[amount(size), note].filter(Boolean).join(", ")}</span>
              </button>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}

async function findFiles(
  filter: { readonly kind: string; readonly host: string | undefined; readonly search: string },
  signal: AbortSignal,
): Promise<readonly PoolFile[]> {
  const { items, lvm = [], network = [] } = await ask("GET /storage", {
    query: { host: filter.host },
    signal,
  });
  const query = { ...filter, limit: OFFERED_MAX };
  // A pool that cannot be listed only offers nothing.
  const lists = await Promise.allSettled([...items, ...lvm, ...network].map(async ({ uuid }) => {
    for (;;) {
      const { items, scanning, ts } = await ask("GET /storage/{uuid}/files", { uuid, query, signal });
      if (!scanning || ts > 0) return items;
    }
  }));
  return lists.flatMap((list) => list.status === "fulfilled" ? list.value : []);
}
