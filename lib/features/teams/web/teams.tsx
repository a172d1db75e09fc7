// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { Team } from "../../../model/api.gen.ts";
import { ask } from "../../../page/live/api.ts";
import { call, readTagged } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { confirmed, unlessTaken } from "../../../page/objects/common.tsx";
import { quotaOffers } from "../../../page/objects/quotas.tsx";
import { scopeFields, scopeOf, scopeValues, scopeWords } from "../../../page/objects/scopes.ts";
import { NAME } from "../../../page/objects/values.ts";
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { handOver } from "./hand_over.ts";

const CREATE_TEAM: Offer = { label: "Create team", may: "admin", needsSecured: true, run: () => edit() };

export const TABS: FeatureTabs = {
  tabs: [{
    path: "access/teams",
    before: "access/sso",
    title: "Teams",
    Screen: Teams,
    command: "team list",
    keywords: "members quota tenants projects hand over",
    forms: [[CREATE_TEAM, "team create"]],
  }],
};

function Teams(): JSX.Element {
  const { value, error } = useListed("GET /teams", {});
  return (
    <List
      title="Teams"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      id={({ id }) => id}
      empty="No teams yet. A team's members share its VMs, images and quota."
      columns={[
        ["Name", ({ name }) => name],
        [
          "Members",
          ({ members }) => members.map(({ name }) => name).join(", ") || "None: invite them under Users",
        ],
        ["Scope", ({ scope }) => scopeWords(scope)],
      ]}
      actions={[CREATE_TEAM]}
      rowActions={(team) => [
        ...quotaOffers({ team: team.name }, team.scope),
        { label: "Edit", may: "admin", run: () => edit(team) },
        { label: "Hand over VMs", may: "admin", run: () => handOver(team, value?.items ?? []) },
        remove(team),
      ]}
    />
  );
}

async function edit(listed?: Team): Promise<void> {
  const { value: old, etag } = listed ? await readTagged("GET /teams/{name}", { name: listed.name }) : {};
  const [network, another] = old ? [] : (await ask("GET /networks")).items;
  const initial = {
    name: old?.name ?? "",
    ...scopeValues(old?.scope),
    // Among several networks, the wrong one would join the team to others.
    ...network && !another && { net: network.name },
    adopt: false as boolean,
  };
  const completed = (values: typeof initial): Parameters<typeof scopeOf>[0] => ({
    ...values,
    role: "operator",
    custom: values.custom || `team=${values.name}`,
  });
  showForm({
    title: old ? `Edit team ${old.name}` : "Create a team",
    action: old ? "Save" : "Create team",
    initial,
    fields: (values) => [
      !old && { ...NAME, isHalf: false },
      ...scopeFields(completed(values)).map((field) =>
        ["custom", "vms", "host"].includes(field.key)
          ? {
            ...field,
            isAdvanced: true,
            ...field.key === "custom" && { placeholder: `team=${values.name}` },
          }
          : field
      ),
      { key: "adopt", label: "Adopt the VMs with its tag", isAdvanced: true },
    ],
    plan(values) {
      const { name, adopt } = values;
      const { scope, words } = scopeOf(completed(values));
      const change = call("PUT /teams/{name}", {
        name,
        body: { scope, reset_scope: true, ...adopt && { adopt } },
      }, etag);
      const [_flag, _role, ...scopeFlags] = words;
      return {
        call: old ? change : unlessTaken(change, name, async () => (await ask("GET /teams")).items),
        words: [
          "team",
          ...old ? ["update", name, "--reset-scope"] : ["create", name],
          ...scopeFlags,
          ...adopt ? ["--adopt"] : [],
        ],
        effects: [
          `Scope: ${scopeWords(scope)}.`,
          scope?.networks?.length === 0 && "Its VMs can have no network, unless you grant it one.",
          !!old?.members.length && "Its members get the change within 5 s.",
        ],
        done: `Team ${name} was saved.`,
      };
    },
  });
}

function remove({ name }: Team): Offer {
  return confirmed("Delete", `team ${name}`, {
    isDangerous: true,
    call: call("DELETE /teams/{name}", { name }),
    words: ["team", "delete", name],
    effects: ["Its VMs and images stay."],
    done: `Team ${name} was deleted.`,
  });
}
