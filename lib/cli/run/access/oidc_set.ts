// SPDX-License-Identifier: GPL-2.0-or-later
import { discoverIssuer } from "../../../client/issuer.ts";
import { VirtxError } from "../../../model/error.ts";
import { readSecret } from "../../changes/prompt.ts";
import { readText } from "../../changes/text_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { loginCommand } from "./token_create.ts";

/** `oidc set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { printer, err, options, signal } = context;
  const roles = {
    viewer: input.strings("viewer"),
    operator: input.strings("operator"),
    admin: input.strings("admin"),
  };
  if (Object.values(roles).flat().length === 0) {
    throw new VirtxError("invalid", "Nobody would get a role: use --viewer, --operator or --admin");
  }
  const cluster = await context.cluster(); // before the issuer is asked, see trustOnlyGivenAuthorities
  const { issuer, keys, devices } = await discoverIssuer(input.required("issuer"), signal);
  const client = input.string("client") ?? "virtx";
  const claim = input.string("claim") ?? "groups";
  const secret = await secretIn(context, input);
  const body = { issuer, keys, client, claim, roles, ...secret !== undefined && { client_secret: secret } };
  await cluster.call("PUT /oidc", { body });
  printer.done(
    { name: issuer, keys, client, roles },
    `${sanitize(issuer)}: its users can log in. Hosts read its keys from ${sanitize(keys)}`,
  );
  if (options.quiet) return ExitCode.ok;
  if (devices === undefined) err.line("It has no device flow, so virtx login cannot be used with it.");
  else err.line(`On their machines: ${await loginCommand(cluster)}`);
  return ExitCode.ok;
}

/** Empty to remove the client secret, and undefined to keep it. @throws VirtxError invalid */
async function secretIn(context: Context, input: Input): Promise<string | undefined> {
  const file = input.string("secret-file");
  if (file === undefined && !input.flag("secret")) return input.flag("public") ? "" : undefined;
  if (input.flag("public")) throw new VirtxError("invalid", "A public client has no secret");
  const secret = file === undefined ? await readSecret(context, "Client secret: ") : await readText(file);
  if (secret.trim() === "") throw new VirtxError("invalid", "The client secret is empty");
  return secret.trim();
}
