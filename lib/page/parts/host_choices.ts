// SPDX-License-Identifier: GPL-2.0-or-later
import { cluster } from "../live/store.ts";
import type { FieldSpec } from "./form_field.tsx";
import type { Choices } from "./pool_choices.ts";

/** The hosts that answer, by UUID. @param none the text of a first choice, which names no host */
export function hostChoices(none?: string): Choices {
  const hosts = cluster.hostsByName.filter(({ uuid }) => cluster.answers(uuid));
  return [...none ? [["", none] as const] : [], ...hosts.map(({ uuid, name }) => [uuid, name] as const)];
}

/** A form's field "Host". A server that is alone has nothing to choose, and gets none. */
export function hostField(
  options: Choices,
  layout: Pick<FieldSpec<unknown>, "isHalf" | "isAdvanced"> = {},
): false | Omit<FieldSpec<unknown>, "key"> & { readonly key: "host" } {
  return !cluster.isAlone && { key: "host", label: "Host", options, ...layout };
}

export function anyHost(): string | undefined {
  return cluster.hostsByName.find(({ uuid }) => cluster.answers(uuid))?.uuid;
}
