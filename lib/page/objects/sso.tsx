// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { ROLES } from "../../model/access/principal.ts";
import type { Oidc, OidcGroup } from "../../model/api.gen.ts";
import { useAnswer } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { call, readTagged, unlessChanged, unlessMissing } from "../live/calls.ts";
import { changesMade, REFRESH_MS } from "../live/listed.ts";
import { useObserved } from "../live/observable.ts";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { type Column, List, type Offer } from "../parts/list.tsx";
import { capitalised } from "../parts/states.tsx";
import { linesOf } from "../parts/tags.tsx";
import { confirmed, twoLines, unlessTaken } from "./common.tsx";
import { quotaOffers } from "./quotas.tsx";
import { reachFields, reachOf, reachValues, reachWords } from "./memberships.tsx";
import { ROLE_OPTIONS } from "./scopes.ts";
import { invalid, NAME } from "./values.ts";
import type { FieldProps } from "../parts/forms.tsx";
import { ChipsField } from "../widgets/chips.tsx";

export const SET_SSO: Offer = {
  label: "Set up single sign-on",
  may: "admin",
  needsSecured: true,
  run: editProvider,
};

/** There is one, or none. */
async function providers(): Promise<readonly Oidc[]> {
  const provider = await ask("GET /oidc").catch(unlessMissing);
  return provider ? [provider] : [];
}

export function Sso(): JSX.Element {
  const { value, error } = useAnswer(useObserved(changesMade), providers, { everyMs: REFRESH_MS });
  return (
    <>
      <List
        title="Identity provider"
        rows={value}
        error={error}
        name={() => "provider"}
        empty="Single sign-on is off. It works with any OpenID Connect provider."
        columns={[
          ["Issuer", ({ issuer, client, claim }) => twoLines(issuer, `Client ${client}, claim ${claim}`)],
          ...ROLES.map((
            role,
          ): Column<Oidc> => [`${capitalised(role)}s`, ({ roles }) => roles[role].join(", ") || "None"]),
        ]}
        actions={value?.length === 0 ? [SET_SSO] : []}
        rowActions={() => [
          { ...SET_SSO, label: "Edit" },
          confirmed("Remove", "the identity provider", {
            isDangerous: true,
            call: call("DELETE /oidc", {}),
            words: ["oidc", "remove"],
            effects: ["Within 5 seconds, all of its users are signed out. Only tokens remain valid."],
            done: "Single sign-on is off.",
          }),
        ]}
      />
      {value?.[0] && (
        <List
          title="Scoped groups"
          rows={value[0].groups ?? []}
          name={({ name }) => name}
          empty="None. A scoped group limits a team to its own VMs and quotas."
          columns={[
            ["Name", ({ name }) => name],
            ["Role", ({ role }) => capitalised(role)],
            ["Scope", reachWords],
          ]}
          actions={[{ label: "Add scoped group", may: "admin", run: () => editGroup() }]}
          rowActions={(group) => [
            ...quotaOffers({ group: group.name }, group.scope),
            {
              label: "Edit",
              may: "admin",
              run: () => editGroup(group),
            },
            confirmed("Remove", `group ${group.name}`, {
              isDangerous: true,
              call: call("DELETE /oidc/groups/{name}", { name: group.name }),
              words: ["oidc", "group", "remove", group.name],
              effects: ["Its members lose this access within 5 seconds."],
              done: `Group ${group.name} was removed.`,
            }),
          ]}
        />
      )}
    </>
  );
}

async function editProvider(): Promise<void> {
  const { value: old, etag } = await readTagged("GET /oidc", {}).catch(unlessMissing) ?? {};
  const { issuer = "", keys = "", client = "virtx", claim = "groups" } = old ?? {};
  const [viewer = "", operator = "", admin = ""] = ROLES.map((role) => old?.roles[role].join("\n"));
  const hasSecret = old !== undefined && (await ask("GET /oidc/client")).confidential === true;
  showForm({
    title: "Single sign-on",
    action: "Save",
    children: (
      <p>
        Register a client at your provider, with the redirect URI <code>{location.origin}/ui/</code>{" "}
        and those of the other hosts.
      </p>
    ),
    initial: {
      issuer,
      keys: "",
      client,
      claim,
      viewer,
      operator,
      admin,
      secret: "",
      isPublic: false as boolean,
    },
    fields: ({ isPublic, issuer: typed }) => [
      { key: "issuer", label: "Issuer URL", isRequired: true, placeholder: "https://id.example.org/main" },
      {
        key: "keys",
        label: "JWKS URL",
        isAdvanced: true,
        placeholder: typed === issuer && keys || "Discovered from the issuer",
      },
      { key: "client", label: "Client ID", isRequired: true, isHalf: true },
      { key: "claim", label: "Role claim", isRequired: true, isHalf: true },
      !isPublic && {
        key: "secret",
        label: "Client secret",
        type: "password",
        issue: "client_secret",
        placeholder: hasSecret ? "Unchanged" : "None, for a public client",
      },
      hasSecret && { key: "isPublic", label: "Remove the client secret" },
      ...ROLES.map((key) => ({
        key,
        label: `${capitalised(key)}s`,
        widget: (props: FieldProps) => <ChipsField {...props} isByLine />,
        issue: `roles.${key}`,
        placeholder: "A value of the role claim",
      })),
    ],
    plan({ viewer, operator, admin, secret, isPublic, ...v }) {
      const client_secret = isPublic ? "" : secret || undefined;
      const roles = { viewer: linesOf(viewer), operator: linesOf(operator), admin: linesOf(admin) };
      if (Object.values(roles).flat().length === 0) throw invalid("admin", "At least one role needs a value");
      const known = v.keys || (v.issuer === issuer ? keys : undefined);
      const change = call("PUT /oidc", { body: { ...v, keys: known, roles, client_secret } }, etag);
      return {
        // The dry run of a discovery would contact each half-typed address.
        call: unlessChanged(known ? change : { send: change.send }, old ? [old] : [], providers),
        words: [
          "oidc",
          "set",
          v.issuer,
          ...flags({ client: v.client, claim: v.claim, ...roles, secret: !!client_secret, public: isPublic }),
        ],
        effects: [
          !known && "The host asks the provider where its keys are.",
          "Users with one of these values can sign in. Tokens stay valid.",
          !!old?.groups?.length && (v.issuer !== issuer || v.claim !== claim) &&
          "All scoped groups are removed.",
          hasSecret && !client_secret && (isPublic || v.issuer !== issuer || v.client !== client) &&
          "The client secret is removed.",
        ],
        done: "Single sign-on was saved.",
      };
    },
  });
}

async function editGroup(listed?: OidcGroup): Promise<void> {
  const read = listed && await readTagged("GET /oidc", {});
  const old = read?.value.groups?.find(({ name }) => name === listed?.name) ?? listed;
  showForm({
    title: old ? `Edit group ${old.name}` : "Add a scoped group",
    action: old ? "Save" : "Add group",
    initial: { name: old?.name ?? "", role: old?.role ?? "operator", ...reachValues(old) },
    fields: (values) => [
      !old && { ...NAME, isHalf: false, hint: "A value of the role claim" },
      { key: "role", label: "Role", isHalf: true, options: ROLE_OPTIONS.slice(0, 2) },
      ...reachFields(values),
    ],
    plan(v) {
      const { name, role } = v, { reach, words, effect } = reachOf(v);
      if (!reach.scope && !reach.team) throw new Error("Limit the group to a tag, a name or some hosts.");
      const groups = async () => (await ask("GET /oidc")).groups ?? [];
      const change = call("PUT /oidc/groups/{name}", { name, body: { role, ...reach } }, read?.etag);
      return {
        call: old
          ? unlessChanged(change, old, async () => (await groups()).find((one) => one.name === name))
          : unlessTaken(change, name, groups),
        words: ["oidc", "group", "set", name, ...words],
        effects: [`Its members have the role ${role}.`, effect],
        done: `Group ${name} was saved.`,
      };
    },
  });
}
