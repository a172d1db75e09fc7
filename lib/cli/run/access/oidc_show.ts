// SPDX-License-Identifier: GPL-2.0-or-later
import { ROLES } from "../../../model/access/principal.ts";
import { readableScopeText } from "../../../model/access/scope_text.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { renderDetails } from "../../output/details.ts";

/** `oidc show`. */
export async function run({ cluster, printer, out }: Context): Promise<ExitCode> {
  const settings = await (await cluster()).call("GET /oidc");
  const { confidential = false } = await (await cluster()).call("GET /oidc/client");
  const { issuer, keys, client, claim, roles, groups = [] } = settings;
  await printer.one(
    { name: () => issuer, record: () => ({ issuer, client, keys, claim, roles, groups, confidential }) },
    settings,
    () =>
      renderDetails([
        {
          lines: [
            ["Issuer", issuer],
            ["Its keys", keys],
            ["Client id", client],
            ["Client secret", confidential ? "set" : "none"],
          ],
        },
        {
          heading: `Roles by the claim ${claim}`,
          lines: [
            ...ROLES.map((role) => [role, roles[role].join(", ")] as const),
            ...groups.map(({ name, role, scope }) =>
              [role, `${name}, for ${readableScopeText(scope)}`] as const
            ),
          ],
        },
      ], out.colours),
  );
  return ExitCode.ok;
}
