// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Role } from "../../model/access/principal.ts";
import { messageOf } from "../live/api.ts";
import { cluster } from "../live/store.ts";
import { Card, Note, type Parent } from "./basics.tsx";
import { tell } from "./overlays.tsx";
import { advised } from "./advice.tsx";
import { claimWantedOffer } from "./wanted_offer.ts";

/** How many rows are drawn at first, and added by "Show more". */
const PAGE = 50;
const FILTER_FROM = 10;

/** A button of a list or of a row. */
export interface Offer {
  readonly label: string;
  /** The role that it needs, or whether this user may do it. */
  readonly may: Role | boolean;
  /** Set if it stores a secret or a login, which only a secured cluster does. */
  readonly needsSecured?: true;
  /** Usually opens a form. A rejection is shown. */
  readonly run: () => void | Promise<void>;
  readonly isDangerous?: boolean;
}

export type Column<Row> = readonly [title: string, cell: (row: Row) => ComponentChildren];

export interface ListProps<Row> extends Parent {
  readonly title: string;
  /** Undefined while they load. */
  readonly rows: readonly Row[] | undefined;
  readonly error?: string | undefined;
  /** Names a row for the filter and for screen readers. */
  readonly name: (row: Row) => string;
  /** Needed if names can repeat. */
  readonly id?: (row: Row) => string;
  /** The first one heads its row. */
  readonly columns: readonly (Column<Row> | false)[];
  readonly actions?: readonly Offer[];
  readonly rowActions?: (row: Row) => readonly Offer[];
  /** Shown instead of an empty table. */
  readonly empty: ComponentChildren;
  /** For a list that the server filters and pages: its own search field, and what stands below the table. */
  readonly filter?: ComponentChildren;
  readonly footer?: ComponentChildren;
}

/** Whether the user can do it now. */
export function isOffered({ may, needsSecured }: Pick<Offer, "may" | "needsSecured">): boolean {
  if (needsSecured && cluster.link.isInsecure) return false;
  return cluster.isLive && (typeof may === "boolean" ? may : cluster.may(may));
}

/** Runs an offer, and shows why it fails. */
export function take({ run }: Offer): void {
  Promise.resolve(run()).catch((error) => tell("bad", messageOf(error)));
}

/** The buttons that the user may use. @param of the name of their row */
export function Offers(
  { offers, of }: { readonly offers: readonly Offer[]; readonly of?: string },
): JSX.Element {
  return (
    <div class="row">
      {offers.filter(isOffered).map((offer) => (
        <button
          key={offer.label}
          type="button"
          class={`${of === undefined ? "" : "quiet"} ${offer.isDangerous ? "risky" : ""}`}
          aria-label={of && `${offer.label} ${of}`}
          onClick={() => take(offer)}
        >
          {offer.label}
        </button>
      ))}
    </div>
  );
}

/** A card with a table of objects and their actions. The children stand above the table. */
export function List<Row>(props: ListProps<Row>): JSX.Element {
  const { title, rows, error, name, id = name, actions = [], rowActions, children } = props;
  const [filter, setFilter] = useState("");
  const [limit, setLimit] = useState(PAGE);
  const columns = props.columns.filter((column) => !!column);
  const wanted = filter.trim().toLowerCase();
  const found = (wanted ? rows?.filter((row) => name(row).toLowerCase().includes(wanted)) : rows) ?? [];
  const shown = found.slice(0, limit).map((row) => ({ row, offers: rowActions?.(row) ?? [] }));
  const hasActions = shown.some(({ offers }) => offers.some(isOffered));
  useEffect(() => {
    const offer = claimWantedOffer(({ label, row }) => {
      const [only, other] = rows?.filter((one) => id(one) === row || name(one) === row) ?? [];
      const offers = row === undefined ? actions : only && !other ? rowActions?.(only) : [];
      return offers?.find((one) => one.label === label && isOffered(one));
    });
    if (offer) take(offer);
  });
  const withheld = cluster.link.isInsecure && actions.find(({ needsSecured }) => needsSecured);
  const tools = (
    <div class="row tools">
      {props.filter ?? ((filter !== "" || (rows?.length ?? 0) > FILTER_FROM) && (
        <input
          type="search"
          aria-label={`Filter ${title}`}
          placeholder="Filter"
          value={filter}
          onInput={({ currentTarget }) => setFilter(currentTarget.value)}
        />
      ))}
      <Offers offers={actions} />
    </div>
  );
  return (
    <Card title={title} more={tools}>
      <div class="stack above-list">
        {error
          ? <Note tone="bad">{error}</Note>
          : withheld && <Note tone="warn">“{withheld.label}” needs a secured cluster.</Note>}
        {children}
      </div>
      {shown.length === 0
        ? !error && (
          <p class="bar muted" aria-busy={!rows}>
            {!rows ? "Loading…" : rows.length > 0 ? "Nothing matches." : advised(props.empty)}
          </p>
        )
        : (
          <table class="objects" aria-label={title}>
            <thead>
              <tr>
                {columns.map(([heading]) => <th key={heading} scope="col">{heading}</th>)}
                {hasActions && (
                  <th scope="col">
                    <span class="unseen">Actions</span>
                  </th>
                )}
              </tr>
            </thead>
            <tbody>
              {shown.map(({ row, offers }) => (
                <tr key={id(row)}>
                  {columns.map(([heading, cell], at) =>
                    at === 0
                      ? <th key={heading} scope="row">{cell(row)}</th>
                      : <td key={heading} data-label={heading}>{cell(row)}</td>
                  )}
                  {hasActions && (
                    <td class="offers">
                      <Offers offers={offers} of={name(row)} />
                    </td>
                  )}
                </tr>
              ))}
            </tbody>
          </table>
        )}
      {found.length > limit && (
        <p class="bar muted">
          {limit} of {found.length}
          <button type="button" onClick={() => setLimit(limit + PAGE)}>Show more</button>
        </p>
      )}
      {props.footer}
    </Card>
  );
}
