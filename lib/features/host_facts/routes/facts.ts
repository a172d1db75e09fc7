// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import type { HostFacts, LogTail } from "../../../model/api.gen.ts";
import { virtxdAway } from "../../../model/cluster/host_condition.ts";
import { HostState } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { unknownHost } from "../../../model/error_texts.ts";
import { DEFAULT_LOG_LINES } from "../model/logs.ts";
import { DaemonLogQuery, HostFactsSchema, LogTailSchema, QemuLogQuery } from "../schema/facts.ts";
import type { LogFilter } from "../server/logs.ts";

export interface HostFactsService {
  facts(): Promise<HostFacts>;
  daemonLog(filter: LogFilter): Promise<LogTail>;
  qemuLog(vm: string, lines: number): Promise<LogTail>;
}

const FAILURES = ["not_found", "unavailable", "unreachable", "timeout"] as const;

const LOG = {
  access: "admin",
  method: "get",
  answers: { 200: { description: "The end of the log", schema: LogTailSchema } },
  failures: [...FAILURES, "unimplemented"],
} as const;

export function addHostFactsOperations(api: RouteContext, service: HostFactsService): void {
  const { endpoints, inventory, hostUuid, peerOf } = api;

  const whyUnsupported = (uuid: string | undefined): string | undefined => {
    const peer = uuid === undefined || uuid === hostUuid ? undefined : peerOf(uuid);
    return peer?.prototype ? `host "${peer.name}" runs openSUSE/virtx` : undefined;
  };
  const whyNoFacts = (uuid: string): string | undefined => {
    const host = inventory.host(uuid);
    if (host === undefined || uuid === hostUuid) return undefined;
    const isDown = host.cstate !== HostState.active || virtxdAway(host.conditions) !== undefined;
    return isDown ? `host "${host.def.name}" does not answer` : whyUnsupported(uuid);
  };
  const logHost = (uuid: string | undefined): string | undefined => {
    const why = whyUnsupported(uuid);
    if (why !== undefined) throw new VirtxError("unimplemented", `Cannot read the log: ${why}`);
    return uuid;
  };

  endpoints.add({
    id: "HostFactsGet",
    access: "viewer",
    method: "get",
    path: "/hosts/{uuid}/facts",
    tag: "Hosts",
    summary: "Get a host's addresses, uptime, versions and hardware",
    description: "`unknown` names what could not be read. Of a host that is down, only the address is known.",
    answers: { 200: { description: "What the host has now", schema: HostFactsSchema } },
    at: ({ uuid }) => whyNoFacts(uuid) === undefined ? uuid : undefined,
    failures: FAILURES,
  }, async ({ uuid }) => {
    const address = peerOf(uuid)?.address;
    if (uuid === hostUuid) return respondJson(200, { address, ...await service.facts() });
    const reason = whyNoFacts(uuid);
    if (reason === undefined) throw unknownHost(`get the facts of host ${uuid}`);
    return respondJson(200, { address, unknown: [{ field: "all", reason }] });
  });

  endpoints.add(
    {
      ...LOG,
      id: "HostLogGet",
      path: "/hosts/{uuid}/log",
      tag: "Hosts",
      summary: "Get the log of virtxd on a host",
      query: DaemonLogQuery,
      at: ({ uuid }) => logHost(uuid),
    },
    async ({ query: { lines = DEFAULT_LOG_LINES, level = "debug" } }) =>
      respondJson(200, await service.daemonLog({ lines, level })),
  );

  endpoints.add(
    {
      ...LOG,
      id: "VmQemuLogGet",
      path: "/vms/{uuid}/qemu/log",
      tag: "VMs",
      summary: "Get the QEMU log of a VM",
      description: "QEMU's command lines and error messages on the VM's present host, even if it is off.",
      query: QemuLogQuery,
      at: ({ uuid }) => logHost(inventory.vm(uuid)?.host),
    },
    async ({ uuid, query }) =>
      respondJson(200, await service.qemuLog(uuid, query.lines ?? DEFAULT_LOG_LINES)),
  );
}
