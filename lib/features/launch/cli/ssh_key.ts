// SPDX-License-Identifier: GPL-2.0-or-later
import { homeOf } from "../../../cli/config/paths.ts";
import { handOver } from "../../../cli/console/hand_over.ts";
import type { Context } from "../../../cli/core/command.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { VirtxError } from "../../../model/error.ts";
import { UserFiles } from "../../../posix/user_files.ts";

/** The identities that ssh tries by itself. */
const IDENTITIES: readonly string[] = ["id_ed25519", "id_ecdsa", "id_rsa", "id_ed25519_sk", "id_ecdsa_sk"];
const ADVICE = "name a public key with --ssh-key FILE";

/** The path of the caller's public key, if there is one. */
export async function findPublicKey(context: Context): Promise<string | undefined> {
  for (const identity of IDENTITIES) {
    const path = `${sshDirectory(context)}/${identity}.pub`;
    if (await exists(path)) return path;
  }
}

/** Creates a key pair without a passphrase. Returns the path of the public key. */
export async function createKey(context: Context): Promise<string> {
  const directory = sshDirectory(context);
  const path = `${directory}/id_ed25519`;
  if (await exists(path)) throw new VirtxError("invalid", `${path} has no .pub file; ${ADVICE}`);
  using files = UserFiles.open();
  files.makeDirectory(directory, 0o700);
  const code = await handOver(context, ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path]).catch(
    (cause) => {
      throw new VirtxError("invalid", `Cannot run ssh-keygen; install the OpenSSH client, or ${ADVICE}`, {
        cause,
      });
    },
  );
  if (code !== 0) throw new VirtxError("invalid", `Cannot create ${path}; ${ADVICE}`);
  if (!context.options.quiet) context.err.line(sanitize(`Created the SSH key ${path}`));
  return `${path}.pub`;
}

function sshDirectory({ env }: Context): string {
  const home = homeOf(env);
  if (home === undefined) throw new VirtxError("invalid", `HOME is not set; ${ADVICE}`);
  return `${home}/.ssh`;
}

function exists(path: string): Promise<boolean> {
  return Deno.lstat(path).then(() => true, () => false);
}
