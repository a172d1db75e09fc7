// SPDX-License-Identifier: GPL-2.0-or-later
/** Which host this is, while libvirt cannot say it. */
import { logFailure } from "../diagnostics/defect.ts";
import { isUuid } from "../model/uuid.ts";
import { replacePrivateFile } from "../posix/private_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import type { StartContext } from "./start_context.ts";

/** The UUID in this host's certificate, or the one of its last start. Undefined at its first. */
export async function knownHostUuid(context: StartContext): Promise<string | undefined> {
  if (!usesLibvirtDaemon(context)) return undefined;
  if (context.credentials) return context.credentials.current.host;
  const stored = (await readIfAny(pathOf(context)).catch(() => undefined))?.trim() ?? "";
  return isUuid(stored) ? stored : undefined;
}

/** Stores the UUID of a host that has no certificate. A failure is only logged. */
export async function rememberHostUuid(context: StartContext, uuid: string): Promise<void> {
  if (context.credentials || !usesLibvirtDaemon(context) || await knownHostUuid(context) === uuid) return;
  await replacePrivateFile(pathOf(context), `${uuid}\n`)
    .catch((error) => logFailure(context.log, "warn", "cannot remember the UUID of this host", error));
}

/** The test driver runs inside virtxd, so there is nothing to wait for. */
function usesLibvirtDaemon({ config }: StartContext): boolean {
  return config.libvirtUri.startsWith("qemu");
}

function pathOf({ directories }: StartContext): string {
  return `${directories.state}/host-uuid`;
}
