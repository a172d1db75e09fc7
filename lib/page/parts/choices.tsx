// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { Dialog } from "./dialog.tsx";
import { Icon } from "./icon.tsx";
import { isOffered, isShown, type Offer, take } from "./offers.tsx";
import { closeDialog, showDialog } from "./overlays.tsx";

/** An offer with a sentence about what it does. */
export interface Choice extends Offer {
  readonly hint: string;
}

/** Opens a dialog whose content leads to other dialogs. */
export function showChooser(title: string, draw: () => ComponentChildren): void {
  showDialog(() => (
    <Dialog title={title} kind="chooser">
      <div class="stack">
        {draw()}
        <footer>
          <button type="button" onClick={closeDialog}>Cancel</button>
        </footer>
      </div>
    </Dialog>
  ));
}

/** A large button for each choice. One that cannot work is disabled, and says why. */
export function Choices({ choices }: { readonly choices: readonly Choice[] }): JSX.Element {
  return (
    <div class="options">
      {choices.filter(isShown).map((choice) => (
        <button
          key={choice.label}
          type="button"
          disabled={!isOffered(choice)}
          onClick={() => take(choice)}
        >
          <span>
            <strong>{choice.label}</strong>
            <span class="hint">{choice.whyNot ? `Not possible: ${choice.whyNot}.` : choice.hint}</span>
          </span>
          {isOffered(choice) && <Icon name="chevron" />}
        </button>
      ))}
    </div>
  );
}
