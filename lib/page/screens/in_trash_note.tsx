// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { bringsVmBack, UNTIL_EMPTIED } from "../../model/storage/trash.ts";
import { DELETED, useAbsence } from "../live/absences.ts";
import { useListed } from "../live/listed.ts";
import { dateText } from "../objects/common.tsx";
import { mayRestore, restore } from "../objects/trash.tsx";
import { Offers } from "../parts/offers.tsx";

/** What the trash has of a VM that was not found. The server only lists what the user may see. */
export function InTrashNote({ uuid }: { readonly uuid: string }): JSX.Element | null {
  const { value } = useListed("GET /trash", { query: { vm: uuid } });
  const absence = useAbsence();
  const entry = value?.items.findLast((one) => one.vm === uuid && bringsVmBack(one));
  if (entry === undefined) return null;
  const end = entry.until === UNTIL_EMPTIED ? "it is emptied" : dateText(entry.until);
  const run = (): Promise<void> => restore(entry, absence(uuid) !== DELETED);
  return (
    <>
      <p>
        The <a href="/ui/storage/trash">trash</a> keeps {entry.name} with its disks until {end}.
      </p>
      <Offers offers={[{ label: "Restore from the trash", may: mayRestore(entry), run }]} />
    </>
  );
}
