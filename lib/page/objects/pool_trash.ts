// SPDX-License-Identifier: GPL-2.0-or-later
import { amount } from "../../cli/output/human.ts";
import { trashInPool } from "../../client/pool_trash.ts";
import { listed } from "../../std/listed.ts";
import { ask } from "../live/api.ts";
import { call, unlessMissing } from "../live/calls.ts";
import { cluster } from "../live/store.ts";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { tell } from "../parts/overlays.tsx";

const NAMED_MAX = 10;

/**
 * Offers to delete the entries of the trash that take space in one pool. Only those that it has counted go.
 * @param host the one whose local pool it is
 */
export async function emptyPoolTrash(pool: string, host: string | undefined): Promise<void> {
  const { items } = await ask("GET /trash", { query: { host } });
  const { entries, sizeMiB, otherPools } = trashInPool(items, pool);
  if (entries.length === 0) return tell("good", `The trash has nothing in ${pool}.`);
  const names = entries.toSorted((a, b) => b.size - a.size).slice(0, NAMED_MAX)
    .map(({ name, size }) => `${name} (${amount(size)})`);
  const more = entries.length - names.length;
  showForm({
    title: `Empty the trash of ${pool}?`,
    action: "Empty trash",
    confirmWith: "empty",
    plan: () => ({
      call: {
        async send(report) {
          for (const { id, name } of entries) {
            report(`Deleting ${name}…`);
            await call("DELETE /trash/{uuid}", { uuid: id, query: { host } }).send(() => {}).catch(
              unlessMissing,
            );
          }
          return { result: undefined };
        },
      },
      words: ["trash", "empty", ...flags({ pool, host: host && cluster.hostName(host) })],
      effects: [
        `This frees ${amount(sizeMiB)} in ${pool}.`,
        `It deletes ${listed(more > 0 ? [...names, `${more} more`] : names, Infinity)} permanently.`,
        otherPools.length > 0 && `That includes their disks in ${listed(otherPools)}.`,
        entries.length < items.length && "The rest of the trash stays.",
      ],
      done: `The trash of ${pool} is empty.`,
    }),
  });
}
