// SPDX-License-Identifier: GPL-2.0-or-later
/** What the home pages of the cluster and of a team share. */
import type { JSX } from "preact";
import type { Operation } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Ago, Card, Empty } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import { isOffered, type Offer, Offers } from "../parts/offers.tsx";
import { OperationState } from "../parts/states.tsx";
import { lazy } from "../parts/lazy.tsx";
import { UserName } from "../parts/user_name.tsx";
import { FIRST_VM } from "./first_vm.ts";

const LINES_MAX = 6;

const OperationSummary = lazy(async () => (await import("./home_details.ts")).OperationSummary);

/** Leads to all ways to get a VM, if the user may create one. */
export function CreateButton() {
  return cluster.may("operator")
    ? (
      <a class="button primary" href="/ui/vms/new">
        <Icon name="plus" />Create
      </a>
    )
    : null;
}

/** For users who have no VM yet. */
export function FirstVm({ offers }: { readonly offers: readonly Offer[] }): JSX.Element | null {
  return offers.some(isOffered)
    ? (
      <div class="card">
        <Empty icon="vm" title={FIRST_VM.title}>
          <p>{FIRST_VM.text}</p>
          <Offers offers={offers} />
        </Empty>
      </div>
    )
    : null;
}

/** Those in progress come first. */
export function LatestOperations(
  { isShown = () => true }: { readonly isShown?: (operation: Operation) => boolean },
): JSX.Element {
  const first = (all: readonly Operation[]) => all.filter(isShown).slice(0, LINES_MAX);
  const recent = [...new Set([...first(cluster.underWay), ...first(cluster.latest)])].slice(0, LINES_MAX);
  return (
    <Card title="Latest operations" more={<a href="/ui/operations">All operations</a>}>
      <ul class="lines">
        {recent.map((operation) => (
          <li key={operation.id}>
            <p>
              <OperationSummary operation={operation} />
            </p>
            <span class="muted spare">
              <UserName id={operation.by} />
            </span>
            <span class="muted">
              <Ago time={operation.started} />
            </span>
            <OperationState operation={operation} />
          </li>
        ))}
        {recent.length === 0 && (
          <li class="muted">{cluster.link.missing ? "None in the last day." : "Asking the hosts…"}</li>
        )}
      </ul>
    </Card>
  );
}
