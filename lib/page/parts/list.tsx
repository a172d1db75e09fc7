// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { cluster } from "../live/store.ts";
import { Card, Note, type Parent } from "./basics.tsx";
import { advised } from "./advice.tsx";
import { claimWantedOffer } from "./wanted_offer.ts";
import { Menu } from "./menu.tsx";
import { isOffered, isShown, type Offer, Offers, take } from "./offers.tsx";

export { isOffered, type Offer, Offers, take };

/** How many rows are drawn at first, and added by "Show more". */
const PAGE = 50;
const FILTER_FROM = 10;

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
  /** Makes the rows selectable. It only gets rows that the filter finds. */
  readonly selectionActions?: (rows: readonly Row[]) => readonly Offer[];
  /** Shown instead of an empty table. */
  readonly empty: ComponentChildren;
  /** For a list that the server filters and pages: its own search field, and what stands below the table. */
  readonly filter?: ComponentChildren;
  readonly footer?: ComponentChildren;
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
  const [chosen, choose] = useState<ReadonlySet<string>>(new Set());
  const selection = chosen.size > 0 ? found.filter((row) => chosen.has(id(row))) : [];
  const isSelectable = props.selectionActions?.(rows ?? []).some(isOffered) ?? false;
  const headOf = (row: Row, content: ComponentChildren): ComponentChildren =>
    isSelectable
      ? (
        <div class="check">
          <input
            type="checkbox"
            aria-label={`Select ${name(row)}`}
            checked={chosen.has(id(row))}
            onChange={() => choose(chosen.symmetricDifference(new Set([id(row)])))}
          />
          {content}
        </div>
      )
      : content;
  const hasActions = shown.some(({ offers }) => offers.some(isShown));
  useEffect(() => {
    const offer = claimWantedOffer(({ label, row }) => {
      const [only, other] = rows?.filter((one) => id(one) === row || name(one) === row) ?? [];
      const offers = row === undefined ? actions : only && !other ? rowActions?.(only) : [];
      return offers?.find((one) => [label].flat().includes(one.label) && isOffered(one));
    });
    if (offer) take(offer);
  });
  const withheld = cluster.link.isInsecure && actions.find(({ needsSecured }) => needsSecured);
  const tools = (
    <div class="row tools">
      {props.filter ?? ((filter !== "" || isSelectable || (rows?.length ?? 0) > FILTER_FROM) && (
        <input
          type="search"
          aria-label={`Filter ${title}`}
          placeholder="Filter"
          value={filter}
          onInput={({ currentTarget }) => setFilter(currentTarget.value)}
        />
      ))}
      <OffersWithMenu offers={actions} title={title} />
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
                      ? <th key={heading} scope="row">{headOf(row, cell(row))}</th>
                      : <td key={heading} data-label={heading}>{cell(row)}</td>
                  )}
                  {hasActions && (
                    <td class="offers">
                      <OffersWithMenu offers={offers} title={name(row)} of={name(row)} />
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
      {isSelectable && found.length > 0 && (
        <div class="bar selection" role="group" aria-label="Selection">
          <div class="row">
            <strong role="status">{selection.length} selected</strong>
            {selection.length < found.length && (
              <button
                type="button"
                class="link"
                onClick={() => choose(new Set(found.map(id)))}
              >
                Select all {found.length}
              </button>
            )}
            {selection.length > 0 && (
              <button type="button" class="link" onClick={() => choose(new Set())}>Clear selection</button>
            )}
          </div>
          {selection.length > 0 && <Offers offers={props.selectionActions?.(selection) ?? []} />}
        </div>
      )}
      {props.footer}
    </Card>
  );
}

/** @param of see {@link Offers} */
function OffersWithMenu(
  { offers, title, ...row }: {
    readonly offers: readonly Offer[];
    readonly title: string;
    readonly of?: string;
  },
): JSX.Element {
  const minor = offers.filter((offer) => offer.isMinor && isShown(offer));
  if (minor.length === 0) return <Offers offers={offers} {...row} />;
  return (
    <div class="row with-menu">
      <Offers offers={offers.filter(({ isMinor }) => !isMinor)} {...row} />
      <Menu label={`Other actions for ${title}`} icon="more" kind="of-list" isQuiet>
        {minor.map((offer) => (
          <button
            key={offer.label}
            type="button"
            class={offer.isDangerous ? "risky" : ""}
            aria-label={row.of && `${offer.label} ${row.of}`}
            disabled={!isOffered(offer)}
            onClick={() => take(offer)}
          >
            {offer.label}
            {offer.whyNot && <small>{offer.whyNot}</small>}
          </button>
        ))}
      </Menu>
    </div>
  );
}
