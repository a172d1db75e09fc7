// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { CreateOffer } from "../parts/feature.ts";
import { isOffered, take } from "../parts/list.tsx";

export const IMPORT: CreateOffer = {
  label: "Import a file",
  hint: "An OVA, or a disk image",
  may: "operator",
  run: async () => (await import("./vm_import.tsx")).importVm(),
};

/** All ways to get a VM. The form below them is the first. */
export function CreateOffers({ offers }: { readonly offers: readonly CreateOffer[] }): JSX.Element {
  return (
    <div class="ways" role="group" aria-label="Ways to create a VM">
      <p>
        <strong>New VM</strong>
        <span class="hint">From an image, an ISO or an empty disk</span>
      </p>
      {[...offers, IMPORT].filter(isOffered).map((offer) => (
        <button
          key={offer.label}
          type="button"
          onClick={() => take(offer)}
        >
          <strong>{offer.label}</strong>
          <span class="hint">{offer.hint}</span>
        </button>
      ))}
    </div>
  );
}
