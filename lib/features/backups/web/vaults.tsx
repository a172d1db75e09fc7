// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount, counted } from "../../../cli/output/human.ts";
import type { Vault, VaultVm } from "../../../model/api.gen.ts";
import { keepText } from "../../../model/storage/retention.ts";
import { call } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { parameter, setParameter } from "../../../page/live/location.ts";
import { cluster } from "../../../page/live/store.ts";
import { confirmed, dateText, reveal, twoLines } from "../../../page/objects/common.tsx";
import { advised } from "../../../page/parts/advice.tsx";
import { Ago } from "../../../page/parts/basics.tsx";
import { List } from "../../../page/parts/list.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { acceptable, drillText, notesOf, selectionText, spaceText } from "../client/vault_texts.ts";
import { ADD_SOURCE, editSource, INVITE_VAULT } from "./vault_forms.ts";

const TONES = {
  invited: "off",
  expired: "warn",
  waiting: "off",
  ok: "good",
  failed: "bad",
  suspect: "bad",
} as const;

export function Vaults(): JSX.Element {
  const { value, error } = useListed("GET /vaults", {});
  const opened = value?.items.find(({ name }) => name === parameter("vault"));
  return (
    <>
      <List
        title="Vaults"
        rows={value?.items}
        error={error}
        name={({ name }) => name}
        empty="No vault yet. A vault is another server that pulls this cluster's backups, and keeps them out of its reach."
        columns={[
          [
            "Name",
            ({ name, source }) =>
              twoLines(name, source ? `Source at ${source.address}` : "Pulls from this cluster"),
          ],
          [
            "State",
            ({ state, error }) => twoLines(<Badge tone={TONES[state]} text={state} />, advised(error)),
          ],
          ["Last pull", ({ pulled }) => pulled ? <Ago time={pulled} /> : "Never"],
          ["Holds", ({ vms, source }) => twoLines(counted(vms, "VM"), source && spaceText(source))],
          !!value?.items.some(({ source }) => source) &&
          [
            "Keeps",
            ({ source }) =>
              source && twoLines(capitalised(keepText(source)), `VMs: ${selectionText(source)}`),
          ],
        ]}
        actions={[INVITE_VAULT, ADD_SOURCE]}
        rowActions={({ name, source }) => [
          {
            label: "Show VMs",
            may: "admin",
            run: () => setParameter("vault", name),
          },
          confirmed("Pull", `from ${name}`, {
            may: !!source && "admin",
            call: call("POST /vaults/{name}/pull", { name }),
            words: ["vault", "pull", name],
            effects: ["Its new backups are copied, and then retention is applied."],
            done: `The vault has all backups of ${name}.`,
          }),
          { label: "Edit", may: !!source && "admin", run: () => editSource(name) },
          confirmed("Delete", name, {
            confirmWith: name,
            call: call("DELETE /vaults/{name}", { name }),
            words: ["vault", "delete", name],
            effects: [
              source
                ? "Its backups stay here, and are no longer pruned."
                : "Its key is revoked. It keeps what it has.",
              "The vault gets no further backups.",
            ],
            done: `${name} was deleted.`,
          }),
        ]}
      />
      {opened && (
        <div key={opened.name} ref={reveal}>
          <HeldVms {...opened} />
        </div>
      )}
    </>
  );
}

function HeldVms({ name, source }: Vault): JSX.Element {
  const { value, error } = useListed("GET /vaults/{name}/vms", { name });
  const nameOf = (held: VaultVm): string => held.name ?? cluster.vms.get(held.vm)?.name ?? held.vm;
  return (
    <List
      title={source ? `VMs from ${name}` : `VMs in ${name}`}
      rows={value?.items}
      error={error}
      name={nameOf}
      id={({ vm }) => vm}
      empty="No backups have been pulled yet."
      columns={[
        [
          "VM",
          (held) => source ? <a href={`/ui/backups/list?vm=${held.vm}`}>{nameOf(held)}</a> : nameOf(held),
        ],
        ["Latest good backup", (held) =>
          twoLines(
            held.taken ? dateText(held.taken) : "None",
            <>
              {acceptable(held) && (
                <span class="problem">{advised(`${capitalised(acceptable(held))}.`)}</span>
              )}
              {advised(capitalised(notesOf(held.overdue ? { ...held, note: "" } : held)))}
            </>,
          )],
        !!source &&
        ["Kept", ({ backups = 0, size = 0 }) => twoLines(counted(backups, "backup"), amount(size))],
        ["Last drill", (held) => capitalised(drillText(held, dateText))],
      ]}
      rowActions={(held) => [
        confirmed("Accept", `the change of ${nameOf(held)}`, {
          may: !!acceptable(held) && "admin",
          confirmWith: nameOf(held),
          call: call("POST /vaults/{name}/accept", { name, body: { vms: [held.vm] } }),
          words: ["vault", "accept", name, held.vm],
          effects: [
            `${capitalised(acceptable(held))}.`,
            held.alert
              ? "Retention can then delete the backups from before that."
              : "The vault stops waiting for the next one.",
          ],
          done: `The alert of ${nameOf(held)} has ended.`,
        }),
      ]}
    >
      {!source && !!value?.time && (
        <p class="hint">
          As the vault reported on {dateText(value.time)}.{(value.expires ?? Infinity) < cluster.now &&
            " What it holds now is unknown."}
        </p>
      )}
    </List>
  );
}
