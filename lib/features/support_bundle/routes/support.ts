// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import type { HostSupport } from "../../../model/api.gen.ts";
import { text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";

const Support = z.object({
  files: z.array(z.object({ name: text("A file name"), text: text("Its content") })),
  missing: z.array(z.object({ name: text("A file name"), reason: text("Why it could not be collected") })),
}).openapi("HostSupport");

export function addSupportOperation({ endpoints }: RouteContext, collect: () => Promise<HostSupport>): void {
  endpoints.add({
    id: "HostSupportGet",
    access: "admin",
    method: "get",
    path: "/hosts/{uuid}/support",
    tag: "Hosts",
    summary: "Collect a host's part of a support bundle",
    description:
      "Its versions, settings, logs and the report of its doctor, without credentials. While storage hangs, " +
      "this takes up to three minutes. The files may change between versions.",
    answers: { 200: { description: "What could be collected", schema: Support } },
    at: ({ uuid }) => uuid,
    timeoutClass: "change",
    failures: ["unavailable", "unreachable", "timeout"],
  }, async () => respondJson(200, await collect()));
}
