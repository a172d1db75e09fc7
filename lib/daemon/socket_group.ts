// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { type Config, DEFAULT_SOCKET_GROUP } from "./settings.ts";

/** See group(5). */
const GROUP_FILE = "/etc/group";

/**
 * Looks up the id of the group that may use the socket. The default group does not have to exist.
 * @returns undefined if only root may
 * @throws VirtxError `unavailable` if there is no such group
 */
export async function socketGroup(
  { socket, socketGroup: name }: Pick<Config, "socket" | "socketGroup">,
  path = GROUP_FILE,
): Promise<number | undefined> {
  if (socket === null || name === null) return undefined;
  for (const line of (await Deno.readTextFile(path)).split("\n")) {
    const [group, _password, id = ""] = line.split(":");
    if (group === name && /^\d{1,10}$/.test(id)) return Number(id);
  }
  if (name === DEFAULT_SOCKET_GROUP) return undefined;
  throw new VirtxError("unavailable", `${path} has no group "${name}" for the socket`);
}
