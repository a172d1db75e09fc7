// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { AuthorityFile } from "../../../pki/authority_file.ts";
import { parseRotation } from "../../../pki/authority_rotation.ts";
import { type Backup, sealBackup } from "../../../pki/backup.ts";
import { readPrivateFile } from "../../../posix/private_file.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import { KEYRING_FILE, readKeyring } from "../../../serf/keyring.ts";
import { unbracketed } from "../../../std/address.ts";
import { readSecret } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { STATE_DIRECTORY } from "../../../model/paths.ts";

const PKI = `${STATE_DIRECTORY}/pki`;
/** A passphrase that is shorter can be guessed by whoever gets the file. */
const LENGTH_MIN = 12;

/** `cluster backup`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const path = input.required("file");
  const backup = await collect(context);
  const passphrase = await readSecret(context, "New backup passphrase: ");
  if (passphrase.length < LENGTH_MIN) {
    throw new VirtxError("invalid", `The passphrase needs at least ${LENGTH_MIN} characters`);
  }
  if (Deno.stdin.isTerminal() && await readSecret(context, "Repeat the passphrase: ") !== passphrase) {
    throw new VirtxError("invalid", "The passphrases do not match; nothing was written");
  }
  const text = await sealBackup(backup, passphrase);
  if (path === "-") context.printer.raw().write(text);
  else {
    using files = UserFiles.open();
    files.create(path, text);
    context.printer.done({ name: path, result: "written" });
  }
  const { certificate } = parseRotation(backup.rotation ?? "")?.next ?? backup.authority;
  await (await context.cluster()).call("PUT /cluster/ca/backup", { body: { certificate } }).catch((error) => {
    // The file is written all the same.
    context.err.line(sanitize(`Warning: ${errorMessage(error)}`));
  });
  if (!context.options.quiet) {
    context.err.line(
      "With this file and the passphrase, any host can restore the CA if all holders are lost:",
    );
    context.err.line("virtxd init --restore FILE");
  }
  return ExitCode.ok;
}

/** @throws VirtxError unavailable if this host does not have the cluster's authority */
async function collect(context: Context): Promise<Backup> {
  const file = new AuthorityFile(PKI);
  const rotation = await readPrivateFile(file.rotation.path); // first, since it also has the next authority
  const authority = await file.read();
  const serfKeys = await readKeyring(`${STATE_DIRECTORY}/${KEYRING_FILE}`);
  if (authority === undefined || serfKeys === undefined) {
    throw new VirtxError(
      "unavailable",
      "This host does not have the cluster CA. Run this on a holder: virtx ca status lists them",
    );
  }
  const hosts = await (await context.cluster()).hosts();
  const [issued, access] = [
    await readPrivateFile(`${PKI}/issued.json`),
    await readPrivateFile(`${STATE_DIRECTORY}/access.json`),
  ];
  return {
    made: context.now(),
    authority,
    ...(issued !== undefined && { issued }),
    ...(rotation !== undefined && { rotation }),
    ...(access !== undefined && { access }),
    serfKeys: [...serfKeys],
    members: hosts.flatMap(({ api }) => api === "" ? [] : [unbracketed(new URL(api).hostname)]),
  };
}
