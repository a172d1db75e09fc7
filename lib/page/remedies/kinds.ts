// SPDX-License-Identifier: GPL-2.0-or-later
/** The usual kinds of controls. */
import type { Suggestion } from "../../model/remedies/suggestions.ts";
import { type Action, perform, targetsOf, whyNot } from "../actions/actions.tsx";
import { go } from "../live/location.ts";
import type { HostRow, VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { isOffered, type Offer } from "../parts/list.tsx";
import type { RemedyControl } from "../parts/remedy_control.ts";
import { goToOffer } from "../parts/wanted_offer.ts";

type Opener<Row> = (row: Row, suggestion: Suggestion) => void | Promise<void>;
type Objection<Row> = (row: Row) => string | false | undefined;

export function screen(label: string, path: string): RemedyControl {
  return { label, path };
}

/** Opens a form without leaving the screen. */
export function form(offer: Offer): RemedyControl {
  return {
    label: offer.label,
    open: () => offer.run(),
    whyNot: () => !isOffered(offer) && "it is not available",
  };
}

/** Shows a list, and presses one of its own buttons. */
export function listButton(label: string, path: string): RemedyControl {
  return { label, path, open: () => goToOffer(`/ui/${path}`, { label, row: undefined }) };
}

/** Shows a list, and presses a button of the row that the message names, if it names one. */
export function rowButton(label: string, path: string, ...buttons: readonly string[]): RemedyControl {
  return {
    label,
    path,
    open: ({ uuid, operand = "" }) => goToOffer(`/ui/${path}`, { label: buttons, row: uuid ?? operand }),
  };
}

function rowControl<Row>(
  rows: ReadonlyMap<string, Row>,
  open: Opener<Row>,
  objection: Objection<Row> | undefined,
): Pick<RemedyControl, "open" | "whyNot"> {
  return {
    open(suggestion) {
      const row = rows.get(suggestion.uuid ?? "");
      return row === undefined ? undefined : open(row, suggestion);
    },
    whyNot({ uuid = "" }) {
      const row = rows.get(uuid);
      return row === undefined ? "it is not listed here" : objection?.(row);
    },
  };
}

export function onHost(label: string, open: Opener<HostRow>, objection?: Objection<HostRow>): RemedyControl {
  return { label, needs: "host", ...rowControl(cluster.hosts, open, objection) };
}

/** @param like it is possible whenever this action is */
export function onVm(label: string, like: Action | undefined, open: Opener<VmRow>): RemedyControl {
  const objection = like && ((vm: VmRow) => targetsOf(like, [vm]).length === 0 && whyNot(like, [vm]));
  return { label, needs: "vm", ...rowControl(cluster.vms, open, objection) };
}

/** Only for actions that ask first. */
export function vmAction(action: Action): RemedyControl {
  return onVm(action.label, action, (vm) => perform(action, [vm]));
}

export function vmTab(label: string, tab: string, like?: Action): RemedyControl {
  return onVm(label, like, ({ uuid }) => go(`/ui/vms/${uuid}${tab && `/${tab}`}`));
}
