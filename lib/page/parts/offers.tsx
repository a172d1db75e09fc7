// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { Role } from "../../model/access/principal.ts";
import { messageOf } from "../live/api.ts";
import { cluster } from "../live/store.ts";
import { tell } from "./overlays.tsx";

/** A button of a list or of a row. */
export interface Offer {
  readonly label: string;
  /** The role that it needs, or whether this user may do it. */
  readonly may: Role | boolean;
  /** With this, a button that is not offered is disabled instead of hidden. It is the end of a sentence. */
  readonly whyNot?: string | false | undefined;
  /** Set if it stores a secret or a login, which only a secured cluster does. */
  readonly needsSecured?: true;
  /** Usually opens a form. A rejection is shown. */
  readonly run: () => void | Promise<void>;
  readonly isDangerous?: boolean;
  /** A list puts it into a menu. */
  readonly isMinor?: boolean;
}

/** Whether the user can do it now. */
export function isOffered({ may, needsSecured }: Pick<Offer, "may" | "needsSecured">): boolean {
  if (needsSecured && cluster.link.isInsecure) return false;
  return cluster.isLive && (typeof may === "boolean" ? may : cluster.may(may));
}

/** Whether it has a button, which may be disabled. */
export function isShown(offer: Offer): boolean {
  return isOffered(offer) || !!offer.whyNot;
}

/** Runs an offer, and shows why it fails. */
export function take({ run, whyNot, label }: Offer): void {
  if (whyNot) return tell("info", `${label} is not possible: ${whyNot}.`);
  Promise.resolve(run()).catch((error) => tell("bad", messageOf(error)));
}

/** The buttons that the user may use. @param of the name of their row */
export function Offers(
  { offers, of }: { readonly offers: readonly Offer[]; readonly of?: string },
): JSX.Element {
  return (
    <div class="row">
      {offers.filter(isShown).map((offer) => (
        <button
          key={offer.label}
          type="button"
          class={`${of === undefined ? "" : "quiet"} ${offer.isDangerous ? "risky" : ""}`}
          aria-label={of && `${offer.label} ${of}`}
          aria-disabled={!!offer.whyNot}
          title={offer.whyNot || undefined}
          onClick={() => take(offer)}
        >
          {offer.label}
        </button>
      ))}
    </div>
  );
}
