// SPDX-License-Identifier: GPL-2.0-or-later
/** The fields by which a token, an account or an SSO group gets a team, or else a scope of its own. */
import type { JSX } from "preact";
import { reachText } from "../../model/access/scope_text.ts";
import type { VmScope } from "../../model/access/vm_scope.ts";
import { useJson } from "../live/answers.ts";
import { flags } from "../parts/flags.ts";
import type { FieldSpec } from "../parts/form_field.tsx";
import { Field, type FieldProps } from "../parts/forms.tsx";
import { capitalised } from "../parts/states.tsx";
import { scopeFields, scopeOf, scopeValues, scopeWords } from "./scopes.ts";

type Texts = ReturnType<typeof scopeValues> & { readonly team: string };
type WithRole = Texts & { readonly role: string };

interface Reach {
  readonly scope?: VmScope | undefined;
  readonly team?: string | undefined;
}

export function reachValues({ scope, team = "" }: Reach = {}): Texts {
  return { ...scopeValues(scope), team };
}

export function reachFields(values: WithRole): readonly FieldSpec<Texts>[] {
  if (values.role === "admin") return [];
  return [{ key: "team", label: "Team", widget: TeamField }, ...values.team ? [] : scopeFields(values)];
}

/** What to send, the flags that say the same, and a sentence about it. */
export function reachOf(
  values: WithRole,
): { readonly reach: Reach; readonly words: readonly string[]; readonly effect: string } {
  const { role, team } = values;
  if (team && role !== "admin") {
    return {
      reach: { team },
      words: flags({ role, team }),
      effect: `It shares the VMs, quota and images of team ${team}.`,
    };
  }
  const { scope, words } = scopeOf(values);
  return { reach: { scope }, words, effect: `Scope: ${scopeWords(scope)}.` };
}

/** For a column of a list. */
export function reachWords(holder: Reach): string {
  if (holder.team !== undefined) return capitalised(reachText(holder, scopeWords));
  return holder.scope ? scopeWords(holder.scope) : "Unlimited";
}

/** A cluster without teams does not show it. */
function TeamField(props: FieldProps): JSX.Element {
  const teams = useJson("GET /teams", {}).value?.items ?? [];
  const options = [["", "None"] as const, ...teams.map(({ name }) => [name, name] as const)];
  return <>{teams.length > 0 && <Field {...props} options={options} />}</>;
}
