// SPDX-License-Identifier: GPL-2.0-or-later
import type { TrashedVm } from "../../model/api.gen.ts";
import { stateWords, trashKind, trashKindWords, UNTIL_EMPTIED } from "../../model/storage/trash.ts";
import type { Context } from "../core/command.ts";
import { amount, instant, instantOrNull } from "../output/human.ts";
import type { View } from "../output/printer.ts";

/** Prints the entries of the trash. */
export async function printTrash(
  context: Context,
  items: readonly TrashedVm[],
  hostName: (uuid: string) => string,
): Promise<void> {
  if (items.length === 0 && context.options.format.kind === "table" && !context.options.quiet) {
    context.err.line("The trash is empty.");
  } else await context.printer.list(trashListView(hostName), items);
}

function trashListView(hostName: (uuid: string) => string): View<TrashedVm> {
  return {
    name: ({ id }) => id,
    columns: [
      { heading: "ID", text: ({ id }) => id, minWidth: 19 },
      { heading: "VM", text: ({ name }) => name === "" ? "-" : name, minWidth: 8 },
      { heading: "HOST", text: ({ host }) => hostName(host), minWidth: 8, spare: 3 },
      { heading: "DELETED", text: ({ deleted }) => instant(deleted), spare: 2 },
      {
        heading: "UNTIL",
        text: ({ until }) => until === UNTIL_EMPTIED ? "emptied" : instant(until),
        spare: 1,
      },
      { heading: "SIZE", text: ({ size }) => amount(size), right: true, spare: 4 },
      {
        heading: "PATHS",
        text: (item) => item.damage === "" ? pathsOf(item) : item.damage,
        style: (item) => isSound(item) ? undefined : "red",
        minWidth: 12,
        wraps: true,
      },
      // Last, because scripts count the columns before it.
      { heading: "KIND", text: trashKindWords },
    ],
    record: (item) => ({
      id: item.id,
      vm: item.name,
      vmname: item.name,
      vmuuid: item.vm,
      host: item.host === "" ? null : hostName(item.host),
      hostuuid: item.host,
      deleted: instantOrNull(item.deleted),
      until: instantOrNull(item.until),
      definition: item.definition,
      kind: trashKind(item),
      pruned: item.pruned ?? null,
      firmware: item.state ?? null,
      size: item.size,
      files: item.files,
      busy: item.busy,
      damage: item.damage,
    }),
  };
}

/** The paths of the files, and which of them cannot be restored. */
function pathsOf({ files, state, busy }: TrashedVm): string {
  const paths = files.map(({ path, state, unseen }) => {
    if (state === "kept") return unseen ? `${path} (on another host)` : path;
    return `${path} (${state === "missing" ? "gone" : "another file, which nobody deleted"})`;
  });
  // The variables of a deleted VM are among its files.
  const copied = state?.filter((part) => part === "tpm" || !files.some(({ path }) => path.endsWith(".fd")));
  return `${[...paths, stateWords(copied)].filter(Boolean).join(", ")}${
    busy ? " (being restored or emptied)" : ""
  }`;
}

function isSound({ damage, files }: TrashedVm): boolean {
  return damage === "" && files.every(({ state }) => state !== "foreign");
}
