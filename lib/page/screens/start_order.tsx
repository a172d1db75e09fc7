// SPDX-License-Identifier: GPL-2.0-or-later
/** Which VMs start at boot, and in which order, as one list. Changes are a draft until they are saved. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { counted, nameList } from "../../cli/output/human.ts";
import type { TagChange } from "../../model/api.gen.ts";
import {
  START_DELAY_MAX_S,
  START_FIELDS,
  START_ORDER_MAX,
  type StartRule,
  startRuleOf,
} from "../../model/definition/start_order.ts";
import { batchCall } from "../actions/bulk_forms.tsx";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Heading } from "../parts/basics.tsx";
import { showForm } from "../parts/form_dialog.tsx";
import { List } from "../parts/list.tsx";
import { HostLink, VmLink } from "../parts/states.tsx";
import { moved, type Orders, placed } from "./reordering.ts";

/** Only what the user has changed, by VM, so that the changes of others show and stay. */
type Draft = ReadonlyMap<string, Partial<StartRule>>;

interface Row extends StartRule {
  readonly vm: VmRow;
  readonly change: TagChange | undefined;
}

export function StartOrder(): JSX.Element {
  const [draft, setDraft] = useState<Draft>(new Map());
  const [dragged, setDragged] = useState<string>();
  const may = cluster.isLive && cluster.may("operator");
  const rows = cluster.vmsByName.filter((vm) => cluster.isOwn(vm)).map((vm): Row => {
    const saved = startRuleOf(vm.customs);
    const rule = { ...saved, ...draft.get(vm.uuid) };
    return { ...rule, vm, change: changeBetween(saved, rule) };
  }).sort((a, b) => a.order === b.order ? 0 : a.order - b.order);
  const changed = rows.filter(({ change }) => change);
  const orders: Orders = new Map(rows.map(({ vm, order }) => [vm.uuid, order]));
  const edit = (edits: Iterable<readonly [string, Partial<StartRule>]>): void => {
    const next = new Map(draft);
    for (const [uuid, part] of edits) next.set(uuid, { ...next.get(uuid), ...part });
    setDraft(next);
  };
  const reorder = (next: Orders): void =>
    edit(
      next.entries().filter(([uuid, order]) => order !== orders.get(uuid)).map((
        [uuid, order],
      ) => [uuid, { order }]),
    );
  const drop = (event: DragEvent): void => {
    const line = event.target instanceof Element ? event.target.closest("tr") : null;
    const target = line?.querySelector("[data-vm]")?.getAttribute("data-vm");
    if (!dragged || !target || target === dragged) return;
    event.preventDefault();
    const [from = Infinity, to = Infinity] = [orders.get(dragged), orders.get(target)];
    reorder(placed(orders, dragged, from < to ? "after" : "before", to));
  };
  const mover = ({ vm, order }: Row, direction: "up" | "down"): JSX.Element => {
    const isFirst = rows[0]?.vm === vm && order < Infinity && rows[1]?.order !== order;
    // A disabled button would lose the keyboard's focus when its VM reaches the end.
    return (
      <button
        type="button"
        class="quiet"
        aria-label={`Move ${vm.name} ${direction}`}
        aria-disabled={direction === "up" ? isFirst : order === Infinity}
        onClick={({ currentTarget }) => {
          reorder(moved(orders, vm.uuid, direction));
          requestAnimationFrame(() => currentTarget.focus());
        }}
      >
        {direction === "up" ? "↑" : "↓"}
      </button>
    );
  };
  const booting = rows.filter(({ autostart }) => autostart).length;
  return (
    <>
      <Heading title="Start order" above={<a href="/ui/vms">Virtual machines</a>} />
      <div class="start-order" onDragOver={(event) => dragged && event.preventDefault()} onDrop={drop}>
        <List
          title="VMs"
          rows={rows}
          name={({ vm }) => vm.name}
          id={({ vm }) => vm.uuid}
          empty="No VMs yet."
          columns={[
            ["VM", (row) => (
              <div
                class="sortable"
                data-vm={row.vm.uuid}
                draggable={may}
                onDragStart={() => setDragged(row.vm.uuid)}
                onDragEnd={() => setDragged(undefined)}
              >
                {may && (
                  <>
                    <span class="grip" aria-hidden="true" />
                    {mover(row, "up")}
                    {mover(row, "down")}
                  </>
                )}
                <VmLink uuid={row.vm.uuid} />
                {row.change && <span class="badge warn">Not saved</span>}
              </div>
            )],
            !cluster.isAlone && ["Host", ({ vm }) => <HostLink uuid={vm.host} />],
            ["Start at boot", ({ vm, autostart }) => (
              <label class="check">
                <input
                  type="checkbox"
                  aria-label={`Start ${vm.name} at boot`}
                  checked={autostart}
                  disabled={!may}
                  onChange={() => edit([[vm.uuid, { autostart: !autostart }]])}
                />
                <span aria-hidden="true">{autostart ? "Yes" : "No"}</span>
              </label>
            )],
            ["Order", ({ vm, order }) => (
              <NumberInput
                label={`Order of ${vm.name}`}
                placeholder="Last"
                value={order < Infinity ? order : undefined}
                max={START_ORDER_MAX}
                set={may && ((order = Infinity) => edit([[vm.uuid, { order }]]))}
              />
            )],
            ["Then wait (s)", ({ vm, delayMs }) => (
              <NumberInput
                label={`Seconds to wait after ${vm.name}`}
                placeholder="0"
                value={delayMs / 1_000 || undefined}
                max={START_DELAY_MAX_S}
                set={may && ((seconds = 0) => edit([[vm.uuid, { delayMs: 1_000 * seconds }]]))}
              />
            )],
          ]}
          actions={[{
            label: "Start all at boot",
            may: may && booting < rows.length,
            run: () => edit(rows.map(({ vm }) => [vm.uuid, { autostart: true }])),
          }]}
          footer={changed.length > 0 && (
            <div class="bar selection" role="group" aria-label="Changes">
              <strong role="status">{counted(changed.length, "VM")} changed</strong>
              <div class="row">
                <button type="button" onClick={() => setDraft(new Map())}>Discard</button>
                <button
                  type="button"
                  class="primary"
                  onClick={() => save(changed, ({ uuid }) => setDraft((now) => without(now, uuid)))}
                >
                  Save
                </button>
              </div>
            </div>
          )}
        >
          <p class="muted">
            Starting at boot: {booting} of{" "}
            {counted(rows.length, "VM")}. They start from the top, and stop from the bottom. VMs with the same
            order start together.
          </p>
        </List>
      </div>
    </>
  );
}

interface NumberInputProps {
  readonly label: string;
  readonly placeholder: string;
  readonly value: number | undefined;
  readonly max: number;
  readonly set: ((value: number | undefined) => void) | false;
}

/** It only reports a value when the user leaves it, since its row may then move. */
function NumberInput({ label, placeholder, value, max, set }: NumberInputProps): JSX.Element {
  const [typed, setTyped] = useState<string>();
  return (
    <input
      type="number"
      min={0}
      max={max}
      aria-label={label}
      placeholder={placeholder}
      disabled={!set}
      value={typed ?? value ?? ""}
      onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      onChange={({ currentTarget }) => {
        const number = currentTarget.valueAsNumber;
        setTyped(undefined);
        if (set) set(Number.isNaN(number) ? undefined : Math.min(max, Math.max(0, Math.round(number))));
      }}
    />
  );
}

function without(draft: Draft, uuid: string): Draft {
  const rest = new Map(draft);
  rest.delete(uuid);
  return rest;
}

/** The custom fields that differ, or undefined if none does. */
function changeBetween(saved: StartRule, { autostart, order, delayMs }: StartRule): TagChange | undefined {
  const fields = [
    { name: START_FIELDS.autostart, value: autostart ? "yes" : "no", differs: autostart !== saved.autostart },
    { name: START_FIELDS.order, value: order < Infinity ? `${order}` : "", differs: order !== saved.order },
    {
      name: START_FIELDS.delay,
      value: delayMs ? `${delayMs / 1_000}` : "",
      differs: delayMs !== saved.delayMs,
    },
  ].filter(({ differs }) => differs);
  if (fields.length === 0) return undefined;
  return {
    set: fields.filter(({ value }) => value).map(({ name, value }) => ({ name, value })),
    remove: fields.filter(({ value }) => !value).map(({ name }) => name),
  };
}

/** @param after is called for each VM that was saved. The draft keeps the others */
function save(rows: readonly Row[], after: (vm: VmRow) => void): void {
  const changes = new Map(rows.map(({ vm, change = {} }) => [vm.uuid, change]));
  const switched = rows.filter(({ vm, autostart }) => autostart !== startRuleOf(vm.customs).autostart);
  const sentence = (start: string, isOn: boolean): string | false => {
    const vms = switched.filter(({ autostart }) => autostart === isOn).map(({ vm }) => vm);
    return vms.length > 0 && `${start}: ${nameList(vms)}.`;
  };
  showForm({
    title: `Save the start order of ${counted(rows.length, "VM")}?`,
    action: "Save",
    plan: () => ({
      call: batchCall(rows.map(({ vm }) => vm), "POST /vms/{uuid}/tags", undefined, {
        body: ({ uuid }) => changes.get(uuid) ?? {},
        done: "updated",
        parallel: 8,
        after,
      }),
      words: [],
      effects: [
        sentence("Starting at boot from now on", true),
        sentence("No longer starting at boot", false),
        "No guest is started or stopped now.",
      ],
      done: "",
    }),
  });
}
