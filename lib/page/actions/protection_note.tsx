// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { VmRow } from "../live/messages.ts";
import { Note } from "../parts/basics.tsx";
import { take } from "../parts/list.tsx";
import { ACTIONS, targetsOf } from "./actions.tsx";
import { setProtection } from "./protection.ts";

/** Tells an operator why a button is missing. */
export function ProtectionNote(
  { vm, prevents }: { readonly vm: VmRow; readonly prevents: string },
): JSX.Element | null {
  if (targetsOf(ACTIONS.edit, [vm]).length === 0) return null;
  const offer = { label: "Turn off protection", may: true, run: () => setProtection(vm, false) };
  return (
    <Note tone="warn">
      Deletion protection prevents {prevents}.{" "}
      <button type="button" class="remedy" onClick={() => take(offer)}>{offer.label}</button>
    </Note>
  );
}
