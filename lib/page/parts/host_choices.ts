// SPDX-License-Identifier: GPL-2.0-or-later
import { cluster } from "../live/store.ts";
import type { Choices } from "./pool_choices.ts";

/** The hosts that answer, by UUID. @param none the text of a first choice, which names no host */
export function hostChoices(none?: string): Choices {
  const hosts = cluster.hostsByName.filter(({ uuid }) => cluster.answers(uuid));
  return [...none ? [["", none] as const] : [], ...hosts.map(({ uuid, name }) => [uuid, name] as const)];
}

export function anyHost(): string | undefined {
  return cluster.hostsByName.find(({ uuid }) => cluster.answers(uuid))?.uuid;
}
