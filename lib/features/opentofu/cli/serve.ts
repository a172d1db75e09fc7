// SPDX-License-Identifier: GPL-2.0-or-later
import { kindsOf } from "../../../cli/apply/kinds.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { CliFeature } from "../../../cli/extension/feature.ts";
import { VirtxError } from "../../../model/error.ts";
import { whenOrphaned } from "../../../posix/orphan.ts";
import { listen } from "./protocol/grpc_server.ts";
import { Provider } from "./provider.ts";

const PROTOCOL_VERSION = "6";

/** `provider serve`: the handshake of HashiCorp's go-plugin, and then its calls until the client is done. */
export async function serve(
  context: Context,
  features: readonly CliFeature[],
): Promise<ExitCode> {
  const clientCertificate = requireClient(context.env);
  const finished = Promise.withResolvers<void>();
  // Ctrl-C reaches the whole process group. The client then asks for a stop, and needs the last results.
  using _ignored = context.interrupts.divert(() => {});
  using _watch = whenOrphaned(finished.resolve); // a client that is killed does not end its providers
  await using provider = new Provider(context, await kindsOf(features));
  await using server = await listen(clientCertificate, provider.calls, () => {
    provider.forgetCompletedCreations();
    finished.resolve();
  });
  context.out.write(`1|${PROTOCOL_VERSION}|tcp|${server.address}|grpc|${server.certificate}\n`);
  await finished.promise;
  return ExitCode.ok;
}

/** @returns the certificate of the program that has started this one, as PEM */
function requireClient(env: Context["env"]): string {
  const versions = env("PLUGIN_PROTOCOL_VERSIONS");
  const certificate = env("PLUGIN_CLIENT_CERT");
  if (versions === undefined) {
    throw new VirtxError("invalid", "Only OpenTofu or Terraform can run this; see virtx provider install");
  }
  if (!versions.split(",").includes(PROTOCOL_VERSION)) {
    throw new VirtxError("invalid", "The provider needs OpenTofu, or Terraform 1.0 or later");
  }
  // Without it, any local user could call the provider, and so use its token.
  if (!certificate) throw new VirtxError("invalid", "The provider needs TLS; unset TF_DISABLE_PLUGIN_TLS");
  return certificate;
}
