// SPDX-License-Identifier: GPL-2.0-or-later
import { checkScene } from "../../support/cli_documents.ts";
import type { TwoSites } from "./two_sites.ts";

/** Makes the host `vault` pull from the other site, which it calls `name`. Only the test starts its pulls. */
export async function pairVault(
  sites: TwoSites,
  { vault = 2, name = "berlin", flags = "" } = {},
): Promise<void> {
  const said = await sites.desk(3 - vault).must(`virtx vault invite vault${vault} -o json`);
  const { token, address } = JSON.parse(said);
  const add = `virtx vault add ${name} ${token} ${address} --every none --test none ${flags} -o json`;
  checkScene("vault add", await sites.desk(vault).must(add));
}
