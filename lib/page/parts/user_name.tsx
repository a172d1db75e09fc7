// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { displayName } from "../../model/access/principal.ts";
import { cluster } from "../live/store.ts";

/** A user, or a host that acted by itself. Names need not be unique, so the tooltip has the whole ID. */
export function UserName({ id = "" }: { readonly id: string | undefined }): JSX.Element {
  return <span title={id}>{cluster.hosts.get(id)?.name ?? displayName(id)}</span>;
}
