// SPDX-License-Identifier: GPL-2.0-or-later
import { ONLY_THE_REQUEST } from "../pipeline/dry_run.ts";
import * as z from "../../wire/zod.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { privateScope, visibleHosts } from "../../model/access/principal.ts";
import { LOG_LEVELS, type LogLevel } from "../../diagnostics/log.ts";
import { type Metrics, METRICS_TYPE } from "../../diagnostics/metrics.ts";
import { respondFile } from "../browser/files.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { problemResponse } from "../../http/problem.ts";
import { JSON_TYPE, respond, respondAndFree, respondEmpty, respondJson } from "../../http/respond.ts";
import { SingleFlight } from "../../std/single_flight.ts";
import { text } from "../../wire/fields.ts";
import { ViewQuery } from "../schema/queries.ts";

/** Whether the daemon can do its work, and if not, why. */
export interface Readiness {
  readonly ready: boolean;
  /** Why it is not ready, or empty. */
  readonly reasons: readonly string[];
  /** Faults that an administrator should look into although the daemon is ready. */
  readonly degraded: readonly string[];
  /** The entries of `degraded` that are faults of other hosts. The list of hosts shows these as well. */
  readonly elsewhere?: readonly string[];
  /** The entries of `degraded` that have no bearing on whether the hosts agree. */
  readonly unrelated?: readonly string[];
}

export interface ServiceOptions {
  readonly version: string;
  readonly readiness: () => Readiness;
  /** Updates metrics that are not kept current at rest. */
  readonly beforeScrape?: () => Promise<void>;
  /** Whether everybody who reaches this host may do everything. */
  readonly isInsecure?: boolean;
  readonly logLevel: { get(): LogLevel; set(level: LogLevel): void };
}

const HealthSchema = z.object({ status: z.literal("ok"), version: text("Version of virtxd") }).openapi(
  "Health",
);
const ReadySchema = z.object({
  ready: z.literal(true),
  degraded: z.array(text("A persistent fault")).describe(
    "Known faults, or empty",
  ),
  elsewhere: z.array(z.string()).optional().describe(
    "The entries of degraded that are faults of other hosts. The conditions in HostList show these as well",
  ),
  unrelated: z.array(z.string()).optional().describe(
    "The entries of degraded that have no bearing on whether the hosts agree",
  ),
}).openapi("Ready");
const LogLevelSchema = z.strictObject({ level: z.enum(LOG_LEVELS) }).openapi("LogLevelOption");

/** Operations on the daemon itself: health, readiness, metrics, log level, documentation. */
export function addServiceOperations(
  endpoints: Endpoints,
  o: ServiceOptions & { readonly metrics: Metrics },
): void {
  endpoints.add({
    id: "Health",
    access: "public",
    method: "get",
    path: "/healthz",
    tag: "Service",
    summary: "Check whether virtxd runs",
    answers: { 200: { description: "virtxd runs", schema: HealthSchema } },
  }, () => respondJson(200, { status: "ok", version: o.version }));

  endpoints.add({
    id: "Ready",
    access: "public",
    method: "get",
    path: "/readyz",
    tag: "Service",
    summary: "Check whether virtxd can do all of its work",
    description: "Faults are named only to those who may see the cluster.",
    query: ViewQuery,
    // Clients without a token must not be able to keep other hosts busy through this one.
    at: ({ query: { view }, exchange }) => exchange.principal && view,
    answers: { 200: { description: "virtxd is ready", schema: ReadySchema } },
    failures: ["unavailable"],
  }, ({ exchange }) => {
    const { ready, reasons, degraded, elsewhere = [], unrelated = [] } = o.readiness();
    const { principal } = exchange;
    const seesAll = principal !== undefined && !visibleHosts(principal) && !privateScope(principal);
    if (ready && !seesAll) return respondJson(200, { ready, degraded: [] });
    if (ready) {
      return respondJson(200, {
        ready,
        degraded,
        ...(elsewhere.length > 0 && { elsewhere }),
        ...(unrelated.length > 0 && { unrelated }),
      });
    }
    // Returned rather than thrown, since an answer "not ready" is no failed request and need not be logged.
    const why = seesAll
      ? [...reasons, ...degraded].join("; ")
      : msg`users with a token for all hosts see why`;
    return problemResponse(new VirtxError("unavailable", msg`virtxd is not ready: ${why}`), exchange.id);
  });

  const scrapes = new SingleFlight(async () => {
    await o.beforeScrape?.();
    return await o.metrics.bytes();
  });
  endpoints.add({
    id: "Metrics",
    access: "viewer",
    method: "get",
    path: "/metrics",
    tag: "Service",
    summary: "Get the metrics of this host for Prometheus",
    description:
      "Each host reports only its own metrics and VMs, from memory, so all hosts have to be asked.",
    namedHost: () => "",
    answers: {
      200: { description: "Prometheus' text format 0.0.4", schema: z.string(), type: METRICS_TYPE },
    },
  }, async () => respondAndFree(await scrapes.run(), METRICS_TYPE));

  endpoints.add({
    id: "LogLevelGet",
    access: "viewer",
    method: "get",
    path: "/loglevel",
    tag: "Service",
    summary: "Get the log level",
    answers: { 200: { description: "The level", schema: LogLevelSchema } },
  }, () => respondJson(200, { level: o.logLevel.get() }));

  endpoints.add({
    id: "LogLevelSet",
    access: "admin",
    method: "put",
    path: "/loglevel",
    tag: "Service",
    summary: "Set the log level",
    description: "Until the next start of virtxd.",
    body: { schema: LogLevelSchema, example: { level: "debug" } },
    answers: { 204: { description: "The level is set" } },
    dryRun: ONLY_THE_REQUEST,
  }, ({ body }) => {
    o.logLevel.set(body.level);
    return respondEmpty(204);
  });

  // Made on demand, since most daemons are never asked for it.
  let document: Uint8Array<ArrayBuffer> | undefined;
  endpoints.add({
    id: "OpenApi",
    access: "public",
    method: "get",
    path: "/openapi.json",
    tag: "Service",
    summary: "Get the OpenAPI 3.1 document of this API",
    answers: { 200: { description: "The document", schema: z.looseObject({ openapi: z.string() }) } },
  }, async () => {
    const { documentOf } = await import("../docs/document.ts");
    document ??= new TextEncoder().encode(JSON.stringify(documentOf(endpoints.described(), o.version)));
    return respond(200, document, JSON_TYPE);
  });

  endpoints.add({
    id: "Root",
    access: "public",
    method: "get",
    path: "/",
    tag: "Service",
    summary: "Redirect to the web UI",
    answers: { 302: { description: "To /ui/", headers: { Location: "ui/" } } },
  }, () => {
    const response = respondEmpty(302);
    response.headers.set("location", "ui/");
    return response;
  });

  endpoints.add({
    id: "Docs",
    access: "public",
    method: "get",
    path: "/docs",
    tag: "Service",
    summary: "Get the documentation as a web page",
    answers: { 200: { description: "The web UI", schema: z.string(), type: "text/html" } },
  }, ({ request }) => respondFile(request, "docs.html"));
}
