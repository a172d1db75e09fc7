// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../../../model/enums.ts";
import { doEach } from "../../changes/bulk.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

const WORDS = {
  login: { title: "Logging in", said: "logged in" },
  rescan: { title: "Rescanning", said: "rescanned" },
  logout: { title: "Logging out", said: "logged out" },
} as const;

/** `storage iscsi login`, `rescan` or `logout`. */
export function sessionCommand(verb: keyof typeof WORDS) {
  const run = async (context: Context, input: Input): Promise<ExitCode> => {
    const cluster = await context.cluster();
    const all = await cluster.hosts();
    const named = await cluster.findHosts(input.strings("host"), all);
    // Hosts that have failed are asked as well, so that the user learns that they were left out.
    const hosts = named.length > 0 ? named : all.filter(({ cstate }) => cstate !== HostState.left);
    const body = verb === "rescan"
      ? undefined
      : { portal: input.required("portal"), target: input.required("target") };
    return await doEach({ context, input, cluster, vms: hosts }, async (host, { tracker }) => {
      await tracker.request(
        `${WORDS[verb].title} on ${host.name}`,
        (signal) =>
          cluster.call(`POST /hosts/{uuid}/iscsi/${verb}`, { uuid: host.uuid, ...body && { body }, signal }),
      );
      return { vm: host, said: WORDS[verb].said, operation: undefined, state: "completed" };
    });
  };
  return { run };
}
