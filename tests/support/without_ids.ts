// SPDX-License-Identifier: GPL-2.0-or-later
import { parseDomainXml } from "../../lib/domain_xml/mod.ts";
import { withoutIds } from "../../lib/model/definition/identity.ts";

/** For comparisons with a request, which has no IDs. identities_test.ts checks those. */
export function parseWithoutIds(xml: string) {
  const parsed = parseDomainXml(xml);
  return { ...parsed, def: withoutIds(parsed.def) };
}
