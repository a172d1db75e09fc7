// SPDX-License-Identifier: GPL-2.0-or-later
import type { UserCredentials } from "../api.gen.ts";
import { listed } from "../../std/listed.ts";

/** A warning has to fit into a header. */
const NAMED_MAX = 20;

/** Such as `the token "ci" and the invitation for "bob"`. Empty if there are none. */
export function credentialsText({ tokens, invitations }: UserCredentials): string {
  const phrase = (one: string, many: string, items: readonly { readonly name: string }[]): string[] =>
    items.length === 0
      ? []
      : [`${items.length === 1 ? one : many} ${listed(items.map(({ name }) => `"${name}"`), NAMED_MAX)}`];
  return [
    ...phrase("the token", "the tokens", tokens),
    ...phrase("the invitation for", "the invitations for", invitations),
  ].join(" and ");
}
